package kafkachaos;

import static kafkachaos.Broker.get;
import static kafkachaos.Broker.list;
import static kafkachaos.Broker.number;

import java.nio.channels.Channel;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;

/**
 * Describes the state that a broker derives from a log, whenever the log is idle and wholly committed. Logs from
 * which records can have been removed are left out, because replicas remove them independently. So are
 * producers that Kafka may have expired, which a replica does when it loads its log, and otherwise only periodically.
 */
final class DerivedState {
    private static final int SHOWN = 8;
    /** Covers the time of a description, and drift between the wall clock and the monotonic one. */
    private static final long MARGIN_MS = 1000;

    private Map<Object, Long> ends = new IdentityHashMap<>();
    private final Map<Object, Long> described = new IdentityHashMap<>();

    void sample(List<Object> partitions, StringBuilder lines) throws ReflectiveOperationException {
        Map<Object, Long> earlier = ends;
        ends = new IdentityHashMap<>();
        for (Object partition : partitions) {
            Object log = Broker.optional(partition, "log");
            if (log == null || (Boolean) get(get(log, "config"), "compact")) {
                continue;
            }
            Long end = number(log, "logEndOffset");
            ends.put(log, end);
            if (end.equals(earlier.get(log)) && isWhole(log, end) && !end.equals(described.put(log, end))) {
                long nowNs = System.nanoTime();
                long nowMs = System.currentTimeMillis();
                String line = describe(log, end, nowMs, nowNs);
                // A truncation or an append in between would change the second description.
                if (line.equals(describe(log, end, nowMs, nowNs)) && isWhole(log, end) && isOpen(log)) {
                    lines.append("D " + get(log, "topicPartition") + " " + System.nanoTime() + " " + line + " .\n");
                }
            }
        }
        described.keySet().retainAll(ends.keySet());
    }

    private static boolean isWhole(Object log, long end) throws ReflectiveOperationException {
        return end > 0 && number(log, "logStartOffset") == 0 && number(log, "highWatermark") == end
                && number(log, "logEndOffset") == end;
    }

    /** A closed transaction index seems empty. Each segment closes its records before that index. */
    private static boolean isOpen(Object log) throws ReflectiveOperationException {
        for (Object segment : list(get(log, "logSegments"))) {
            if (!((Channel) get(get(segment, "log"), "channel")).isOpen()) {
                return false;
            }
        }
        return true;
    }

    /** Returns producer.id.expiration.ms, or before Kafka 3.4 transactional.id.expiration.ms. */
    private static long expirationMs(Object log) throws ReflectiveOperationException {
        Object limit = get(get(log, "producerStateManager"), "producerStateManagerConfig maxProducerIdExpirationMs");
        return limit instanceof Number ? ((Number) limit).longValue() : number(limit, "producerIdExpirationMs");
    }

    private static String describe(Object log, long end, long nowMs, long nowNs) throws ReflectiveOperationException {
        List<Object> current = new ArrayList<>();
        long expirationMs = expirationMs(log);
        long oldestMs = nowMs;
        for (Object producer : list(get(log, "activeProducers"))) {
            // As in ProducerStateManager.isProducerExpired: by record timestamp, and never within a transaction.
            long lastMs = number(producer, "currentTxnStartOffset") < 0 ? number(producer, "lastTimestamp") : nowMs;
            if (nowMs - lastMs < expirationMs) {
                current.add(producer);
                oldestMs = Math.min(oldestMs, lastMs);
            }
        }
        long expiryNs = nowNs + (oldestMs + expirationMs - nowMs - MARGIN_MS) * 1_000_000;
        List<String> producers = rows(current, "producerId", "producerEpoch", "lastSequence", "currentTxnStartOffset");
        Collections.sort(producers);
        Object aborted = log.getClass().getMethod("collectAbortedTransactions", long.class, long.class).invoke(log, 0L, end);
        Object cache = Broker.optional(log, "leaderEpochCache");
        List<Object> epochs = new ArrayList<>();
        long next = end;
        List<Object> newestFirst = cache == null ? new ArrayList<>() : list(get(cache, "epochEntries"));
        Collections.reverse(newestFirst);
        for (Object entry : newestFirst) {
            // Only its leader knows an epoch without records.
            if (number(entry, "startOffset") < next) {
                next = number(entry, "startOffset");
                epochs.add(0, entry);
            }
        }
        long lastEpoch = epochs.isEmpty() ? -1 : number(epochs.get(epochs.size() - 1), "epoch");
        return String.join(" ", Arrays.asList(
                String.valueOf(end), String.valueOf(lastEpoch), summary(producers),
                summary(rows(list(aborted), "producerId", "firstOffset", "lastOffset")),
                summary(rows(epochs, "epoch", "startOffset")), String.valueOf(number(log, "lastStableOffset")),
                String.valueOf(expiryNs)));
    }

    private static List<String> rows(List<Object> entries, String... fields) throws ReflectiveOperationException {
        List<String> rows = new ArrayList<>();
        for (Object entry : entries) {
            List<String> values = new ArrayList<>();
            for (String field : fields) {
                values.add(String.valueOf(get(entry, field)));
            }
            rows.add(String.join(":", values));
        }
        return rows;
    }

    /** Returns the last entries, after the number and the hash of the others. */
    private static String summary(List<String> rows) {
        int hidden = Math.max(0, rows.size() - SHOWN);
        String others = hidden == 0 ? "" : hidden + "#" + Integer.toHexString(rows.subList(0, hidden).hashCode()) + ",";
        return rows.isEmpty() ? "none" : others + String.join(",", rows.subList(hidden, rows.size()));
    }
}
