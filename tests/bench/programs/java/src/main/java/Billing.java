import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.*;

/** Copies orders to invoices. Arguments: acks_0 or send_not_awaited, and wrong or right. */
public class Billing {
  public static void main(String[] arguments) throws InterruptedException {
    String bug = arguments[1].equals("wrong") ? arguments[0] : "";
    String brokers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
    var producer = new KafkaProducer<>(
        Map.of("bootstrap.servers", brokers, "acks", bug.equals("acks_0") ? "0" : "all"),
        new StringSerializer(), new StringSerializer());
    var consumer = new KafkaConsumer<>(
        Map.of("bootstrap.servers", brokers, "group.id", "billing",
            "auto.offset.reset", "earliest", "enable.auto.commit", "false"),
        new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of("orders"));
    while (true) {
      var orders = consumer.poll(Duration.ofMillis(200));
      if (orders.isEmpty()) continue;
      for (var order : orders) {
        producer.send(new ProducerRecord<>("invoices", order.key(), order.value()), (at, error) -> {
          if (error != null) Runtime.getRuntime().halt(1);
        });
      }
      if (!bug.equals("send_not_awaited")) producer.flush();
      try {
        consumer.commitSync();
      } catch (KafkaException error) {
        System.out.println("Not committed, so the orders will be repeated: " + error);
      }
      Thread.sleep(100);
    }
  }
}
