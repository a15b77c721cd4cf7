import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** Joins orders with customers into invoices. Arguments: join_at_least_once, and wrong or right. */
public class CustomerJoin {
  public static void main(String[] arguments) {
    var properties = new Properties();
    properties.putAll(Map.of(
        "application.id", "billing",
        "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
        "state.dir", System.getenv("APP_STATE_DIR"),
        "processing.guarantee", arguments[1].equals("wrong") ? "at_least_once" : "exactly_once_v2",
        "replication.factor", "3",
        "commit.interval.ms", "500",
        "session.timeout.ms", "6000",
        "heartbeat.interval.ms", "1000",
        "default.key.serde", Serdes.StringSerde.class.getName(),
        "default.value.serde", Serdes.StringSerde.class.getName()));

    // The inner join drops no order. Every customer is older than the first order, and by default
    // (max.task.idle.ms=0) a task fetches what the brokers have before it picks the oldest record.
    var builder = new StreamsBuilder();
    var customers = builder.table(
        "customers", Materialized.<String, String>as(Stores.inMemoryKeyValueStore("customers")));
    builder.<String, String>stream("orders")
        .selectKey((id, order) -> order.replaceFirst(".*\"customer\": \"([^\"]*)\".*", "$1"))
        .join(customers, (order, customer) -> "[" + order + ", " + customer + "]")
        .to("invoices");

    var streams = new KafkaStreams(builder.build(), properties);
    streams.setStateListener((state, before) -> {
      if (state == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(1);
    });
    Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
    streams.start();
  }
}
