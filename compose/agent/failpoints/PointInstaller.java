package kafkachaos;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.security.ProtectionDomain;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;

/** Gives delay points to loaded and future classes. They stay, so a later fault redefines no class again. */
final class PointInstaller implements ClassFileTransformer {
    /** Each redefinition pauses the JVM, and a larger one pauses it for longer. */
    private static final int BATCH = 20;
    private static PointInstaller installer;

    private final Instrumentation instrumentation;
    private final Set<String> transformed = ConcurrentHashMap.newKeySet();
    private volatile Pattern classes;

    private PointInstaller(Instrumentation instrumentation, Pattern classes) {
        this.instrumentation = instrumentation;
        this.classes = classes;
    }

    /** {@code classes} is searched for in a dot and the class name. {@code isWanted} is called after each batch. */
    static synchronized void install(Instrumentation instrumentation, Pattern classes, Callable<Boolean> isWanted)
            throws Exception {
        if (installer == null) {
            // Loads the classes that a transformation needs, which is not safe while a class is being loaded.
            PointFinder.instrument(bytesOf(Site.class));
            installer = new PointInstaller(instrumentation, classes);
            instrumentation.addTransformer(installer, true);
        }
        installer.classes = classes;
        installer.transformLoaded(isWanted);
    }

    private void transformLoaded(Callable<Boolean> isWanted) throws Exception {
        List<Class<?>> batch = new ArrayList<>();
        for (Class<?> loaded : instrumentation.getAllLoadedClasses()) {
            if (!instrumentation.isModifiableClass(loaded) || transformed.contains(loaded.getName())
                    || !matches(loaded.getClassLoader(), loaded.getName())) {
                continue;
            }
            byte[] bytes = bytesOf(loaded);
            if (bytes != null && PointFinder.instrument(bytes) != null) {
                batch.add(loaded);
            }
            if (batch.size() == BATCH) {
                instrumentation.retransformClasses(batch.toArray(new Class<?>[0]));
                batch.clear();
                if (!isWanted.call()) {
                    return;
                }
            }
        }
        instrumentation.retransformClasses(batch.toArray(new Class<?>[0]));
    }

    private boolean matches(ClassLoader loader, String name) {
        return loader == ClassLoader.getSystemClassLoader()
                && (name.startsWith("kafka.") || name.startsWith("org.apache.kafka."))
                && (transformed.contains(name) || classes.matcher("." + name).find());
    }

    @Override
    public byte[] transform(ClassLoader loader, String path, Class<?> redefined, ProtectionDomain domain, byte[] bytes) {
        String name = String.valueOf(path).replace('/', '.');
        if (!matches(loader, name)) {
            return null;
        }
        transformed.add(name);
        return PointFinder.instrument(bytes);
    }

    /** Returns null for a class that was generated at run time. */
    private static byte[] bytesOf(Class<?> loaded) throws IOException {
        try (InputStream file = ClassLoader.getSystemResourceAsStream(loaded.getName().replace('.', '/') + ".class")) {
            if (file == null) {
                return null;
            }
            ByteArrayOutputStream bytes = new ByteArrayOutputStream();
            byte[] buffer = new byte[8192];
            for (int count = file.read(buffer); count >= 0; count = file.read(buffer)) {
                bytes.write(buffer, 0, count);
            }
            return bytes.toByteArray();
        }
    }
}
