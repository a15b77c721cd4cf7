package kafkachaos;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.lang.instrument.Instrumentation;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.nio.file.StandardCopyOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/**
 * Delays threads at the points of a few classes at a time, while the file {@code armed} exists in its folder.
 *
 * <p>Each JVM keeps a file {@code delays-<pid>} there. Its first line is {@code installing}, {@code active} or
 * {@code ended}, and the nanoseconds that threads were delayed. Each other line has a point and its hits.
 */
final class Delays {
    static volatile Delays active;

    private static final long MS = 1_000_000;
    private static final long POLL_MS = 250;
    private static final long TURN_NS = 4000 * MS;
    /** A point is hot if it was passed within the first time, and rare if it was not passed within the second. */
    private static final long HOT_NS = 20 * MS;
    private static final long RARE_NS = 2000 * MS;
    /** The share of the time that all delays at hot, at rare or at other points add up to; and at one point. */
    private static final double SHARE = 0.1;
    private static final double POINT_SHARE = 0.02;

    private final Path folder;
    private final Path report;
    private final Pattern classes;
    private final Map<String, Boolean> areaByClass = new ConcurrentHashMap<>();
    private final int classCount;
    private final Set<String> only = new HashSet<>();
    private final long seed;
    private final long originNs;
    private final long longestNs;
    private final Budget hot;
    private final Budget rare;
    private final Budget other;
    private final Map<DelayPoint, Use> uses = new HashMap<>();
    private long delayedNs;
    private volatile long turn;
    private volatile long lastRank = Long.MAX_VALUE;

    private Delays(Path folder, Map<String, String> settings) throws IOException {
        this.folder = folder;
        report = folder.resolve("delays-" + Files.readSymbolicLink(Paths.get("/proc/self")));
        classes = Pattern.compile(settings.get("classes"));
        classCount = Integer.parseInt(settings.get("class_count"));
        only.addAll(Arrays.asList(settings.get("only").split(" ")));
        only.remove("");
        seed = Long.parseLong(settings.get("seed"));
        originNs = Long.parseLong(settings.get("origin_ns"));
        longestNs = Long.parseLong(settings.get("longest_ms")) * MS;
        hot = new Budget(SHARE, longestNs);
        other = new Budget(SHARE, longestNs);
        rare = new Budget(SHARE, 4 * longestNs);
    }

    /** Returns at once, so that other faults can attach. */
    static void start(Path folder, Map<String, String> settings, Instrumentation instrumentation) throws IOException {
        // An attach that has timed out is repeated, and may have succeeded.
        if (active == null || !active.folder.equals(folder)) {
            Delays delays = new Delays(folder, settings);
            active = delays;
            Thread thread = new Thread(() -> delays.run(instrumentation), "kafka-chaos-delays");
            thread.setDaemon(true);
            thread.start();
        }
    }

    private void run(Instrumentation instrumentation) {
        try {
            try {
                update("installing");
                PointInstaller.install(instrumentation, classes, () -> update("installing"));
                while (update("active")) {
                    Thread.sleep(POLL_MS);
                }
            } catch (Exception | LinkageError | InternalError error) {
                Failpoint.reportError(folder, error.toString());
            } finally {
                if (active == this) {
                    active = null;
                }
                write("ended");
            }
        } catch (IOException error) {
            error.printStackTrace();
        }
    }

    /** Returns whether the delays are still wanted. */
    private boolean update(String state) throws IOException {
        if (active != this || !Files.exists(folder.resolve("armed"))) {
            return false;
        }
        enableClasses();
        write(state);
        return true;
    }

    /**
     * Enables classes in the seed's order for this turn, until enough of them are in use. Idle classes do not count,
     * so those that only an election or a restart executes are enabled as often as the others.
     */
    private void enableClasses() {
        long nowNs = System.nanoTime();
        turn = (nowNs - originNs) / TURN_NS;
        DelayPoint[] points = DelayPoint.all();
        Set<String> inUse = new HashSet<>();
        for (DelayPoint point : points) {
            if (nowNs - point.passedNs < TURN_NS && isSelected(point)) {
                inUse.add(point.owner);
            }
        }
        List<String> order = new ArrayList<>(inUse);
        order.sort(Comparator.comparingLong(this::rank));
        lastRank = order.size() > classCount ? rank(order.get(classCount - 1)) : Long.MAX_VALUE;
        for (DelayPoint point : points) {
            point.isEnabled = enables(point);
        }
    }

    boolean enables(DelayPoint point) {
        return rank(point.owner) <= lastRank && isSelected(point);
    }

    private long rank(String owner) {
        return new SplittableRandom(((seed * 1_000_003 + turn) << 32) + owner.hashCode()).nextLong();
    }

    private boolean isSelected(DelayPoint point) {
        // An earlier fault may have given points to the classes of another area.
        Boolean isInArea = areaByClass.get(point.className);
        if (isInArea == null) {
            isInArea = classes.matcher("." + point.className).find();
            areaByClass.put(point.className, isInArea);
        }
        return isInArea && (only.isEmpty() || only.contains(point.owner) || only.contains(point.name));
    }

    void pass(DelayPoint point) {
        long nowNs = System.nanoTime();
        long idleNs = nowNs - point.passedNs;
        point.passedNs = nowNs;
        // The sampler of the replicas calls Kafka's methods too.
        if (!point.isEnabled || Thread.currentThread().getName().startsWith("kafka-chaos")) {
            return;
        }
        long delayNs = grant(point, idleNs, nowNs);
        if (delayNs > 0) {
            try {
                Thread.sleep(delayNs / MS);
            } catch (InterruptedException interrupt) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** Returns the delay, or 0. The longer a point was idle, the longer it may be. */
    private synchronized long grant(DelayPoint point, long idleNs, long nowNs) {
        Use use = uses.get(point);
        if (use == null) {
            use = new Use(new SplittableRandom(seed + point.name.hashCode()), new Budget(POINT_SHARE, 2 * longestNs));
            uses.put(point, use);
        }
        double rarity = Math.max(0.05, Math.min(1, idleNs / (2.0 * longestNs)));
        long delayNs = MS * (long) Math.ceil(use.fraction * rarity * longestNs / MS);
        Budget budget = idleNs < HOT_NS ? hot : idleNs > RARE_NS ? rare : other;
        if (!use.budget.has(delayNs, nowNs) || !budget.has(delayNs, nowNs)) {
            return 0;
        }
        use.budget.levelNs -= delayNs;
        budget.levelNs -= delayNs;
        delayedNs += delayNs;
        use.hits++;
        use.fraction = use.random.nextDouble();
        return delayNs;
    }

    private void write(String state) throws IOException {
        StringBuilder text = new StringBuilder(state);
        synchronized (this) {
            text.append(' ').append(delayedNs).append('\n');
            for (Map.Entry<DelayPoint, Use> entry : uses.entrySet()) {
                text.append(entry.getKey().name).append(' ').append(entry.getValue().hits).append('\n');
            }
        }
        Path draft = Files.write(folder.resolve("draft"), text.toString().getBytes(UTF_8));
        Files.move(draft, report, StandardCopyOption.ATOMIC_MOVE);
    }

    /** What this fault has done at one point. Its next delay is {@code fraction} of the longest possible one. */
    private static final class Use {
        final SplittableRandom random;
        final Budget budget;
        double fraction;
        long hits;

        Use(SplittableRandom random, Budget budget) {
            this.random = random;
            this.budget = budget;
            fraction = random.nextDouble();
        }
    }

    /** A token bucket of delay time. */
    private static final class Budget {
        private final double share;
        private final long capacityNs;
        private long filledNs = System.nanoTime();
        double levelNs;

        Budget(double share, long capacityNs) {
            this.share = share;
            this.capacityNs = capacityNs;
            levelNs = capacityNs;
        }

        boolean has(long delayNs, long nowNs) {
            levelNs = Math.min(capacityNs, levelNs + share * (nowNs - filledNs));
            filledNs = nowNs;
            return levelNs >= delayNs;
        }
    }
}
