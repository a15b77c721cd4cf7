package kafkachaos;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.server.util.KafkaScheduler;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.LogDirFailureChannel;
import org.apache.kafka.storage.internals.log.ProducerStateManagerConfig;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import org.apache.kafka.storage.log.metrics.BrokerTopicStats;

/**
 * Prints the sampler's line for a replica that kept running, and for one that was killed. The arguments are a folder
 * and the expiration in hours. Producer 1 is current, 2 has a timestamp of 48 hours ago, and 3 has the same in an open
 * transaction.
 */
public final class RestartedReplica {
    private static final int HOUR_MS = 3_600_000;

    public final UnifiedLog log;

    private RestartedReplica(Path folder, int expirationMs) throws Exception {
        KafkaScheduler scheduler = new KafkaScheduler(1);
        scheduler.startup();
        log = UnifiedLog.create(folder.toFile(), new LogConfig(Map.of("retention.ms", "-1")), 0, 0, scheduler,
                new BrokerTopicStats(), Time.SYSTEM, 900_000, new ProducerStateManagerConfig(expirationMs, false),
                600_000, new LogDirFailureChannel(1), false, Optional.empty());
    }

    private void print() throws Exception {
        if (log.highWatermark() < log.logEndOffset()) {
            log.updateHighWatermark(log.logEndOffset());
        }
        DerivedState sampler = new DerivedState();
        StringBuilder lines = new StringBuilder();
        sampler.sample(List.of(this), lines);
        sampler.sample(List.of(this), lines);
        System.out.print(lines);
    }

    public static void main(String[] args) throws Exception {
        int expirationMs = Integer.parseInt(args[1]) * HOUR_MS;
        Path first = Files.createDirectories(Path.of(args[0], "1", "orders-0"));
        Path second = Files.createDirectories(Path.of(args[0], "2", "orders-0"));
        SimpleRecord current = new SimpleRecord(System.currentTimeMillis(), new byte[1]);
        SimpleRecord old = new SimpleRecord(current.timestamp() - 48 * HOUR_MS, new byte[1]);
        RestartedReplica running = new RestartedReplica(first, expirationMs);
        short epoch = 0;
        running.log.appendAsFollower(MemoryRecords.withIdempotentRecords(0L, Compression.NONE, 1L, epoch, 0, 0, current), 0);
        running.log.appendAsFollower(MemoryRecords.withIdempotentRecords(1L, Compression.NONE, 2L, epoch, 0, 0, old), 0);
        running.log.appendAsFollower(MemoryRecords.withTransactionalRecords(2L, Compression.NONE, 3L, epoch, 0, 0, old), 0);
        for (File file : first.toFile().listFiles()) {
            Files.copy(file.toPath(), second.resolve(file.getName()));
        }
        running.print();
        new RestartedReplica(second, expirationMs).print();
        // A broker that shuts down still has its partitions, whose closed logs must give no line.
        running.log.close();
        running.print();
        System.exit(0);
    }
}
