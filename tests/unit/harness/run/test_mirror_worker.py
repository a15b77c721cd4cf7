"""What a run reads from MirrorMaker's log and topic names, and how it starts its Java."""

import pytest

from harness.host.java import Java
from harness.provision import java_client, mirror_maker
from harness.run.mirror.follower import CHECKPOINTS, SYNCS, named_like
from harness.run.mirror.worker import task_failure

START = "[2026-01-01 10:00:00,000] INFO Kafka MirrorMaker initializing ... (MirrorMaker)\n"
THROWN = "[2026-01-01 10:00:09,000] ERROR Task threw an uncaught and unrecoverable exception"
KILLED = "Task is being killed and will not recover until manually restarted (WorkerTask)\n"
TRACE = (
    "org.apache.kafka.connect.errors.ConnectException: Unrecoverable\n\tat a.B.c(B.java)\n"
    "Caused by: org.apache.kafka.common.errors.TimeoutException: Expiring 2 record(s)\n"
)
LATER = "[2026-01-01 10:00:10,000] WARN Closing\njava.io.IOException: another one\n"


@pytest.mark.parametrize(
    "failure", [f"{THROWN}. {KILLED}{TRACE}", f"{THROWN}\n{TRACE}[2026] ERROR {KILLED}"]
)
def test_a_failed_task_has_its_root_cause_until_the_next_start(failure):
    assert task_failure(START + failure + LATER) == "TimeoutException: Expiring 2 record(s)"
    assert task_failure(START + failure + START) is None


def test_an_exception_during_a_shutdown_is_no_failure():
    assert task_failure(f"{START}{THROWN} during shutdown\n{TRACE}") is None


@pytest.mark.parametrize("mark", [".", "_", ""])
def test_the_internal_topics_are_found_with_any_separator(mark):
    topics = [f"a{mark}checkpoints{mark}internal", f"mm2-offset-syncs{mark}b{mark}internal"]

    assert [*named_like(CHECKPOINTS, topics), *named_like(SYNCS, topics)] == topics


def test_mirror_maker_and_the_java_client_run_on_the_java_of_the_verifier(tmp_path, monkeypatch):
    java = Java(tmp_path / "jdk" / "bin" / "java", 17)
    (tmp_path / "mirror" / f"4.4.0-{mirror_maker.recipe_hash('mirror')}").mkdir(parents=True)
    monkeypatch.setattr(java_client, "_is_built", lambda *_: True)
    for module in (mirror_maker, java_client):
        monkeypatch.setattr(module, "cache_folder", lambda: tmp_path)
        monkeypatch.setattr(module, "find_java", lambda: java)

    assert mirror_maker.mirror_command("4.4.0", say=print)[0] == str(java.program)
    assert java_client.java_command("4.4.0", say=print)[0] == str(java.program)
