package kafkachaos;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.UUID;
import org.jacoco.agent.rt.RT;

/**
 * Writes JaCoCo's data twice a second, because a killed JVM runs no shutdown hook. Each JVM has one
 * file in the folder that the argument names, and replaces it atomically.
 */
public final class Snapshots {
    private static final long EVERY_MS = 500;
    private static final long WHILE_EXITING_MS = 20;
    private static volatile boolean isExiting;

    private Snapshots() {}

    public static void premain(String folder) throws IOException {
        Path file = Files.createDirectories(Path.of(folder)).resolve(UUID.randomUUID() + ".exec");
        Thread thread = new Thread(() -> repeat(file), "kafka-chaos-coverage");
        thread.setDaemon(true);
        thread.start();
        // Kafka shuts down in a hook of its own, and the JVM halts when that returns.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> isExiting = true));
    }

    private static void repeat(Path file) {
        Path draft = file.resolveSibling(file.getFileName() + ".draft");
        while (true) {
            try {
                Thread.sleep(isExiting ? WHILE_EXITING_MS : EVERY_MS);
                Files.write(draft, RT.getAgent().getExecutionData(false));
                Files.move(draft, file, StandardCopyOption.ATOMIC_MOVE);
            } catch (IOException | IllegalStateException error) {
                // The next snapshot has it all. JaCoCo starts with the first instrumented class.
                continue;
            } catch (InterruptedException error) {
                return;
            }
        }
    }
}
