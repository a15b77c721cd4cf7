/**
 * Runs a garbage collection under a stack that the collector takes a long time to scan.
 *
 * <p>This gives pauses of seconds without a large heap. For each interpreted frame, HotSpot analyses the
 * whole method to find the references, and caches the result for only a few call sites. The compiler
 * copies a {@code finally} block for each way into it, so {@link #descend} has hundreds of call sites, and
 * is too large for the JIT compilers.
 */
final class DeepStack {
    private DeepStack() {}

    /** Collect once, at a depth of this many frames. Each bit of the depth selects one copy of a block. */
    static void descend(int depth) {
        try { if ((depth & 1) == 0) return; } finally {
            try { if ((depth & 2) == 0) return; } finally {
                try { if ((depth & 4) == 0) return; } finally {
                    try { if ((depth & 8) == 0) return; } finally {
                        try { if ((depth & 16) == 0) return; } finally {
                            try { if ((depth & 32) == 0) return; } finally {
                                if (depth > 0) descend(depth - 1); else FullCollection.run();
                            }
                        }
                    }
                }
            }
        }
    }
}
