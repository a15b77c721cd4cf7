import java.lang.management.ManagementFactory;
import javax.management.JMException;
import javax.management.MBeanServer;
import javax.management.ObjectName;
import javax.management.openmbean.CompositeData;

/**
 * Runs one stop-the-world collection.
 *
 * <p>Kafka's start script makes {@code System.gc()} concurrent, and the flags of a running pod cannot be
 * changed. A class histogram begins with a full collection whatever the flags are.
 */
final class FullCollection {
    private static final boolean NEEDS_HISTOGRAM = isOn("ExplicitGCInvokesConcurrent") || isOn("DisableExplicitGC");

    private FullCollection() {}

    static void prepare() {
        if (NEEDS_HISTOGRAM) {
            run();
        }
    }

    static void run() {
        if (!NEEDS_HISTOGRAM || call("DiagnosticCommand", "gcClassHistogram", new String[0]) == null) {
            System.gc();
        }
    }

    private static boolean isOn(String flag) {
        CompositeData option = (CompositeData) call("HotSpotDiagnostic", "getVMOption", flag);
        return option != null && "true".equals(option.get("value"));
    }

    /** Returns null if the JVM lacks the operation. */
    private static Object call(String type, String operation, Object argument) {
        MBeanServer server = ManagementFactory.getPlatformMBeanServer();
        try {
            ObjectName name = new ObjectName("com.sun.management:type=" + type);
            return server.invoke(name, operation, new Object[] {argument}, new String[] {argument.getClass().getName()});
        } catch (JMException error) {
            return null;
        }
    }
}
