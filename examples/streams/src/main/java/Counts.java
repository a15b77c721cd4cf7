import java.io.FileInputStream;
import java.io.IOException;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/** Counts the orders of each key. An output is the count, a space, and the latest order. */
public final class Counts {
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
            "application.id", "counts",
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "state.dir", System.getenv("APP_STATE_DIR"),
            "processing.guarantee", arguments[0],
            "commit.interval.ms", "1000",
            "session.timeout.ms", "6000",
            "heartbeat.interval.ms", "1000",
            // A cache would merge the updates of a key, and their ids would not reach the output.
            "statestore.cache.max.bytes", "0",
            "default.key.serde", Serdes.StringSerde.class.getName(),
            "default.value.serde", Serdes.StringSerde.class.getName()));

        var builder = new StreamsBuilder();
        builder.<String, String>stream("orders")
            .groupByKey()
            .aggregate(() -> "0 ", (key, order, last) -> (count(last) + 1) + " " + order)
            .toStream()
            .to("counts");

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

    private static long count(String output) {
        return Long.parseLong(output.substring(0, output.indexOf(' ')));
    }
}
