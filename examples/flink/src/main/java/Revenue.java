import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Optional;
import java.util.Properties;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;

/** Sums the orders of each region in windows of ten seconds, with Flink SQL in one process. */
public final class Revenue {
    public static void main(String[] arguments) throws Exception {
        var state = Path.of(System.getenv("APP_STATE_DIR"));
        var checkpoints = Files.createDirectories(state.resolve("checkpoints"));
        var settings = new Configuration();
        settings.setString("parallelism.default", "1");
        settings.setString("rest.bind-address", "127.0.0.1");
        settings.setString("execution.checkpointing.interval", "1s");
        settings.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        if (arguments[0].equals("restore")) {
            latest(checkpoints).ifPresent(path -> settings.setString("execution.state-recovery.path", path.toString()));
        }

        var tables = TableEnvironment.create(settings);
        var kafka = "'connector' = 'kafka', 'format' = 'json', 'properties.bootstrap.servers' = '%s'"
            .formatted(System.getenv("KAFKA_BOOTSTRAP_SERVERS")) + securityOptions();
        tables.executeSql("""
            CREATE TABLE orders (
              region STRING, cents BIGINT, at_ms BIGINT,
              ordered_at AS TO_TIMESTAMP_LTZ(at_ms, 3), WATERMARK FOR ordered_at AS ordered_at
            ) WITH (
              %s, 'topic' = 'orders', 'properties.group.id' = 'revenue',
              'scan.startup.mode' = 'group-offsets', 'properties.auto.offset.reset' = 'earliest'
            )""".formatted(kafka));
        tables.executeSql("""
            CREATE TABLE revenue (region STRING, since TIMESTAMP(3), total BIGINT) WITH (
              %s, 'topic' = 'revenue', 'sink.delivery-guarantee' = 'exactly-once',
              'sink.transactional-id-prefix' = 'revenue', 'properties.transaction.timeout.ms' = '600000'
            )""".formatted(kafka));
        try {
            tables.executeSql("""
                INSERT INTO revenue
                SELECT region, window_start, SUM(cents)
                FROM TUMBLE(TABLE orders, DESCRIPTOR(ordered_at), INTERVAL '10' SECOND)
                GROUP BY region, window_start, window_end""").await();
        } finally {
            // The service manager restarts a failed job.
            Runtime.getRuntime().halt(1);
        }
    }

    /** Returns the client settings of a secured cluster as further table options. */
    private static String securityOptions() throws IOException {
        var properties = new Properties();
        var security = System.getenv("KAFKA_CLIENT_PROPERTIES");
        if (security != null) {
            try (var file = Files.newInputStream(Path.of(security))) {
                properties.load(file);
            }
        }
        var options = new StringBuilder();
        properties.forEach((key, value) ->
            options.append(", 'properties.%s' = '%s'".formatted(key, value.toString().replace("'", "''"))));
        return options.toString();
    }

    /** Returns the newest complete checkpoint of any earlier job. A restored job continues their numbers. */
    private static Optional<Path> latest(Path checkpoints) throws IOException {
        try (var files = Files.walk(checkpoints)) {
            return files.filter(file -> file.endsWith("_metadata")).map(Path::getParent)
                .max(Comparator.comparing(folder -> Long.valueOf(folder.getFileName().toString().substring(4))));
        }
    }
}
