import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Copies "events" to "copies" at least once, and exits if a send fails. RELAY_SETTINGS has the clients' settings as
 * JSON. With "assign": "true", the consumer assigns itself all partitions and does not subscribe.
 */
public final class Relay {
    private static volatile boolean isStopping;
    private static boolean areCommitsFailing;

    public static void main(String[] arguments) {
        System.err.println("relay started");
        Thread main = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            isStopping = true;
            try {
                main.join();
            } catch (InterruptedException ignored) {
                // The JVM exits either way.
            }
        }));
        try {
            run();
        } catch (Exception error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private static void run() throws Exception {
        Properties config = new Properties();
        config.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        config.put("acks", "all");
        config.put("group.id", "relay");
        config.put("auto.offset.reset", "earliest");
        config.put("enable.auto.commit", "false");
        String settings = System.getenv().getOrDefault("RELAY_SETTINGS", "{}");
        config.putAll(new ObjectMapper().readValue(settings, Properties.class));
        boolean assigns = "true".equals(config.remove("assign"));
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
                var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            if (assigns) {
                List<TopicPartition> partitions = new ArrayList<>();
                consumer.partitionsFor("events").forEach(p -> partitions.add(new TopicPartition("events", p.partition())));
                consumer.assign(partitions);
            } else {
                consumer.subscribe(List.of("events"));
            }
            while (!isStopping) {
                List<Future<?>> sends = new ArrayList<>();
                for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofMillis(500))) {
                    sends.add(producer.send(new ProducerRecord<>("copies", record.key(), record.value())));
                }
                for (Future<?> send : sends) {
                    send.get();
                }
                if (!sends.isEmpty()) {
                    consumer.commitAsync((offsets, error) -> logChange(error));
                }
            }
            consumer.commitSync();
        }
    }

    /** A later commit replaces one that failed, so only the beginning and the end of the failures are logged. */
    private static void logChange(Exception error) {
        if (areCommitsFailing != (error != null)) {
            System.err.println(error == null ? "commits succeed again" : "commit failed: " + error);
        }
        areCommitsFailing = error != null;
    }
}
