// Prints what a release of MirrorMaker makes of properties files, as lines of tab-separated fields.
// It uses reflection, because the methods are not public and differ between releases.

import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.AdminClientConfig;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.mirror.MirrorMakerConfig;
import org.apache.kafka.connect.mirror.MirrorSourceConnector;
import org.apache.kafka.connect.mirror.SourceAndTarget;

public class MirrorConfigProbe {
    static final String PACKAGE = "org.apache.kafka.connect.mirror.";

    public static void main(String[] files) throws Exception {
        for (String file : files) {
            var config = new MirrorMakerConfig(Utils.propsToStringMap(Utils.loadProps(file)));
            for (SourceAndTarget flow : config.clusterPairs()) {
                var connector = (Map<?, ?>) call(config, "connectorBaseConfig", flow, MirrorSourceConnector.class);
                print(file + " " + flow + " worker", (Map<?, ?>) call(config, "workerConfig", flow));
                print(file + " " + flow + " connector", connector);
                print(file + " " + flow + " consumer", consumer(connector));
            }
            if (file.equals(files[0])) {
                names("connector", connectorNames(config));
            }
        }
        names("producer", ProducerConfig.configNames());
        names("consumer", ConsumerConfig.configNames());
        names("admin", AdminClientConfig.configNames());
        System.exit(0);
    }

    static Map<?, ?> consumer(Map<?, ?> connector) throws Exception {
        // The other values need not have the types that the connector's class requires.
        var settings = new HashMap<Object, Object>(connector);
        settings.keySet().removeIf(key -> !key.toString().contains("consumer.") || key.equals("consumer.poll.timeout.ms"));
        settings.putAll(Map.of("name", "probe", "connector.class", "probe", "source.cluster.alias", "s", "target.cluster.alias", "t"));
        Class<?> type;
        try {
            type = Class.forName(PACKAGE + "MirrorSourceConfig");
        } catch (ClassNotFoundException before34) {
            type = Class.forName(PACKAGE + "MirrorConnectorConfig");
        }
        Object config = type.getConstructor(Map.class).newInstance(settings);
        try {
            return (Map<?, ?>) call(config, "sourceConsumerConfig");
        } catch (NoSuchMethodException withRole) {
            return (Map<?, ?>) call(config, "sourceConsumerConfig", "role");
        }
    }

    static Set<?> connectorNames(MirrorMakerConfig config) throws Exception {
        try {
            return (Set<?>) call(config, "allConfigNames");
        } catch (NoSuchMethodException before34) {
            Field field = Class.forName(PACKAGE + "MirrorConnectorConfig").getDeclaredField("CONNECTOR_CONFIG_DEF");
            field.setAccessible(true);
            return ((ConfigDef) field.get(null)).names();
        }
    }

    static Object call(Object target, String name, Object... arguments) throws Exception {
        Class<?>[] types = new Class<?>[arguments.length];
        for (int i = 0; i < arguments.length; i++) {
            types[i] = arguments[i].getClass();
        }
        for (Class<?> type = target.getClass(); type != null; type = type.getSuperclass()) {
            try {
                Method method = type.getDeclaredMethod(name, types);
                method.setAccessible(true);
                return method.invoke(target, arguments);
            } catch (NoSuchMethodException inherited) {
                continue;
            }
        }
        throw new NoSuchMethodException(name);
    }

    static void names(String section, Set<?> names) {
        names.forEach(name -> System.out.println("probe\t" + section + "\t" + name + "\t"));
    }

    static void print(String section, Map<?, ?> settings) {
        settings.forEach((name, value) -> System.out.println("probe\t" + section + "\t" + name + "\t" + value));
    }
}
