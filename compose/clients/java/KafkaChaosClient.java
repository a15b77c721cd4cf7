import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.InvalidOffsetException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.PartitionInfo;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Kafka's own Java clients as a client under test: docs/reference/workloads.md. */
public final class KafkaChaosClient {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final ThreadLocal<KafkaChaosClient> CURRENT = new ThreadLocal<>();

    private final PrintStream out;
    private final BlockingQueue<JsonNode> requests = new LinkedBlockingQueue<>();
    private volatile KafkaProducer<byte[], byte[]> producer;
    private volatile KafkaConsumer<byte[], byte[]> consumer;
    private boolean isInitialized;
    private boolean tellsPositions;
    /** The consumer commits by itself, and has no rebalance listener. */
    private boolean isAutomatic;
    private Set<TopicPartition> assignment;
    /** Polled records not yet delivered: Java's poll() has no per-call record limit. */
    private final ArrayDeque<ConsumerRecord<byte[], byte[]>> left = new ArrayDeque<>();
    private long pollId;
    /** The harness does not respond to callbacks while the consumer is closing. */
    private boolean isClosing;

    private KafkaChaosClient(OutputStream responses) {
        out = new PrintStream(responses, false);
    }

    /** End of input means that the harness died: exit without contacting the cluster. */
    public static void main(String[] arguments) {
        new KafkaChaosClient(System.out).serve(System.in);
        Runtime.getRuntime().halt(0);
    }

    /** Serves another client on two named pipes, and discards it at the end of its input. */
    private static void attach(String requests, String responses) {
        new Thread(() -> {
            try (InputStream in = new FileInputStream(requests); OutputStream out = new FileOutputStream(responses)) {
                KafkaChaosClient client = new KafkaChaosClient(out);
                client.serve(in);
                if (client.producer != null) {
                    client.producer.close(Duration.ZERO);
                }
            } catch (IOException error) {
                System.err.println(error);
            }
        }, "listener").start();
    }

    /** Performs the requests in another thread, and returns at the end of the input. */
    private void serve(InputStream in) {
        Thread worker = new Thread(this::work, "requests");
        worker.start();
        try (BufferedReader lines = new BufferedReader(new InputStreamReader(in, StandardCharsets.UTF_8))) {
            String line;
            while ((line = lines.readLine()) != null) {
                requests.add(JSON.readTree(line));
            }
        } catch (IOException error) {
            System.err.println(error);
        }
        // The harness has given up on the requests that are still queued.
        requests.clear();
        requests.add(JSON.createObjectNode().put("op", "end"));
    }

    private void work() {
        CURRENT.set(this);
        try {
            for (JsonNode next = requests.take(); !next.path("op").asText().equals("end"); next = requests.take()) {
                handle(next);
            }
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
        }
    }

    private void handle(JsonNode request) {
        long id = request.path("id").asLong();
        try {
            ObjectNode answer = answer(id, request);
            if (answer != null) {
                say(id, answer);
            }
        } catch (Exception error) {
            say(id, failed(error));
        }
    }

    /** Reads the file that AppInfoParser reads; that class moved to another package in 4.4. */
    private static String version() throws IOException {
        Properties properties = new Properties();
        try (InputStream file = KafkaProducer.class.getResourceAsStream("/kafka/kafka-version.properties")) {
            properties.load(file);
        }
        return properties.getProperty("version").trim();
    }

    private ObjectNode answer(long id, JsonNode request) throws Exception {
        ObjectNode answer = JSON.createObjectNode();
        Duration limit = Duration.ofMillis(request.path("timeout_ms").asLong(10_000));
        switch (request.path("op").asText()) {
            case "open":
                open(request);
                return answer.put("client", "java").put("version", version());
            case "attach":
                attach(request.path("requests").asText(), request.path("responses").asText());
                return answer;
            case "produce":
                produce(id, request);
                return null;
            case "flush":
                flush(id);
                return null;
            case "init_transactions":
                if (!isInitialized) {
                    producer.initTransactions();
                    isInitialized = true;
                }
                return answer;
            case "begin_transaction":
                producer.beginTransaction();
                return answer;
            case "commit_transaction":
                producer.commitTransaction();
                return answer;
            case "abort_transaction":
                producer.abortTransaction();
                return answer;
            case "send_offsets":
                JsonNode group = request.path("group");
                producer.sendOffsetsToTransaction(
                        offsets(request.path("offsets")),
                        new ConsumerGroupMetadata(
                                group.path(0).asText(),
                                group.path(1).asInt(),
                                group.path(2).asText(),
                                Optional.ofNullable(group.path(3).textValue())));
                return answer;
            case "assign":
                assign(request.path("partitions"));
                return answer;
            case "subscribe":
                if (isAutomatic) {
                    consumer.subscribe(texts(request.path("topics")));
                } else {
                    consumer.subscribe(texts(request.path("topics")), new Moves());
                }
                return answer;
            case "seek":
                seek(request.path("partition"));
                return answer;
            case "poll":
                poll(id, request.path("max").asInt(), limit, answer);
                return answer;
            case "commit":
                return commit(id, request, answer);
            case "committed":
                Set<TopicPartition> asked = new HashSet<>(places(request.path("partitions")));
                Map<TopicPartition, OffsetAndMetadata> known = consumer.committed(asked, limit);
                ArrayNode told = answer.putArray("offsets");
                for (TopicPartition place : asked) {
                    OffsetAndMetadata offset = known.get(place);
                    add(told, place).add(offset == null ? null : offset.offset());
                }
                return answer;
            case "position":
                ArrayNode positions = answer.putArray("offsets");
                for (TopicPartition place : places(request.path("partitions"))) {
                    Long next = null;
                    try {
                        next = consumer.assignment().contains(place) ? (Long) position(place) : null;
                    } catch (org.apache.kafka.common.errors.TimeoutException unknown) {
                        // As in librdkafka, a partition may have no position.
                    }
                    add(positions, place).add(next);
                }
                return answer;
            case "ends":
                TopicPartition place = place(request.path("partition"));
                Set<TopicPartition> alone = Collections.singleton(place);
                answer.put("low", consumer.beginningOffsets(alone, limit).get(place));
                return answer.put("high", consumer.endOffsets(alone, limit).get(place));
            case "partitions":
                ArrayNode numbers = answer.putArray("partitions");
                for (PartitionInfo info : consumer.partitionsFor(request.path("topic").asText(), limit)) {
                    numbers.add(info.partition());
                }
                return answer;
            case "group_metadata":
                ConsumerGroupMetadata own = consumer.groupMetadata();
                answer.putArray("group")
                        .add(own.groupId())
                        .add(own.generationId())
                        .add(own.memberId())
                        .add(own.groupInstanceId().orElse(null));
                return answer;
            case "close":
                if (producer != null) {
                    producer.close(limit);
                }
                if (consumer != null) {
                    isClosing = true;
                    consumer.close();
                }
                return answer;
            default:
                throw new IllegalArgumentException("no op " + request.path("op").asText());
        }
    }

    private void open(JsonNode request) {
        Properties config = new Properties();
        request.path("config").fields().forEachRemaining(e -> config.put(e.getKey(), e.getValue().asText()));
        String tokenEndpoint = request.path("config").path("sasl.oauthbearer.token.endpoint.url").asText();
        if (!tokenEndpoint.isEmpty()) {
            // Kafka 4 contacts only the endpoints that this property lists.
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", tokenEndpoint);
        }
        tellsPositions = request.path("positions").asBoolean();
        if (request.path("kind").asText().equals("producer")) {
            config.putIfAbsent("max.block.ms", "10000");
            producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        } else if (request.path("kind").asText().equals("consumer")) {
            isAutomatic = request.path("automatic").asBoolean();
            config.put("enable.auto.commit", String.valueOf(isAutomatic));
            if (isAutomatic) {
                config.put("interceptor.classes", PollWatch.class.getName());
            }
            consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        }
    }

    private void produce(long id, JsonNode request) {
        ProducerRecord<byte[], byte[]> record =
                new ProducerRecord<>(
                        request.path("topic").asText(),
                        request.has("partition") ? request.path("partition").asInt() : null,
                        bytes(request.path("key")),
                        bytes(request.path("value")));
        for (JsonNode header : request.path("headers")) {
            record.headers().add(header.path(0).asText(), bytes(header.path(1)));
        }
        producer.send(
                record,
                (metadata, error) -> {
                    LockSupport.parkNanos(request.path("callback_ms").asLong() * 1_000_000);
                    ObjectNode answer = error == null ? JSON.createObjectNode() : failed(error);
                    if (metadata != null && metadata.partition() >= 0) {
                        answer.put("partition", metadata.partition());
                    }
                    if (error == null && metadata.hasOffset()) {
                        answer.put("offset", metadata.offset());
                    }
                    say(id, answer);
                });
    }

    /** Later sends continue meanwhile, as those of an application's other threads would. */
    private void flush(long id) {
        new Thread(() -> {
            try {
                producer.flush();
                ObjectNode answer = JSON.createObjectNode();
                producer.metrics().forEach((name, metric) -> {
                    if (name.name().equals("batch-split-total")) {
                        answer.put("splits", ((Number) metric.metricValue()).longValue());
                    }
                });
                say(id, answer);
            } catch (RuntimeException error) {
                say(id, failed(error));
            }
        }, "flush").start();
    }

    static void noteAssignment() {
        KafkaChaosClient client = CURRENT.get();
        client.assignment = new HashSet<>(client.consumer.assignment());
    }

    private void assign(JsonNode wanted) {
        consumer.assign(places(wanted));
        left.removeIf(record -> !consumer.assignment().contains(of(record)));
        for (JsonNode each : wanted) {
            seek(each);
        }
    }

    private void seek(JsonNode wanted) {
        TopicPartition place = place(wanted);
        JsonNode offset = wanted.path(2);
        if (offset.isNull()) {
            return;
        }
        left.removeIf(record -> of(record).equals(place));
        if (offset.asText().equals("beginning")) {
            consumer.seekToBeginning(Collections.singleton(place));
        } else if (offset.asText().equals("end")) {
            consumer.seekToEnd(Collections.singleton(place));
        } else {
            consumer.seek(place, offset.asLong());
        }
    }

    private void poll(long id, int most, Duration limit, ObjectNode answer) {
        pollId = id;
        assignment = null;
        try {
            // Poll even with records buffered, or the consumer is removed from its group.
            consumer.poll(left.isEmpty() ? limit : Duration.ZERO).forEach(left::add);
        } catch (InvalidOffsetException error) {
            ObjectNode problem = error(error).put("name", "OFFSET_OUT_OF_RANGE").put("code", 1);
            ArrayNode where = problem.putArray("partitions");
            error.partitions().forEach(place -> add(where, place));
            answer.putArray("errors").add(problem);
        } catch (KafkaException error) {
            answer.putArray("errors").add(error(error));
        }
        ArrayNode records = answer.putArray("records");
        // The next poll may commit all of them.
        while ((isAutomatic || records.size() < most) && !left.isEmpty()) {
            ConsumerRecord<byte[], byte[]> record = left.poll();
            ArrayNode told = add(records, of(record)).add(record.offset());
            told.add(text(record.key())).add(text(record.value()));
            if (record.headers().toArray().length > 0) {
                ArrayNode headers = told.addArray();
                for (Header header : record.headers()) {
                    headers.addArray().add(header.key()).add(text(header.value()));
                }
            }
        }
        if (isAutomatic) {
            ArrayNode owned = answer.putArray("assignment");
            (assignment == null ? consumer.assignment() : assignment).forEach(place -> add(owned, place));
        } else if (tellsPositions) {
            ArrayNode positions = answer.putArray("positions");
            for (TopicPartition place : consumer.assignment()) {
                try {
                    add(positions, place).add(position(place));
                } catch (KafkaException error) {
                    positions.remove(positions.size() - 1);
                }
            }
        }
    }

    private long position(TopicPartition place) {
        for (ConsumerRecord<byte[], byte[]> record : left) {
            if (of(record).equals(place)) {
                return record.offset();
            }
        }
        return consumer.position(place, Duration.ofSeconds(1));
    }

    private ObjectNode commit(long id, JsonNode request, ObjectNode answer) {
        Map<TopicPartition, OffsetAndMetadata> wanted = new HashMap<>();
        if (request.path("offsets").isNull()) {
            for (TopicPartition place : consumer.assignment()) {
                wanted.put(place, new OffsetAndMetadata(position(place)));
            }
        } else {
            wanted.putAll(offsets(request.path("offsets")));
        }
        if (!request.path("async").asBoolean()) {
            consumer.commitSync(wanted, Duration.ofSeconds(30));
            return committed(answer, wanted);
        }
        consumer.commitAsync(
                wanted,
                (offsets, error) ->
                        say(id, committed(error == null ? answer : failed(error), wanted)));
        return null;
    }

    private static ObjectNode committed(ObjectNode answer, Map<TopicPartition, OffsetAndMetadata> offsets) {
        ArrayNode told = answer.putArray("committed");
        offsets.forEach((place, offset) -> add(told, place).add(offset.offset()));
        return answer;
    }

    /** Reports assignments and revocations, and blocks until the harness has handled each. */
    private final class Moves implements ConsumerRebalanceListener {
        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            tell("assigned", partitions);
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            tell("revoked", partitions);
            left.removeIf(record -> partitions.contains(of(record)));
        }

        public void onPartitionsLost(Collection<TopicPartition> partitions) {
            left.removeIf(record -> partitions.contains(of(record)));
            tell("lost", partitions);
        }

        private void tell(String event, Collection<TopicPartition> partitions) {
            if (partitions.isEmpty() || isClosing) {
                return;
            }
            ObjectNode told = JSON.createObjectNode().put("event", event);
            ArrayNode where = told.putArray("partitions");
            partitions.forEach(place -> add(where, place));
            say(pollId, told);
            try {
                JsonNode request = requests.take();
                while (!request.path("op").asText().equals("resume")) {
                    handle(request);
                    request = requests.take();
                }
            } catch (InterruptedException error) {
                Thread.currentThread().interrupt();
            }
        }
    }

    // -- JSON -------------------------------------------------------------------------------------

    private void say(long id, ObjectNode line) {
        String text = line.put("id", id).toString();
        synchronized (out) {
            out.println(text);
            out.flush();
        }
    }

    private ObjectNode failed(Exception error) {
        ObjectNode answer = JSON.createObjectNode();
        answer.set("error", error(error));
        return answer;
    }

    private ObjectNode error(Exception error) {
        return ClientErrors.describe(error, producer);
    }

    private static List<String> texts(JsonNode list) {
        List<String> found = new ArrayList<>();
        list.forEach(each -> found.add(each.asText()));
        return found;
    }

    private static TopicPartition place(JsonNode place) {
        return new TopicPartition(place.path(0).asText(), place.path(1).asInt());
    }

    private static List<TopicPartition> places(JsonNode list) {
        List<TopicPartition> found = new ArrayList<>();
        list.forEach(each -> found.add(place(each)));
        return found;
    }

    private static Map<TopicPartition, OffsetAndMetadata> offsets(JsonNode list) {
        Map<TopicPartition, OffsetAndMetadata> found = new HashMap<>();
        list.forEach(each -> found.put(place(each), new OffsetAndMetadata(each.path(2).asLong())));
        return found;
    }

    private static TopicPartition of(ConsumerRecord<byte[], byte[]> record) {
        return new TopicPartition(record.topic(), record.partition());
    }

    private static ArrayNode add(ArrayNode list, TopicPartition place) {
        return list.addArray().add(place.topic()).add(place.partition());
    }

    private static byte[] bytes(JsonNode text) {
        return text.isTextual() ? Base64.getDecoder().decode(text.asText()) : null;
    }

    private static String text(byte[] content) {
        return content == null ? null : Base64.getEncoder().encodeToString(content);
    }
}
