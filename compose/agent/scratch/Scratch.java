/** An idle JVM, on which {@code kafka-chaos doctor} tries the mechanisms that need one. */
public final class Scratch {
    private static final long TICK_MILLIS = 50;

    private Scratch() {}

    public static void main(String[] arguments) throws InterruptedException {
        while (true) {
            tick();
        }
    }

    /** The site of the failpoint that the check arms. */
    static void tick() throws InterruptedException {
        Thread.sleep(TICK_MILLIS);
    }
}
