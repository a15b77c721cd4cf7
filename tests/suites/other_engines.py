"""A run, and its check, for engines that do not share the harness's clock or loopback."""

import shlex

OWN_LOOPBACK = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
HELD_REQUESTS = shlex.split(
    "--brokers 3 --idempotence off --retries 0 --max-in-flight 1 --hold 2s-4s "
    "--faults request_hold(api=Produce) --duration 20s --rate 200 --seed 1"
)
ALWAYS_CHECKED = (
    "unsafe-high-watermark",
    "incomplete-replica",
    "unsafe-quorum",
    "derived-state-divergence",
)


def assert_invariants_checked(report):
    """The others need an election, a truncation or a compaction."""
    figures = report.adequacy["invariants-checked"]["figures"]
    assert all(figures[name] for name in ALWAYS_CHECKED), figures
    assert not {"sampler", "clock"} & set(" ".join(figures["not_checked"].values()).split())
