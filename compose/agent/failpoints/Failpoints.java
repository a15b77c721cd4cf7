package kafkachaos;

import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.security.ProtectionDomain;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jboss.byteman.agent.Retransformer;
import org.jboss.byteman.modules.NonModuleSystem;

/**
 * Installs and removes the Byteman rules of failpoints. It drives Byteman's transformer directly, so no
 * listener port is opened.
 *
 * <p>The argument is the folder of one failpoint; see {@link Failpoint} and {@link Delays}.
 */
public final class Failpoints {
    private static final long POLL_MS = 20;
    private static final int POLLS_PER_RULE_CHECK = 25;
    private static final long GATE_S = 20;
    private static final Map<String, Failpoint> ARMED = new ConcurrentHashMap<>();

    private Failpoints() {}

    /** Called in the JVM's attach thread, which responds after this returns. */
    public static void agentmain(String folder, Instrumentation instrumentation) throws IOException {
        Path path = Paths.get(folder);
        Gate gate = new Gate();
        try {
            Map<String, String> settings = Failpoint.settings(path);
            if (settings.get("action").equals("delay")) {
                Delays.start(path, settings, instrumentation);
                return;
            }
            Failpoint failpoint = new Failpoint(path, path.getFileName().toString(), settings);
            if (failpoint.isArmedAtStart) {
                instrumentation.addTransformer(gate);
            }
            arm(failpoint, instrumentation);
        } catch (NoSuchFileException disarmed) {
            // The fault was healed while this JVM was starting.
        } catch (Exception | LinkageError error) {
            Failpoint.reportError(path, error.getMessage() == null ? error.toString() : error.getMessage());
        } finally {
            gate.open.countDown();
            instrumentation.removeTransformer(gate);
        }
    }

    /** Called by the rules. A thread can still be inside a rule that has been removed. */
    public static Failpoint get(String id) {
        return ARMED.getOrDefault(id, Failpoint.DISARMED);
    }

    private static void arm(Failpoint failpoint, Instrumentation instrumentation) throws Exception {
        String script = failpoint.script();
        Rules.install(instrumentation, failpoint.id, script);
        String error = Rules.errorOf(failpoint.id);
        if (error != null) {
            Rules.remove(script);
            throw new IllegalArgumentException(error);
        }
        ARMED.put(failpoint.id, failpoint);
        Thread watch = new Thread(() -> watch(failpoint, script), "kafka-chaos-failpoint-watch");
        watch.setDaemon(true);
        watch.start();
    }

    private static void watch(Failpoint failpoint, String script) {
        try {
            try {
                for (int polls = 0; failpoint.isWanted(); polls++) {
                    // Byteman checks the types of a rule when it first runs, and disables a bad one.
                    String error = polls % POLLS_PER_RULE_CHECK == 0 ? Rules.errorOf(failpoint.id) : null;
                    if (error != null) {
                        Failpoint.reportError(failpoint.folder, error);
                    }
                    Thread.sleep(POLL_MS);
                }
            } finally {
                failpoint.disarm();
                ARMED.remove(failpoint.id);
                Rules.remove(script);
            }
        } catch (Exception error) {
            error.printStackTrace();
        }
    }

    /** A class of its own, so that Byteman loads only after the gate is in place. */
    private static final class Rules {
        // A syntax error has the rule's name on its first line and the message on its second.
        private static final Pattern COMPLAINT =
                Pattern.compile("org\\.jboss\\.byteman\\.\\S*Exception: (?:rule \\S+\\s+)?(.*)");
        private static Retransformer byteman;

        static synchronized void install(Instrumentation instrumentation, String id, String script)
                throws Exception {
            if (byteman == null) {
                byteman = new Retransformer(
                        instrumentation, new NonModuleSystem(), new ArrayList<>(), new ArrayList<>(), true);
                instrumentation.addTransformer(byteman, true);
            }
            byteman.installScript(list(script), list(id), new PrintWriter(new StringWriter()));
        }

        static synchronized void remove(String script) throws Exception {
            byteman.removeScripts(list(script), new PrintWriter(new StringWriter()));
        }

        /** Returns Byteman's first complaint about the rules of a failpoint, or null. */
        static synchronized String errorOf(String id) throws Exception {
            StringWriter listing = new StringWriter();
            byteman.listScripts(new PrintWriter(listing));
            for (String rule : listing.toString().split("(?m)^RULE ")) {
                Matcher complaint = COMPLAINT.matcher(rule);
                if (rule.startsWith(id + "/") && complaint.find()) {
                    return "Byteman rejected the rule: " + complaint.group(1);
                }
            }
            return null;
        }

        private static List<String> list(String value) {
            return Collections.singletonList(value);
        }
    }

    /** Holds a starting broker at its next class, so that it cannot pass the point before the rules are in. */
    private static final class Gate implements ClassFileTransformer {
        final CountDownLatch open = new CountDownLatch(1);

        @Override
        public byte[] transform(
                ClassLoader loader, String name, Class<?> redefined, ProtectionDomain domain, byte[] bytes) {
            if (name != null && name.startsWith("kafka/") && Thread.currentThread().getName().equals("main")) {
                try {
                    open.await(GATE_S, TimeUnit.SECONDS);
                } catch (InterruptedException interrupt) {
                    Thread.currentThread().interrupt();
                }
            }
            return null;
        }
    }
}
