"""Which changes are applied to which runs: a fixed sample in the gate, and a wide one at night."""

from functools import partial
from random import Random

from tests.spark import worse_bases as bases
from tests.spark.worse_changes import EVIDENCE, LATER, RECORD, UNRELATED
from tests.stored_runs import DUAL_WRITE

GATE_STORIES = (
    "consume-skip with unclean election on, and only a clean election",
    "dirty-read if its last copy lost power long before",
    "two owners and a fenced static member, if another broker was paused",
    "an accepted record comes back 391 s after an election",
    "a follower lacks a last value, with unclean election on, and no election",
    "a record that is kept for an hour is deleted at once, and a clock was a minute ahead",
    "the high watermark may not pass an in-sync follower",
    "replicas with the same log must know the same producers",
    "a mirror: a hole",
)
GATE_INJECTIONS = (
    "lost-write",
    "torn-transaction",
    "read-beyond-hw",
    "corrupt-batch",
    "unexplained-answer",
    "timeline-witnessed (the end)",
)


def some(changes, random, *, records=1, evidence=1, faults=("every fault",)):
    """Draw this many removals of each kind. Add the faults whose names begin as given."""

    def drawn(kind, count):
        own = [change for change in changes if change.kind == kind]
        return random.sample(own, min(count, len(own)))

    added = [c for c in changes if c.kind in (LATER, UNRELATED) and c.name.startswith(faults)]
    return [*drawn(RECORD, records), *drawn(EVIDENCE, evidence), *added]


def named(*names):
    return lambda changes, _: [change for change in changes if change.name in names]


def gate_plan():
    stories = {base.name: base for base in bases.stories()}
    short = [*map(stories.__getitem__, GATE_STORIES), *map(bases.everything, GATE_INJECTIONS)]
    short += Random(0).sample(bases.losing_programs(), 2)
    select = partial(some, faults=("every fault after the run", "every fault elsewhere"))
    # A copy of a stored run costs as much as ten stories.
    early_loss = "invoices lacks a record sent at the start of the phase faults"
    return [
        *((base, select) for base in (*short, *bases.drawn(0), bases.without_clients())),
        (bases.stored("85ad0a0-invalid"), partial(some, evidence=0, faults=())),
        (stories["a mirror: a foreign record"], named("no mirror.jsonl")),
        (bases.stored(DUAL_WRITE), named(early_loss)),
        (bases.emptied_table(), named("every fault after the run")),
    ]


def wide_plan(seed, histories):
    random = Random(seed)
    short, stored = bases.injected_runs()
    drawn = [base for n in range(histories // 50) for base in bases.drawn(seed + n)]
    of_short = [*bases.stories(), *short]
    real = [bases.stored("85ad0a0-invalid"), bases.stored(DUAL_WRITE), bases.emptied_table()]
    # Each violation is joined with the windows of every fault, and these runs have thousands.
    of_stored = partial(some, faults=("one fault",))
    return [
        *((base, some) for base in random.sample(of_short, min(histories, len(of_short)))),
        *((base, some) for base in (*drawn, bases.without_clients())),
        *((base, of_stored) for base in random.sample(stored, min(histories // 100, len(stored)))),
        *(
            (base, partial(of_stored, records=histories // 40, evidence=histories // 40))
            for base in real
        ),
    ]
