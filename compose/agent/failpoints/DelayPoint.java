package kafkachaos;

import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;

/** A place in the bytecode at which {@link Delays} can delay a thread. Points last as long as the JVM. */
public final class DelayPoint {
    private static final Map<String, Integer> NUMBERS = new HashMap<>();
    private static volatile DelayPoint[] all = new DelayPoint[1024];

    final String className;
    /** The class, without its package and without the names of inner classes. */
    final String owner;
    /** {@code Class.method:line:kind}. */
    final String name;
    // These are unsynchronised, because a lock would order the threads. A lost update only changes a delay.
    long passedNs = System.nanoTime() - Long.MAX_VALUE / 2;
    boolean isEnabled;

    private DelayPoint(String className, String place) {
        this.className = className;
        owner = className.substring(className.lastIndexOf('.') + 1).split("\\$")[0];
        name = owner + "." + place;
        // A class is often loaded for a rare event, which is over before the next turn.
        Delays delays = Delays.active;
        isEnabled = delays != null && delays.enables(this);
    }

    /** Called by the instrumented classes. */
    public static void pass(int number) {
        Delays delays = Delays.active;
        if (delays != null) {
            delays.pass(all[number]);
        }
    }

    /** Returns the same number for the same place, because a class can be transformed again. */
    static synchronized int numberOf(String className, String place) {
        Integer known = NUMBERS.get(className + "." + place);
        if (known != null) {
            return known;
        }
        int number = NUMBERS.size();
        DelayPoint[] points = number < all.length ? all : Arrays.copyOf(all, 2 * number);
        points[number] = new DelayPoint(className, place);
        all = points;
        NUMBERS.put(className + "." + place, number);
        return number;
    }

    static synchronized DelayPoint[] all() {
        return Arrays.copyOf(all, NUMBERS.size());
    }
}
