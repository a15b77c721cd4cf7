import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerInterceptor;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;

/**
 * Reads the assignment of a consumer without a listener while poll() is about to return records. Afterwards it
 * would prove nothing.
 */
public final class PollWatch implements ConsumerInterceptor<byte[], byte[]> {
    /** An application's deserializer or interceptor takes time too, in which the background thread continues. */
    private static final long WORK_MS = 20;

    @Override
    public ConsumerRecords<byte[], byte[]> onConsume(ConsumerRecords<byte[], byte[]> records) {
        if (!records.isEmpty()) {
            try {
                Thread.sleep(WORK_MS);
            } catch (InterruptedException interrupt) {
                Thread.currentThread().interrupt();
            }
            KafkaChaosClient.noteAssignment();
        }
        return records;
    }

    @Override
    public void onCommit(Map<TopicPartition, OffsetAndMetadata> offsets) {}

    @Override
    public void configure(Map<String, ?> config) {}

    @Override
    public void close() {}
}
