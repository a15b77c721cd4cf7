"""Rule sets for a user's application, which is judged by its `--guarantee`."""

from harness.core.app.queries import ROUNDING, ROUNDING_FIX
from verifiers.oracle.causes import Cause
from verifiers.oracle.circumstances import Condition
from verifiers.oracle.machine import busy_machine
from verifiers.oracle.rules import forbidden, permitted, rule_set, undecided

_SEMANTICS = "Kafka's documentation, Message Delivery Semantics"
_JOURNAL = "app.jsonl of the run"

_AT_MOST_ONCE = Condition("--guarantee at-most-once", lambda at: at.guarantee == "at-most-once")
_AT_LEAST_ONCE = Condition("--guarantee at-least-once", lambda at: at.guarantee == "at-least-once")

_MAY_BE_KAFKA = undecided(
    "Kafka may have lost the program's outputs, offsets or state, so this cannot be attributed to "
    "the program. Repeat the run without unclean elections and faults that destroy data.",
    source="as lost-write",
).only_after(Cause.KAFKA_LOSS)
_MAY_BE_STORE = undecided(
    "A killed service may have lost the program's data, so this cannot be attributed to the "
    "program. The case dependency-reset shows the same outage without that doubt.",
    source="service_kill in docs/reference/faults.md",
)
_BY_STAGE = permitted(
    "Neither the guarantee of the stage nor that of the pipeline forbids it.",
    "allowed",
    source="docs/guides/pipelines.md",
    by="the stage's guarantee",
)
_UNFINISHED = undecided(
    "The run ended while the program was still working, the cluster was unhealthy, or the output "
    "was not read to its end.",
    "unfinished",
    source=_JOURNAL,
)

APPLICATIONS = (
    rule_set(
        "app-missing",
        "An input is missing from a required output of the program, which has worked past it.",
        permitted(
            "The program wrote the output, and Kafka lost it.",
            "output-lost",
            source="as lost-write",
            by="Kafka's settings",
        ).only_after(Cause.KAFKA_LOSS),
        forbidden(
            "The program wrote the output, and a consumer read it. Kafka, not the program, has "
            "lost a committed record.",
            "output-lost",
            source="Kafka's documentation, Replication",
        ),
        permitted(
            "The dump had the output just before the store was killed, and lacked it afterwards.",
            "vanished",
            source="service_kill in docs/reference/faults.md",
            by="the store's settings",
        ).only_after(Cause.STORE_LOSS),
        permitted(
            "At-most-once processing may lose inputs.",
            source=_SEMANTICS,
            by="at-most-once",
            given=_AT_MOST_ONCE,
        ),
        _BY_STAGE,
        _UNFINISHED,
        undecided(
            "They are unconsumed in another topic. For a retry topic, raise --app-stuck-after "
            "above its delay. Add a dead-letter topic to --app-output.",
            "pending",
            source=_JOURNAL,
        ),
        _MAY_BE_KAFKA,
        _MAY_BE_STORE.only_after(Cause.SERVICE_KILL),
        forbidden(
            "The program had stored these inputs, and must keep them.",
            "vanished",
            source=_SEMANTICS,
        ),
        forbidden(
            "The program had these inputs, and must not commit or drop one before its output is "
            "durable. If it only delays them, raise --app-stuck-after.",
            source=_SEMANTICS,
        ),
        kinds=("pending", "unfinished", "output-lost", "vanished", "skipped", "dropped", "allowed"),
    ),
    rule_set(
        "app-stuck",
        "The program did not reach an input, or stopped working, after a fault was healed.",
        permitted(
            "The program worked again after the restart that its liveness probe would cause.",
            "probed",
            source="--app-liveness",
            by="--app-liveness",
        ),
        _UNFINISHED,
        undecided(
            "The run saw no output, but the logs show that its own observer may have stopped. "
            "Repeat the run.",
            "unconfirmed",
            source=_JOURNAL,
        ),
        _MAY_BE_KAFKA,
        _MAY_BE_STORE.only_after(Cause.SERVICE_RESTART),
        busy_machine("stalled", "hung"),
        forbidden(
            "The program made no progress for --app-stuck-after, although the cluster was healthy "
            "and new inputs arrived.",
            source=_JOURNAL,
        ),
        kinds=("unfinished", "stalled", "hung", "probed", "unconfirmed"),
    ),
    rule_set(
        "app-crash",
        "An instance of the program ended with a memory fault, a failed assertion or a runtime "
        "panic.",
        forbidden(
            "A program may exit after an error, but it must not crash.",
            source="docs/reference/checklist.md",
        ),
    ),
    rule_set(
        "app-duplicate",
        "An output of the program has an input more than once.",
        permitted(
            "At-least-once processing repeats what was not committed.",
            source=_SEMANTICS,
            by="at-least-once",
            given=_AT_LEAST_ONCE,
        ),
        _BY_STAGE,
        undecided(
            "Several stages got these inputs and write to one topic, and only some of them may "
            "repeat an input. Give them the same guarantee, or each a topic of its own.",
            "unattributed",
            source="docs/guides/pipelines.md",
        ),
        undecided(
            "The baseline does not show whether these outputs exclude each other. If one only "
            "gets copies, leave it out of --app-require.",
            "undivided",
            source=_JOURNAL,
        ),
        _MAY_BE_KAFKA,
        _MAY_BE_STORE.only_after(Cause.SERVICE_KILL),
        forbidden(
            "The guarantee allows one output per input, even after a crash or a retry.",
            source=_SEMANTICS,
        ),
        kinds=("", "divided", "undivided", "allowed", "unattributed"),
    ),
    rule_set(
        "app-result",
        "The program's result differs from the one that the user's query expects.",
        permitted(
            "At-least-once processing may write a right row again.",
            "repeated",
            source=_SEMANTICS,
            by="at-least-once",
            given=_AT_LEAST_ONCE,
        ),
        undecided(
            "The feed did not confirm some inputs of these rows, which may still have been stored.",
            "unconfirmed",
            source=_JOURNAL,
        ),
        undecided(
            f"No case is to blame for so small a difference. {ROUNDING_FIX}",
            ROUNDING,
            source="docs/reference/queries.md",
        ),
        undecided(
            "They did not last for --app-stuck-after. Repeat the run with these queries.",
            "unfinished",
            source=_JOURNAL,
        ),
        _MAY_BE_KAFKA,
        _MAY_BE_STORE.only_after(Cause.SERVICE_KILL),
        busy_machine("missing", "too-low"),
        forbidden(
            "The queries agreed without a fault, and must agree again once the program has "
            "caught up.",
            source="docs/guides/results.md",
        ),
        kinds=(
            *("unconfirmed", "repeated", "unfinished", "too-high", "too-low", "different"),
            *("missing", "unexpected", ROUNDING),
        ),
    ),
    rule_set(
        "app-disorder",
        "The program wrote the inputs of one key in another order.",
        undecided(
            "Kafka keeps no order between partitions. Give the outputs of one key the same key, or "
            "use --topic-partitions 1.",
            "spread",
            source="Kafka's documentation, Main Concepts",
        ),
        _MAY_BE_KAFKA,
        forbidden(
            "The order of each key is required.",
            source="--app-ordered",
        ),
        kinds=("overtaken", "spread"),
    ),
    rule_set(
        "app-phantom",
        "An output of the program has the id of an input that was never written.",
        forbidden("A program can only pass on the ids that it has received.", source="as phantom"),
        kinds=("failed", "unsent"),
    ),
)
