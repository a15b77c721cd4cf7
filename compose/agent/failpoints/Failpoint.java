package kafkachaos;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Pattern;
import org.jboss.byteman.rule.exception.ThrowException;

/**
 * One armed failpoint, which fires at most once. It shares a folder with the fault agent:
 *
 * <ul>
 *   <li>{@code armed} has the settings, one {@code key=value} per line. Deleting it disarms the failpoint
 *       and releases a stalled thread.
 *   <li>{@code hit} has the time, the partition and the thread, one per line. The fault agent disarms by
 *       creating it empty, so exactly one side wins, and no hit goes unrecorded.
 *   <li>{@code error} says why the rules do not work.
 * </ul>
 */
public final class Failpoint {
    static final Failpoint DISARMED = new Failpoint(null, "", new HashMap<>());

    private static final int KILLED = 137;
    private static final long NOTHING = Long.MAX_VALUE;
    private static final Pattern PARTITION = Pattern.compile(".+-\\d+");

    final Path folder;
    final String id;
    final boolean isArmedAtStart;
    private final String action;
    private final Pattern partitions;
    private final List<Site> sites = new ArrayList<>();
    private final AtomicLong skip;
    private final AtomicLong remembered = new AtomicLong(NOTHING);
    private final Semaphore released = new Semaphore(0);
    private volatile boolean isArmed;

    Failpoint(Path folder, String id, Map<String, String> settings) {
        this.folder = folder;
        this.id = id;
        isArmed = folder != null;
        isArmedAtStart = settings.containsKey("at_start");
        action = settings.get("action");
        partitions = Pattern.compile(settings.getOrDefault("partitions", ".*"));
        skip = new AtomicLong(Long.parseLong(settings.getOrDefault("skip", "0")));
        while (settings.containsKey(sites.size() + ".class")) {
            sites.add(new Site(sites.size(), settings));
        }
    }

    static Map<String, String> settings(Path folder) throws IOException {
        Map<String, String> settings = new HashMap<>();
        for (String line : Files.readAllLines(folder.resolve("armed"), UTF_8)) {
            String[] pair = line.split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        return settings;
    }

    static void reportError(Path folder, String error) throws IOException {
        Files.write(folder.resolve("error"), error.getBytes(UTF_8));
    }

    String script() throws IOException {
        StringBuilder script = new StringBuilder();
        for (Site site : sites) {
            script.append(site.rules(id));
        }
        return script.toString();
    }

    boolean isWanted() {
        return Files.exists(folder.resolve("armed"));
    }

    void disarm() {
        isArmed = false;
        released.release();
    }

    public boolean isArmed() {
        return isArmed;
    }

    /** Stores the first number that a site reports, for the condition of another site. */
    public void remember(long value) {
        remembered.compareAndSet(NOTHING, value);
    }

    public boolean exceedsRemembered(Object value) {
        return ((Number) value).longValue() > remembered.get();
    }

    /** Called at a site whose condition holds. {@code subject} is a partition, a file in its folder, or "". */
    public void reach(int site, Object subject) {
        String partition = partitionOf(subject);
        if (!isArmed
                || !partition.isEmpty() && !partitions.matcher(partition).matches()
                || !sites.get(site).hasCaller()
                || skip.getAndDecrement() != 0) {
            return;
        }
        isArmed = false;
        if (!recordHit(partition)) {
            return;
        }
        if (action.equals("crash")) {
            Runtime.getRuntime().halt(KILLED);
        } else if (action.equals("pause")) {
            stall();
        } else {
            // Byteman throws the cause from the broker's method.
            throw new ThrowException(new IOException("Input/output error (injected by " + id + ")"));
        }
    }

    private static String partitionOf(Object subject) {
        File file = new File(String.valueOf(subject));
        boolean isInFolder = file.getParentFile() != null && !PARTITION.matcher(file.getName()).matches();
        return (isInFolder ? file.getParentFile() : file).getName();
    }

    private boolean recordHit(String partition) {
        String hit = System.nanoTime() + "\n" + partition + "\n" + Thread.currentThread().getName();
        Path draft = folder.resolve("draft");
        try {
            // Not a channel, which an interrupt of the broker's thread would close.
            try (OutputStream file = new FileOutputStream(draft.toFile())) {
                file.write(hit.getBytes(UTF_8));
            }
            Files.createLink(folder.resolve("hit"), draft);
            return true;
        } catch (IOException disarmed) {
            return false;
        }
    }

    private void stall() {
        Thread thread = Thread.currentThread();
        String name = thread.getName();
        // A thread dump then shows which failpoint holds the thread.
        thread.setName(name + " [" + id + "]");
        released.acquireUninterruptibly();
        thread.setName(name);
    }
}
