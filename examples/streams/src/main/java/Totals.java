import java.io.FileInputStream;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.WindowedSerdes;

/** Sums the cents of each customer's orders, and counts the orders of each customer and minute. */
public final class Totals {
    private static final Duration WINDOW = Duration.ofMinutes(1);

    public static void main(String[] arguments) throws IOException {
        var properties = new Properties();
        // Only a secured cluster has this file.
        var security = System.getenv("KAFKA_CLIENT_PROPERTIES");
        if (security != null) {
            try (var file = new FileInputStream(security)) {
                properties.load(file);
            }
        }
        properties.putAll(Map.of(
            "application.id", "totals",
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "state.dir", System.getenv("APP_STATE_DIR"),
            "processing.guarantee", arguments[0],
            "commit.interval.ms", "1000",
            "session.timeout.ms", "6000",
            "heartbeat.interval.ms", "1000",
            "default.key.serde", Serdes.StringSerde.class.getName(),
            "default.value.serde", Serdes.StringSerde.class.getName()));

        var builder = new StreamsBuilder();
        var orders = builder.<String, String>stream("orders").groupByKey();
        orders.aggregate(() -> 0L, (customer, order, total) -> total + cents(order), Materialized.with(null, Serdes.Long()))
            .toStream()
            .mapValues(total -> "{\"total\": " + total + "}")
            .to("totals", Produced.valueSerde(Serdes.String()));
        orders.windowedBy(TimeWindows.ofSizeWithNoGrace(WINDOW))
            .count()
            .toStream()
            .to("counts", Produced.with(WindowedSerdes.timeWindowedSerdeFrom(String.class, WINDOW.toMillis()), Serdes.Long()));

        var streams = new KafkaStreams(builder.build(), properties);
        streams.setStateListener((state, before) -> {
            // The service manager restarts a failed instance.
            if (state == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static long cents(String order) {
        return Long.parseLong(order.replaceAll(".*\"cents\": (\\d+).*", "$1"));
    }
}
