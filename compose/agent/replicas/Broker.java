package kafkachaos;

import java.lang.reflect.AccessibleObject;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/** Reads the broker's objects by reflection, so that one jar fits Kafka 2.8 and later. It changes none. */
final class Broker {
    static final String METADATA = "__cluster_metadata";

    private static final int GAUGE_DEPTH = 4;
    private static final Map<Class<?>, Map<String, AccessibleObject>> MEMBERS = new ConcurrentHashMap<>();

    private volatile Object replicaManager;
    private volatile Object metadataLog;

    /** Kafka has no static reference to these objects, but the gauges of its metrics refer to them. */
    void discover() throws ReflectiveOperationException {
        if (replicaManager != null) {
            return;
        }
        Object registry = metrics().getMethod("defaultRegistry").invoke(null);
        for (Map.Entry<?, ?> metric : ((Map<?, ?>) get(registry, "allMetrics")).entrySet()) {
            String name = metric.getKey().toString();
            if (name.endsWith("type=ReplicaManager,name=PartitionCount")) {
                replicaManager = find(metric.getValue(), "ReplicaManager", GAUGE_DEPTH);
            } else if (name.contains("name=LogEndOffset,") && name.contains(METADATA)) {
                metadataLog = find(metric.getValue(), "UnifiedLog", GAUGE_DEPTH);
            }
        }
    }

    /** Returns the KRaft log, or null. */
    Object metadataLog() {
        return metadataLog;
    }

    List<Object> partitions() throws ReflectiveOperationException {
        return replicaManager == null ? new ArrayList<>() : list(get(replicaManager, "onlinePartitionsIterator"));
    }

    /** Returns the result of the first getter or field in {@code names}, which are separated by spaces. */
    static Object get(Object owner, String names) throws ReflectiveOperationException {
        Map<String, AccessibleObject> known = MEMBERS.computeIfAbsent(owner.getClass(), k -> new ConcurrentHashMap<>());
        AccessibleObject member = known.get(names);
        if (member == null) {
            member = member(owner.getClass(), names);
            member.setAccessible(true);
            known.put(names, member);
        }
        return member instanceof Method ? ((Method) member).invoke(owner) : ((Field) member).get(owner);
    }

    static long number(Object owner, String names) throws ReflectiveOperationException {
        Object value = optional(owner, names);
        return value == null ? -1 : ((Number) value).longValue();
    }

    /** As {@link #get}, but unwraps an optional value of Java or Scala, which may give null. */
    static Object optional(Object owner, String names) throws ReflectiveOperationException {
        Object value = get(owner, names);
        if (value instanceof Optional) {
            return ((Optional<?>) value).orElse(null);
        }
        String kind = value == null ? "" : value.getClass().getName();
        return kind.equals("scala.Some") ? get(value, "get") : kind.equals("scala.None$") ? null : value;
    }

    /** Copies a collection of Java, or a collection or iterator of Scala. */
    static List<Object> list(Object items) throws ReflectiveOperationException {
        if (items instanceof Collection) {
            return new ArrayList<>((Collection<?>) items);
        }
        List<Object> copy = new ArrayList<>();
        for (Object iterator = get(items, "iterator toIterator"); (Boolean) get(iterator, "hasNext"); ) {
            copy.add(get(iterator, "next"));
        }
        return copy;
    }

    private static Class<?> metrics() throws ClassNotFoundException {
        try {
            return Class.forName("org.apache.kafka.server.metrics.KafkaYammerMetrics");
        } catch (ClassNotFoundException older) {
            return Class.forName("kafka.metrics.KafkaYammerMetrics");
        }
    }

    private static AccessibleObject member(Class<?> owner, String names) throws NoSuchMethodException {
        for (String name : names.split(" ")) {
            for (Class<?> kind = owner; kind != null; kind = kind.getSuperclass()) {
                try {
                    return kind.getDeclaredMethod(name);
                } catch (NoSuchMethodException inherited) {
                    continue;
                }
            }
            for (Field field : owner.getFields()) {
                if (field.getName().equals(name)) {
                    return field;
                }
            }
        }
        throw new NoSuchMethodException(owner.getName() + " has no " + names);
    }

    private static Object find(Object start, String className, int depth) throws IllegalAccessException {
        if (start == null || depth == 0 || !start.getClass().getName().contains("kafka.")) {
            return null;
        }
        if (start.getClass().getName().endsWith("." + className)) {
            return start;
        }
        for (Field field : start.getClass().getDeclaredFields()) {
            field.setAccessible(true);
            Object found = Modifier.isStatic(field.getModifiers()) ? null : find(field.get(start), className, depth - 1);
            if (found != null) {
                return found;
            }
        }
        return null;
    }
}
