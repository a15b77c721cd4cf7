"""Java class files that are complete enough for the checks of a patch."""

import struct

NAME = "kafka/cluster/Partition"


def class_file(name=NAME, *, java=17, number=1):
    """Return the start of a class file whose constants are a long, the class and its name."""
    pool = struct.pack(">BqBHBH", 5, number, 7, 4, 1, len(name)) + name.encode()
    return struct.pack(">IHHH", 0xCAFEBABE, 0, 44 + java, 5) + pool + struct.pack(">HH", 1, 3)
