import java.io.File;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtBehavior;
import javassist.CtClass;
import javassist.CtField;
import javassist.CtNewMethod;
import javassist.NotFoundException;
import javassist.expr.ExprEditor;
import javassist.expr.FieldAccess;
import javassist.expr.MethodCall;

/**
 * Applies edits to Kafka's classes with Javassist, and has the JVM verify the result. Run by build.py.
 *
 * <p>Arguments: the folder of Kafka's jars, and a work folder. The work folder's file `edits` has six
 * NUL-terminated fields per edit, and the changed classes are written to its folder `classes`. Exits
 * with 2 if an edit does not apply.
 */
public final class ApplyEdits {
    private record Edit(String owner, String method, String kind, String subject, String code, int matches) {}

    private static final class Rejected extends Exception {
        Rejected(String message) {
            super(message);
        }
    }

    public static void main(String[] arguments) throws Exception {
        File[] jars = new File(arguments[0]).listFiles((folder, name) -> name.endsWith(".jar"));
        Path work = Path.of(arguments[1]);
        try {
            Path classes = work.resolve("classes");
            verify(write(read(work.resolve("edits")), jars, classes), classes, jars);
        } catch (Rejected error) {
            System.err.println(error.getMessage());
            System.exit(2);
        }
    }

    private static List<Edit> read(Path file) throws Exception {
        String[] fields = Files.readString(file).split("\0", -1);
        List<Edit> edits = new ArrayList<>();
        for (int at = 0; at + 6 < fields.length; at += 6) {
            edits.add(new Edit(fields[at], fields[at + 1], fields[at + 2], fields[at + 3], fields[at + 4],
                    Integer.parseInt(fields[at + 5])));
        }
        return edits;
    }

    /** Returns the names of the classes that it wrote. */
    private static List<String> write(List<Edit> edits, File[] jars, Path classes) throws Exception {
        // Javassist also changes an outer class, if the code of an inner one uses its private members.
        Set<CtClass> loaded = new LinkedHashSet<>();
        ClassPool pool = new ClassPool(true) {
            @Override
            protected void cacheCtClass(String name, CtClass type, boolean dynamic) {
                super.cacheCtClass(name, type, dynamic);
                loaded.add(type);
            }
        };
        for (File jar : jars) {
            pool.appendClassPath(jar.getPath());
        }
        for (Edit edit : edits) {
            String place = edit.owner + (edit.method.isEmpty() ? "" : "." + edit.method);
            try {
                int matches = apply(edit, pool.get(edit.owner));
                if (matches != edit.matches) {
                    throw new Rejected(place + ": the edit matches " + matches + " places, not " + edit.matches + ".");
                }
            } catch (NotFoundException error) {
                throw new Rejected(place + ": there is no class " + error.getMessage() + ".");
            } catch (CannotCompileException error) {
                throw new Rejected(place + ": the code does not compile: " + error.getMessage());
            }
        }
        List<String> names = new ArrayList<>();
        for (CtClass type : List.copyOf(loaded)) {
            if (type.isModified()) {
                type.writeFile(classes.toString());
                names.add(type.getName());
            }
        }
        return names;
    }

    /** Returns the number of places that it changed. */
    private static int apply(Edit edit, CtClass type) throws CannotCompileException {
        if (edit.kind.equals("add_field")) {
            type.addField(CtField.make(edit.code, type));
            return 1;
        }
        if (edit.kind.equals("add_method")) {
            type.addMethod(CtNewMethod.make(edit.code, type));
            return 1;
        }
        int matches = 0;
        for (CtBehavior method : type.getDeclaredBehaviors()) {
            if (isNamed(method, edit.method)) {
                matches += apply(edit, method);
            }
        }
        return matches;
    }

    private static boolean isNamed(CtBehavior method, String pattern) {
        String name = method.getMethodInfo2().getName();
        return pattern.endsWith("*")
                ? (name + method.getSignature()).startsWith(pattern.substring(0, pattern.length() - 1))
                : name.equals(pattern);
    }

    private static int apply(Edit edit, CtBehavior method) throws CannotCompileException {
        String block = "{" + edit.code + "\n}";
        switch (edit.kind) {
            case "before" -> method.insertBefore(block);
            case "after" -> method.insertAfter(block);
            // There is no kind for setBody: it compacts the constant pool, which corrupts a record class.
            default -> {
                return replaceExpressions(edit, method, block);
            }
        }
        return 1;
    }

    private static int replaceExpressions(Edit edit, CtBehavior method, String block) throws CannotCompileException {
        int[] matches = {0};
        method.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                String name = "." + call.getClassName() + "." + call.getMethodName();
                if (edit.kind.equals("call") && name.endsWith("." + edit.subject)) {
                    call.replace(block);
                    matches[0]++;
                }
            }

            @Override
            public void edit(FieldAccess access) throws CannotCompileException {
                if (edit.kind.equals("read") && access.isReader() && access.getFieldName().equals(edit.subject)) {
                    access.replace(block);
                    matches[0]++;
                }
            }
        });
        return matches[0];
    }

    private static void verify(List<String> names, Path classes, File[] jars) throws Exception {
        List<URL> path = new ArrayList<>(List.of(classes.toUri().toURL()));
        for (File jar : jars) {
            path.add(jar.toURI().toURL());
        }
        try (URLClassLoader loader = new URLClassLoader(path.toArray(URL[]::new), ClassLoader.getPlatformClassLoader())) {
            for (String name : names) {
                try {
                    // Reflection links the class, which verifies it, and runs none of its code.
                    Class.forName(name, false, loader).getDeclaredMethods();
                } catch (LinkageError error) {
                    throw new Rejected(name + " does not pass JVM verification: " + error);
                }
            }
        }
    }
}
