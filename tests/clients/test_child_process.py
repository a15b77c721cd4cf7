"""How the harness starts, asks and ends its own programs."""

import threading
from contextlib import closing

import psutil
import pytest

from harness.core.wait import wait_until
from harness.processes.child import ChildFailed, ChildProcess, ChildTimeout


def shell(script, **options):
    return closing(ChildProcess(["sh", "-c", script], **options))


def ask(child, request=None, **options):
    return child.ask(request, **{"timeout_s": 60, "what": "the child", **options})


def test_each_request_gets_its_response():
    requests = [{"a": "line\nbreak"}, None, "x" * 100_000]

    with shell("""while read -r line; do printf '%s\\n' "$line"; done""") as child:
        assert [ask(child, each) for each in requests] == requests


@pytest.mark.parametrize(
    ("script", "reason"),
    [
        ("echo first >&2; echo no such file >&2", "no such file"),
        ("echo 'librdkafka: assert'; cat", "librdkafka: assert"),
        ("""printf '{"asked_ns": 3, '""", "asked_ns"),
        ("true", "it has exited"),
    ],
)
def test_a_failure_gives_the_childs_reason(script, reason):
    with shell(script) as child, pytest.raises(ChildFailed, match=reason):
        ask(child)


def test_a_child_that_stalls_within_a_line_is_killed_at_the_timeout():
    with shell("printf 1; sleep 600") as child:
        with pytest.raises(ChildTimeout, match="it does not respond"):
            ask(child, timeout_s=0.2)

        assert not child.is_running


def test_a_stop_ends_the_wait():
    (stop := threading.Event()).set()

    with shell("sleep 600") as child, pytest.raises(ChildTimeout):
        ask(child, timeout_s=600, stop=stop)


def test_a_child_with_an_output_responds_on_stderr(tmp_path):
    with (
        (tmp_path / "log").open("wb") as log,
        shell("echo record; cat >&2", output=log) as child,
    ):
        assert ask(child, [1]) == [1]

    assert (tmp_path / "log").read_text() == "record\n"


def test_a_child_may_clean_up_after_its_input_ends(tmp_path):
    ChildProcess(["sh", "-c", "cat; touch done"], cwd=tmp_path).close(grace_s=60)

    assert (tmp_path / "done").exists()


def test_closing_also_kills_what_the_child_has_started():
    with shell("sleep 600 & echo $!; wait") as child:
        grandchild = psutil.Process(ask(child))

    def has_ended():
        try:
            return grandchild.status() == psutil.STATUS_ZOMBIE
        except psutil.NoSuchProcess:
            return True

    assert wait_until(has_ended, timeout_s=60, what="the grandchild to end")
