"""Real run folders, as released versions wrote them. Every later version must open them.

Each archive is named after the commit that made the run and the verdict that it gave.
"""

import tarfile
from pathlib import Path

NAMES = ("e9631b5-valid", "85ad0a0-valid", "85ad0a0-invalid", "fc66309e-valid")
DUAL_WRITE = "30888646-dual-write"
"""A run with --app. Its program lost events, which that release did not notice."""
CHECKLIST = "2effbf0d-checklist"
"""Two cases of the billing example with auto-commit, of which one failed."""
INVARIANT = "2effbf0d-invariant"
"""A run with the seeded bug `commits-below-min-isr`, which broke two invariants."""
QUERIES = "203ad7bd-queries"
"""One case of a filter that commits early, whose sum was too low."""
OWN_CLOCK = "203ad7bd-clock"
"""Held requests on an engine whose clock is a day apart. They explain the reordered sends."""
DUPLICATE = "304179b9-duplicate"
"""A kill and a GC pause on an overloaded machine, under which librdkafka wrote duplicates."""
LOST_ORDERS = "304179b9-checklist"
"""One case of the billing example with auto-commit."""
PIPELINE = "a3dd7e7d-pipeline"
"""One case of the example pipeline, whose second stage commits automatically."""
MIRROR = "a3dd7e7d-mirror"
"""MirrorMaker 3.4.0 under a cut of its link. It translated offsets wrongly."""
NIGHT, SEARCH = "304179b9-night", "304179b9-search"
"""Stores whose campaigns have used their budgets, without the evidence of their runs."""
FINGERPRINTS = {
    "e9631b5-valid": set(),
    "85ad0a0-valid": set(),
    "85ad0a0-invalid": {
        "dirty-read-01b76280",
        "inconsistent-offsets-36784692",
        "lost-write-3d82120f",
        "nonmonotonic-send-51bfc191",
    },
    "fc66309e-valid": set(),
}


def unpack(name: str, into: Path) -> Path:
    """Extract a stored run into the store `into`, and return its run folder."""
    with tarfile.open(Path(__file__).with_name(f"{name}.tar.xz")) as archive:
        # Python before 3.11.4 has no extraction filters, and 3.12 warns if none is chosen.
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(into)  # noqa: S202 (the archive is part of the repository)
        return into / archive.getnames()[0].partition("/")[0]
