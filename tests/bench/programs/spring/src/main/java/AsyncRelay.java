import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.event.ConsumerStoppedEvent;
import org.springframework.kafka.listener.AcknowledgingMessageListener;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;

/**
 * Copies `orders` to `invoices` at least once, and acknowledges each record when it is written.
 * Spring Kafka 3.3.12 pauses for good if a record after a gap is acknowledged before the one
 * in front of it.
 */
public class AsyncRelay {
    public static void main(String[] arguments) {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        var template = new KafkaTemplate<>(new DefaultKafkaProducerFactory<>(
            Map.<String, Object>of("bootstrap.servers", servers),
            new ByteArraySerializer(), new ByteArraySerializer()));
        var consumers = new DefaultKafkaConsumerFactory<>(
            Map.<String, Object>of(
                "bootstrap.servers", servers, "group.id", "billing", "auto.offset.reset", "earliest"),
            new ByteArrayDeserializer(), new ByteArrayDeserializer());

        var properties = new ContainerProperties("orders");
        properties.setAckMode(ContainerProperties.AckMode.MANUAL);
        properties.setAsyncAcks(true);
        var workers = Executors.newFixedThreadPool(4);
        properties.setMessageListener((AcknowledgingMessageListener<byte[], byte[]>) (order, ack) -> {
            // The delay stands for a call to another service, so the orders finish in any order.
            long delayMs = ThreadLocalRandom.current().nextLong(20);
            CompletableFuture
                .supplyAsync(() -> template.send("invoices", order.key(), order.value()),
                    CompletableFuture.delayedExecutor(delayMs, TimeUnit.MILLISECONDS, workers))
                .thenCompose(sent -> sent)
                .whenComplete((result, error) -> {
                    if (error != null) {
                        exit(error);
                    }
                    ack.acknowledge();
                });
        });

        var container = new KafkaMessageListenerContainer<>(consumers, properties);
        // After a fatal error the container stops, while the process would stay up.
        container.setApplicationEventPublisher(event -> {
            if (event instanceof ConsumerStoppedEvent) {
                exit(event);
            }
        });
        container.start();
    }

    private static void exit(Object cause) {
        System.err.println(cause);
        Runtime.getRuntime().halt(1);
    }
}
