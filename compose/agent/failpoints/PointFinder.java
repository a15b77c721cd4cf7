package kafkachaos;

import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import org.jboss.byteman.objectweb.asm.ClassReader;
import org.jboss.byteman.objectweb.asm.ClassVisitor;
import org.jboss.byteman.objectweb.asm.ClassWriter;
import org.jboss.byteman.objectweb.asm.FieldVisitor;
import org.jboss.byteman.objectweb.asm.Label;
import org.jboss.byteman.objectweb.asm.MethodVisitor;
import org.jboss.byteman.objectweb.asm.Opcodes;

/**
 * Inserts a call of {@link DelayPoint#pass} wherever a class synchronises with other threads or uses a file.
 * Calls are recognised by the JDK's names and Kafka's naming habits. A wrong match is harmless, because the
 * scheduler may delay a thread anywhere.
 */
final class PointFinder extends ClassVisitor {
    /** By a pattern for the start of a method's name, and one for the end of its class; the first match applies. */
    private static final Call[] CALLS = {
        new Call("lock|tryLock", "/locks/.*", "lock", null),
        new Call("unlock", "/locks/.*", null, "unlocked"),
        new Call("in\\w*Lock", "", "lock", "unlocked"),
        new Call("set|compareAnd|getAnd|\\w+AndGet", "/atomic/.*", "write", null),
        new Call("put|remove|replace|compute|clear", "/Concurrent\\w*Map", "write", null),
        new Call(
                "add|put|offer|append|prepend|enqueue|submit|execute|schedule|complete|tryComplete|checkAndComplete"
                + "|countDown|signal|send|wakeup|start",
                "(Queue|BlockingDeque|Executor|ExecutorService|Scheduler|Timer|Future|Purgatory|Latch|Condition|Runtime"
                + "|Processor|Accumulator|RequestChannel|Thread)", "handoff", "handed"),
        new Call("notify$|notifyAll$|forceComplete", "", "handoff", "handed"),
        new Call("run$|call$|onComplete$", "(Runnable|Callable|Event|Task|Operation)", "task", null),
        new Call("delete|renameTo|exists|mkdir|list|createNew|length", "java/io/File", "file", null),
        new Call("atomicMove|flush|delete", "Utils", "file", null),
        new Call("", "java/.*/(Files|FileChannel|FileDescriptor|FileOutputStream|RandomAccessFile)", "file", null),
        new Call("force", "MappedByteBuffer", "file", null),
    };
    /** Scala writes a field through its setter, whose callers need points of their own. */
    private static final Call SETTER = new Call("", "", "write", null);
    private static final Call OTHER = new Call("", "", null, null);
    /** Most calls recur, and a starting broker waits for the matching. */
    private static final Map<String, Call> MATCHED = new ConcurrentHashMap<>();

    private final Set<String> volatiles = new HashSet<>();
    private String className;
    private boolean hasPoints;

    private PointFinder(ClassVisitor writer) {
        super(Opcodes.ASM9, writer);
    }

    /** Returns the class file with its points, or null if it has none. */
    static byte[] instrument(byte[] bytes) {
        ClassReader reader = new ClassReader(bytes);
        ClassWriter writer = new ClassWriter(reader, 0);
        PointFinder finder = new PointFinder(writer);
        reader.accept(finder, 0);
        return finder.hasPoints ? writer.toByteArray() : null;
    }

    @Override
    public void visit(int version, int access, String name, String signature, String parent, String[] interfaces) {
        className = name;
        super.visit(version, access, name, signature, parent, interfaces);
    }

    @Override
    public FieldVisitor visitField(int access, String name, String descriptor, String signature, Object value) {
        if ((access & Opcodes.ACC_VOLATILE) != 0) {
            volatiles.add(name);
        }
        return super.visitField(access, name, descriptor, signature, value);
    }

    @Override
    public MethodVisitor visitMethod(int access, String name, String descriptor, String signature, String[] thrown) {
        MethodVisitor writer = super.visitMethod(access, name, descriptor, signature, thrown);
        // No other thread has the object or the class yet.
        return name.startsWith("<") ? writer : new Method(writer, name, (access & Opcodes.ACC_SYNCHRONIZED) != 0);
    }

    private Call callOf(String owner, String name) {
        if (owner.equals(className) && name.endsWith("_$eq") && volatiles.contains(name.replace("_$eq", ""))) {
            return SETTER;
        }
        Call matched = MATCHED.get(owner + "." + name);
        if (matched == null) {
            matched = OTHER;
            for (Call call : CALLS) {
                if (call.method.matcher(name).lookingAt() && call.owner.matcher(owner).find()) {
                    matched = call;
                    break;
                }
            }
            MATCHED.put(owner + "." + name, matched);
        }
        return matched;
    }

    /** The kinds of the points before and after the calls of some methods; null for none. */
    private static final class Call {
        final Pattern method;
        final Pattern owner;
        final String before;
        final String after;

        Call(String method, String owner, String before, String after) {
            this.method = Pattern.compile(method);
            this.owner = Pattern.compile(owner + "$");
            this.before = before;
            this.after = after;
        }
    }

    private final class Method extends MethodVisitor {
        private final String method;
        private int line;
        /** The kind of a point that has to be inserted before the next load, jump or simple instruction. */
        private String pending;

        Method(MethodVisitor writer, String method, boolean isSynchronized) {
            super(Opcodes.ASM9, writer);
            this.method = method;
            pending = isSynchronized ? "locked" : null;
        }

        private void point(String kind) {
            if (kind == null) {
                return;
            }
            hasPoints = true;
            super.visitLdcInsn(DelayPoint.numberOf(className.replace('/', '.'), method + ":" + line + ":" + kind));
            super.visitMethodInsn(Opcodes.INVOKESTATIC, "kafkachaos/DelayPoint", "pass", "(I)V", false);
        }

        private void insertPending() {
            point(pending);
            pending = null;
        }

        @Override
        public void visitLineNumber(int number, Label start) {
            line = number;
            super.visitLineNumber(number, start);
        }

        @Override
        public void visitInsn(int opcode) {
            insertPending();
            point(opcode == Opcodes.MONITORENTER ? "lock" : null);
            super.visitInsn(opcode);
            // A call right here would be covered by the handler that releases the monitor, and HotSpot does not
            // compile a method that could release it twice.
            pending = opcode == Opcodes.MONITOREXIT ? "unlocked" : null;
        }

        @Override
        public void visitVarInsn(int opcode, int variable) {
            insertPending();
            super.visitVarInsn(opcode, variable);
        }

        @Override
        public void visitJumpInsn(int opcode, Label target) {
            insertPending();
            super.visitJumpInsn(opcode, target);
        }

        @Override
        public void visitFieldInsn(int opcode, String owner, String name, String descriptor) {
            boolean isOwnWrite = (opcode == Opcodes.PUTFIELD || opcode == Opcodes.PUTSTATIC) && owner.equals(className);
            point(isOwnWrite && volatiles.contains(name) ? "write" : null);
            super.visitFieldInsn(opcode, owner, name, descriptor);
        }

        @Override
        public void visitMethodInsn(int opcode, String owner, String name, String descriptor, boolean isInterface) {
            Call call = callOf(owner, name);
            point(call.before);
            super.visitMethodInsn(opcode, owner, name, descriptor, isInterface);
            point(call.after);
        }

        @Override
        public void visitMaxs(int stack, int locals) {
            super.visitMaxs(stack + 1, locals);
        }
    }
}
