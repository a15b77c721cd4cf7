package shop;

import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.backoff.FixedBackOff;

/** Stores an invoice for every order, and publishes it. Only the VARIANT outbox loses none. */
@SpringBootApplication(proxyBeanMethods = false)
@EnableScheduling
public class Billing {
    public record Order(UUID id, String customer) {}

    public record Invoice(UUID order) {}

    private static final String VARIANT = System.getenv().getOrDefault("VARIANT", "outbox");
    private static final String INSERT = "INSERT INTO invoices VALUES (?, ?) ON CONFLICT DO NOTHING";

    private final JdbcTemplate database;
    private final TransactionTemplate transactions;
    private final KafkaTemplate<String, Invoice> kafka;

    Billing(JdbcTemplate database, TransactionTemplate transactions, KafkaTemplate<String, Invoice> kafka) {
        this.database = database;
        this.transactions = transactions;
        this.kafka = kafka;
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Billing.class, arguments);
    }

    @Bean
    static DefaultErrorHandler errorHandler() {
        // By default, Spring tries a record ten times, and then logs and skips it.
        return VARIANT.equals("default-handler")
            ? new DefaultErrorHandler()
            : new DefaultErrorHandler(new FixedBackOff(500, FixedBackOff.UNLIMITED_ATTEMPTS));
    }

    @KafkaListener(topics = "orders")
    void bill(Order order) {
        if (!VARIANT.equals("dual-write")) {
            database.update(
                "WITH stored AS (" + INSERT + " RETURNING id) INSERT INTO outbox SELECT id FROM stored",
                order.id(), order.customer());
        } else if (database.update(INSERT, order.id(), order.customer()) == 1) {
            // After a crash at this point, the order counts as billed, and is never published.
            publish(order.id()).join();
        }
    }

    @Scheduled(fixedDelay = 200)
    void relayOutbox() {
        String take = "DELETE FROM outbox WHERE id IN (SELECT id FROM outbox FOR UPDATE SKIP LOCKED) RETURNING id";
        transactions.executeWithoutResult(status ->
            database.queryForList(take, UUID.class).stream()
                .map(this::publish).toList().forEach(CompletableFuture::join));
    }

    private CompletableFuture<?> publish(UUID order) {
        return kafka.send("invoices", order.toString(), new Invoice(order));
    }
}
