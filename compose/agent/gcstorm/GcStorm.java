import java.lang.management.GarbageCollectorMXBean;
import java.lang.management.ManagementFactory;
import java.util.Locale;

/**
 * Makes a JVM run full garbage collections back to back, causing real stop-the-world pauses.
 *
 * <p>The argument is {@code <milliseconds>:<nodes>:<collecting>:<long>}, or {@code stop}. The agent
 * holds a linked list of {@code nodes} elements, which only one marking thread can traverse. The list
 * takes at most three quarters of the free heap; 0 means half of the free heap, up to 2 million nodes.
 *
 * <p>With {@code long}, it uses a {@link DeepStack} instead. It times one short collection, and then
 * spends {@code long} milliseconds in as few as possible, of at most 6 s each.
 *
 * <p>On a busy machine the gaps between collections grow. The agent then continues until collections
 * total {@code collecting} milliseconds, for at most three times the duration and at most 18 s extra.
 */
public final class GcStorm {
    private static final long MOST_NODES = 2_000_000;
    private static final long SMALL_HEAP_BYTES = 32L << 30;
    private static final long MOST_LONGER_NANOS = 18_000_000_000L;
    private static final long LONGEST_MILLIS = 6_000;
    private static final int FEWEST_FRAMES = 64;
    private static final int MOST_FRAMES = 20_000;
    /** A frame of {@link DeepStack} takes 3 kB. The stack uses memory only as far as it is filled. */
    private static final long STACK_BYTES = MOST_FRAMES * 4096L;

    private static Thread storm;
    private static volatile long longMillis;
    private static volatile long endNanos;
    private static volatile long lastNanos;
    private static volatile long wantedMillis;
    private static volatile Node held;

    private GcStorm() {}

    private static final class Node {
        final Node next;

        Node(Node next) {
            this.next = next;
        }
    }

    /** Called by the JVM, in its attach thread, each time the agent is loaded. */
    public static synchronized void agentmain(String argument) {
        String wanted = argument.trim().toLowerCase(Locale.ROOT);
        if (wanted.equals("stop")) {
            lastNanos = endNanos = System.nanoTime();
            return;
        }
        String[] parts = wanted.split(":");
        long durationNanos = Long.parseLong(parts[0]) * 1_000_000L;
        long nodes = parts.length > 1 ? Long.parseLong(parts[1]) : 0;
        long collecting = parts.length > 2 ? Long.parseLong(parts[2]) : 0;
        longMillis = parts.length > 3 ? Long.parseLong(parts[3]) : 0;
        wantedMillis = collecting > 0 ? collectedMillis() + collecting : 0;
        long end = System.nanoTime() + durationNanos;
        lastNanos = end + Math.min(2 * durationNanos, MOST_LONGER_NANOS);
        endNanos = end;
        if (storm != null && storm.isAlive()) {
            return; // the running thread picks up the new deadline
        }
        storm = new Thread(null, () -> collect(nodes), "kafka-chaos-gc-storm", STACK_BYTES);
        storm.setDaemon(true);
        storm.setPriority(Thread.MAX_PRIORITY);
        storm.start();
    }

    private static void collect(long nodes) {
        int frames = longMillis > 0 ? FEWEST_FRAMES : 0;
        // Otherwise the time of the first collection would include the loading of classes.
        FullCollection.prepare();
        for (boolean isFirst = true; isFirst || System.nanoTime() - endNanos < 0 || lacksCollections(); isFirst = false) {
            // A JVM that scans even the deepest stack quickly gets the list too.
            if (held == null && (frames == 0 || frames == MOST_FRAMES)) {
                fillHeap(nodes);
            }
            long beginNanos = System.nanoTime();
            DeepStack.descend(frames);
            long tookMillis = 1 + (System.nanoTime() - beginNanos) / 1_000_000;
            if (frames > 0) {
                longMillis -= isFirst ? 0 : tookMillis;
                long wanted = frames * Math.min(longMillis, LONGEST_MILLIS) / tookMillis;
                frames = (int) Math.max(FEWEST_FRAMES, Math.min(MOST_FRAMES, wanted));
            }
        }
        held = null;
    }

    private static void fillHeap(long wantedNodes) {
        Runtime heap = Runtime.getRuntime();
        long free = heap.maxMemory() - heap.totalMemory() + heap.freeMemory();
        // A header of 12 bytes and a pointer of 4, which a JVM with a large heap does not compress.
        long nodeBytes = heap.maxMemory() < SMALL_HEAP_BYTES ? 16 : 24;
        long nodes = wantedNodes > 0
                ? Math.min(wantedNodes, free / 4 * 3 / nodeBytes)
                : Math.min(MOST_NODES, free / 2 / nodeBytes);
        for (long made = 0; made < nodes && System.nanoTime() - endNanos < 0; made++) {
            held = new Node(held);
        }
    }

    private static boolean lacksCollections() {
        return System.nanoTime() - lastNanos < 0 && collectedMillis() < wantedMillis;
    }

    /** Total collection time of this JVM since it started. */
    private static long collectedMillis() {
        long total = 0;
        for (GarbageCollectorMXBean collector : ManagementFactory.getGarbageCollectorMXBeans()) {
            total += collector.getCollectionTime();
        }
        return total;
    }
}
