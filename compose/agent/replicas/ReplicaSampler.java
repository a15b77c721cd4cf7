package kafkachaos;

import static java.nio.charset.StandardCharsets.UTF_8;
import static kafkachaos.Broker.get;
import static kafkachaos.Broker.number;

import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.util.Arrays;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * Samples the offsets of every replica in a node's JVM, without a lock of its data logs and without changing a
 * class. The argument is the file to append to; harness/journals/replica_states.py has its format.
 */
public final class ReplicaSampler {
    private static final long MS = 1_000_000;
    private static final long EVERY_MS = 40;
    private static final long SLOW_EVERY_MS = 500;
    /** A reading that took longer is discarded, so the verifier knows the time of each. */
    private static final long READING_NS = 10 * MS;
    /** In a steady state, one value of each replica is written per interval. */
    private static final long STEADY_NS = 500 * MS;
    /** For this long after a change of its epoch or ISR, or after a stall, every value is written. */
    private static final long DETAIL_NS = 1000 * MS;
    private static final long STALL_NS = 1000 * MS;
    private static final long IDLE_NS = 8000 * MS;
    private static final int END = 1;
    private static final int EPOCH = 3;

    private final Broker broker = new Broker();
    private final Map<Object, Replica> replicas = new IdentityHashMap<>();
    private final OutputStream file;
    private long round;

    private ReplicaSampler(String path) throws IOException {
        file = new FileOutputStream(path, true);
        // The previous JVM may have been killed within a line.
        file.write('\n');
    }

    public static void premain(String path) {
        try {
            ReplicaSampler sampler = new ReplicaSampler(path);
            DerivedState derived = new DerivedState();
            sampler.repeat("offsets", EVERY_MS, sampler::sample);
            // It takes the locks of logs, which a fault may hold.
            sampler.repeat("state", SLOW_EVERY_MS, lines -> {
                sampler.broker.discover();
                derived.sample(sampler.broker.partitions(), lines);
            });
        } catch (IOException error) {
            System.err.println("The replicas are not sampled: " + error);
        }
    }

    private interface Task {
        void run(StringBuilder lines) throws ReflectiveOperationException;
    }

    private void repeat(String name, long everyMs, Task task) {
        Thread thread = new Thread(() -> {
            Set<String> errors = new HashSet<>();
            try {
                // Leave the initialisation of Kafka's classes to its main thread.
                Thread.sleep(1000);
                while (true) {
                    StringBuilder lines = new StringBuilder();
                    try {
                        task.run(lines);
                    } catch (ReflectiveOperationException | RuntimeException | LinkageError error) {
                        lines.append(errors.add(error.toString()) ? "E " + error + "\n" : "");
                    }
                    file.write(lines.toString().getBytes(UTF_8));
                    Thread.sleep(everyMs);
                }
            } catch (IOException | InterruptedException error) {
                System.err.println("The replicas are no longer sampled: " + error);
            }
        }, "kafka-chaos-replica-" + name);
        thread.setDaemon(true);
        thread.start();
    }

    private void sample(StringBuilder lines) throws ReflectiveOperationException {
        if (round++ % 100 == 0) {
            lines.append("C ").append(System.nanoTime()).append(' ').append(System.currentTimeMillis()).append(" .\n");
        }
        if (broker.metadataLog() != null) {
            sampleMetadata(broker.metadataLog(), lines);
        }
        for (Object partition : broker.partitions()) {
            Object log = Broker.optional(partition, "log");
            if (log != null) {
                samplePartition(partition, log, lines);
            }
        }
        replicas.values().removeIf(replica -> replica.round != round);
    }

    private void sampleMetadata(Object log, StringBuilder lines) throws ReflectiveOperationException {
        Replica replica = replicaOf(log);
        long nowNs = System.nanoTime();
        long epoch = number(log, "latestEpoch");
        long watermark = number(log, "highWatermark");
        long[] values = {number(log, "logStartOffset"), number(log, "logEndOffset"), watermark, epoch, 0, 0};
        replica.detailUntilNs = Long.MAX_VALUE;
        if (epoch == number(log, "latestEpoch")) {
            replica.take(values, null, nowNs, lines);
        }
    }

    private void samplePartition(Object partition, Object log, StringBuilder lines) throws ReflectiveOperationException {
        Replica replica = replicaOf(log);
        if (replica.values != null && replica.values[END] == 0 && number(log, "logEndOffset") == 0 && round % 25 != 0) {
            // Most partitions of the internal topics stay empty.
            return;
        }
        long nowNs = System.nanoTime();
        Object state = get(partition, "partitionState isrState");
        long epoch = number(partition, "getLeaderEpoch");
        boolean leads = (Boolean) get(partition, "isLeader");
        long watermark = number(log, "highWatermark");
        long[] values = {
            number(log, "logStartOffset"), number(log, "logEndOffset"), watermark, epoch,
            number(partition, "getPartitionEpoch getZkVersion"), number(get(log, "config"), "minInSyncReplicas"),
        };
        // The state is immutable, so the same object shows that the ISR has not changed meanwhile.
        if (state == get(partition, "partitionState isrState") && epoch == number(partition, "getLeaderEpoch")) {
            replica.take(values, leads ? state : null, nowNs, lines);
        }
    }

    private Replica replicaOf(Object log) throws ReflectiveOperationException {
        Replica replica = replicas.get(log);
        if (replica == null) {
            replica = new Replica(get(log, "topicPartition").toString());
            replicas.put(log, replica);
        }
        replica.round = round;
        return replica;
    }

    /** The latest values of one log, which every reading from {@code firstNs} to {@code lastNs} had. */
    private static final class Replica {
        final String name;
        long[] values;
        Object leaderState;
        String isr = "-";
        long round;
        long firstNs;
        long lastNs;
        long writtenNs;
        long detailUntilNs;

        Replica(String name) {
            this.name = name;
        }

        void take(long[] next, Object state, long nowNs, StringBuilder lines) throws ReflectiveOperationException {
            if (System.nanoTime() - nowNs > READING_NS) {
                return;
            }
            if (Arrays.equals(next, values) && state == leaderState) {
                lastNs = nowNs;
                // A kill loses what is not written, so a lasting value is repeated as its age doubles.
                if (nowNs - writtenNs >= Math.min(IDLE_NS, Math.max(STEADY_NS, writtenNs - firstNs))) {
                    write(lines);
                }
                return;
            }
            if (values == null || state != leaderState || next[EPOCH] != values[EPOCH]
                    || next[EPOCH + 1] != values[EPOCH + 1] || next[END] < values[END] || nowNs - firstNs > STALL_NS) {
                detailUntilNs = nowNs + DETAIL_NS;
            }
            if (lastNs > writtenNs && (nowNs < detailUntilNs || lastNs - writtenNs >= STEADY_NS)) {
                write(lines);
            }
            if (state != leaderState) {
                isr = state == null ? "-" : Broker.list(get(state, "isr")).stream()
                        .map(String::valueOf).collect(Collectors.joining(","));
            }
            values = next;
            leaderState = state;
            firstNs = nowNs;
            lastNs = nowNs;
        }

        private void write(StringBuilder lines) {
            lines.append("R ").append(name).append(' ').append(firstNs).append(' ').append(lastNs);
            for (long value : values) {
                lines.append(' ').append(value);
            }
            lines.append(' ').append(isr.isEmpty() ? "-" : isr).append(" .\n");
            writtenNs = lastNs;
        }
    }
}
