import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.regex.Pattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.errors.FencedInstanceIdException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.UnknownServerException;
import org.apache.kafka.common.errors.UnsupportedVersionException;
import org.apache.kafka.common.protocol.Errors;

/** Converts exceptions of the Java clients to the errors of docs/reference/workloads.md. */
final class ClientErrors {
    /** How the consumer reports a batch that fails its checksum or cannot be parsed. */
    private static final Pattern UNREADABLE_BATCH =
            Pattern.compile(
                    "^Record (batch )?for partition .* is invalid"
                            + "|^Received exception when fetching the next record");

    /** The producer is null in the process of a consumer. */
    static ObjectNode describe(Exception error, KafkaProducer<?, ?> producer) {
        ObjectNode problem = JsonNodeFactory.instance.objectNode().put("message", String.valueOf(error.getMessage()));
        boolean isFatal = isFatal(error, producer);
        boolean isRetriable = !isFatal && error instanceof RetriableException;
        problem.put("fatal", isFatal).put("retriable", isRetriable);
        problem.put("abortable", !isFatal && !isRetriable && error instanceof KafkaException);
        // Once the producer has failed, a call or a send can end with an unrelated exception.
        Throwable cause = isFatal && producer != null ? fatalError(producer) : null;
        if (cause != null && cause != error) {
            problem.set("cause", name(cause, problem.objectNode().put("message", String.valueOf(cause.getMessage()))));
        }
        return name(error, problem);
    }

    private static ObjectNode name(Throwable error, ObjectNode problem) {
        // The client often wraps the broker's error in a plain KafkaException.
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            String message = String.valueOf(cause.getMessage());
            if (UNREADABLE_BATCH.matcher(message).find()) {
                return problem.put("name", "_BAD_MSG");
            }
            if (cause instanceof TimeoutException) {
                // The client or a broker timed out: the outcome is unknown.
                return problem.put("name", "_TIMED_OUT");
            }
            Errors known = protocolError(cause, message);
            if (known != null) {
                return problem.put("name", known.name()).put("code", known.code());
            }
        }
        return problem.put("name", error.getClass().getSimpleName());
    }

    /** Returns the protocol error that an exception stands for, or null if it is the client's own. */
    private static Errors protocolError(Throwable error, String message) {
        // forException also returns UNKNOWN_SERVER_ERROR for every class that it does not know.
        Errors byClass = Errors.forException(error);
        if (byClass != Errors.UNKNOWN_SERVER_ERROR || error instanceof UnknownServerException) {
            return byClass;
        }
        if (message.startsWith("Encountered corrupt message when fetching")) {
            return Errors.CORRUPT_MESSAGE;
        }
        // Of an error that a response handler does not expect, only the standard text is kept.
        for (Errors candidate : Errors.values()) {
            if (candidate != Errors.NONE && message.endsWith(candidate.message())) {
                return candidate;
            }
        }
        return null;
    }

    private static boolean isFatal(Exception error, KafkaProducer<?, ?> producer) {
        if (error instanceof IllegalStateException || error instanceof ProducerFencedException) {
            return true;
        }
        if (producer != null) {
            return fatalError(producer) != null;
        }
        return error instanceof AuthorizationException
                || error instanceof UnsupportedVersionException
                || error instanceof FencedInstanceIdException;
    }

    /**
     * Returns the error that made the producer unusable, or null if it still works.
     *
     * <p>The class of an exception does not show this: INVALID_TXN_STATE can be fatal or abortable,
     * depending on the request and the version. No public method returns the producer's state.
     */
    private static Throwable fatalError(KafkaProducer<?, ?> producer) {
        try {
            Field field = KafkaProducer.class.getDeclaredField("transactionManager");
            field.setAccessible(true);
            Object manager = field.get(producer);
            if (manager == null) {
                return null;
            }
            Method hasFatalError = manager.getClass().getDeclaredMethod("hasFatalError");
            hasFatalError.setAccessible(true);
            Field lastError = manager.getClass().getDeclaredField("lastError");
            lastError.setAccessible(true);
            // A response handler fails the call first and changes the state second, under this lock.
            synchronized (manager) {
                return (Boolean) hasFatalError.invoke(manager) ? (Throwable) lastError.get(manager) : null;
            }
        } catch (ReflectiveOperationException error) {
            // Guessing would hide fatal errors. An exit is reported as `ended`, which is UNKNOWN.
            System.err.println("Cannot read the state of this version of the producer: " + error);
            Runtime.getRuntime().halt(1);
            return error;
        }
    }
}
