"""What is healed and removed by label, and what is left alone: on an engine in memory."""

import tempfile
from collections.abc import Callable
from typing import Any

import pytest

from harness.cluster.docker import cleanup, private_folder
from harness.core.errors import HealFailed
from harness.host.owner import owner as own_identity
from tests.unit.fake_engine import PROJECT, FakeEngine, FakeObject

GONE = "1@-"
"""An owner that is no process: none has begun at such a time."""
CUT = {"lease": "3", "action": "mend KC-3-0 of 700", "note": None}

Use = Callable[[FakeEngine], None]


@pytest.fixture
def use(monkeypatch: pytest.MonkeyPatch, tmp_path) -> Use:
    """Return a function that lets an engine be the one that is asked."""
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    def use_engine(engine: FakeEngine) -> None:
        monkeypatch.setattr(cleanup, "connect", lambda **_: engine)

    return use_engine


def made(
    name: str, *, run: str = "r1", project: str | None = "kc-1", owner: str = GONE, **more: Any
) -> FakeObject:
    labels = {"kafka-chaos": "1", "kafka-chaos.run": run, "kafka-chaos.owner": owner}
    if project is not None:
        labels[PROJECT] = project
    if name.endswith("agent"):
        labels["kafka-chaos.agent"] = "1"
    return FakeObject(name, labels, **more)


def test_active_faults_are_healed_and_reported_with_their_run(use: Use) -> None:
    agent = made("kc-1-agent", healed=[CUT])
    use(FakeEngine(made("kc-1-broker-1"), agent))
    said: list[str] = []

    healed = cleanup.heal(say=said.append)

    assert agent.asked == ["heal {}"]
    assert healed == said
    assert said == ["run r1, which has ended (kc-1): lease 3: mend KC-3-0 of 700"]


def test_healing_names_the_runs_in_progress(use: Use) -> None:
    alive = own_identity()
    agent = made("kc-1-agent", healed=[CUT], owner=alive)
    use(FakeEngine(made("kc-1-broker-1", owner=alive), agent))

    (sentence,) = cleanup.heal(say=lambda _: None)

    assert sentence.startswith("run r1, which is still running (kc-1): lease 3")


def test_one_agent_that_cannot_heal_is_an_error_and_the_others_heal(use: Use) -> None:
    broken = made("kc-1-agent", error="no JVM came up")
    sound = made("kc-2-agent", project="kc-2", run="r2", healed=[CUT])
    use(FakeEngine(made("kc-1-broker-1"), broken, made("kc-2-b", project="kc-2", run="r2"), sound))
    said: list[str] = []

    with pytest.raises(HealFailed, match=r"run r1, .*no JVM came up"):
        cleanup.heal(say=said.append)

    assert said == ["run r2, which has ended (kc-2): lease 3: mend KC-3-0 of 700"]


def test_an_agent_that_has_ended_is_started_to_heal(use: Use) -> None:
    agent = made("kc-1-agent", status="exited", healed=[CUT])
    use(FakeEngine(made("kc-1-broker-1"), agent))

    assert len(cleanup.heal(say=lambda _: None)) == 1
    assert agent.status == "running"


def test_an_agent_that_cannot_be_started_is_not_nothing_to_heal(use: Use) -> None:
    use(FakeEngine(made("kc-1-broker-1"), made("kc-1-agent", status="exited", is_stuck=True)))

    with pytest.raises(HealFailed, match=r"run r1, .*cannot be started"):
        cleanup.heal(say=lambda _: None)


def test_a_cluster_whose_agent_is_gone_cannot_be_healed(use: Use) -> None:
    use(FakeEngine(made("kc-1-broker-1")))

    with pytest.raises(HealFailed, match="its fault agent is gone"):
        cleanup.heal(say=lambda _: None)


def test_a_run_that_starts_its_cluster_has_no_agent_yet(use: Use) -> None:
    use(FakeEngine(made("kc-1-broker-1", owner=own_identity())))

    assert cleanup.heal(say=lambda _: None) == []


def test_nothing_is_broken_where_no_node_runs_and_scratch_containers_have_no_agent(
    use: Use,
) -> None:
    stopped = made("kc-1-agent", status="exited")
    scratch = made("kc-doctor-victim", project=None)
    use(FakeEngine(made("kc-1-broker-1", status="exited"), stopped, scratch))

    assert cleanup.heal(say=lambda _: None) == []
    assert stopped.status == "exited"


def test_clean_removes_dead_runs_and_does_not_heal_live_ones(use: Use) -> None:
    alive = own_identity()
    dead = [made("kc-1-broker-1", status="exited"), made("kc-1-agent")]
    living = [made("kc-2-b", run="r2", owner=alive), made("kc-2-agent", run="r2", owner=alive)]
    networks = (made("kc-1_cluster"), made("kc-2_cluster", run="r2", owner=alive))
    volumes = (made("kc-1_data"), made("kc-2_data", run="r2", owner=alive))
    use(FakeEngine(*dead, *living, networks=networks, volumes=volumes))
    said: list[str] = []

    removed = cleanup.clean(everything=False, say=said.append)

    assert removed == cleanup.Removed(containers=2, networks=1, volumes=1)
    assert [entry.name for entry in (*dead, *networks, *volumes) if entry.gone] == [
        "kc-1-broker-1",
        "kc-1-agent",
        "kc-1_cluster",
        "kc-1_data",
    ]
    assert [entry.gone or entry.asked for entry in living] == [[], []]
    assert said[-1] == "skipped: run r2 is still running (--all removes it too)"


def test_objects_removed_concurrently_are_skipped(use: Use) -> None:
    use(FakeEngine(made("kc-1-broker-1", goes_meanwhile=True), made("kc-2-agent", project="kc-2")))

    assert cleanup.heal(say=lambda _: None) == []
    assert cleanup.clean(say=lambda _: None).containers == 1


def test_clean_all_includes_runs_in_progress(use: Use) -> None:
    living = made("kc-1-broker-1", owner=own_identity())
    use(FakeEngine(living))

    assert cleanup.clean(everything=True, say=lambda _: None).containers == 1
    assert living.gone


def test_clean_can_be_confined_to_what_one_process_has_made(use: Use) -> None:
    mine, other = made("kc-1-broker-1", owner="7@-"), made("kc-2-broker-1", owner="8@-")
    use(FakeEngine(mine, other))

    assert cleanup.clean(owner="7@-", say=lambda _: None).containers == 1
    assert (mine.gone, other.gone) == (True, False)


def test_a_failed_removal_is_an_error_and_the_rest_is_removed(use: Use) -> None:
    stuck, free = made("kc-1-broker-1", is_stuck=True), made("kc-1-broker-2")
    use(FakeEngine(stuck, free))

    with pytest.raises(HealFailed, match="container kc-1-broker-1: it is in use"):
        cleanup.clean(everything=False, say=lambda _: None)

    assert free.gone


FOREIGN = "7@7@elsewhere"


@pytest.mark.parametrize("everything", [False, True])
@pytest.mark.parametrize(
    ("agent", "age_min", "is_removed"),
    [
        ({"is_connected": True}, 600, False),
        ({}, 29, False),
        (None, 29, False),
        ({}, 31, True),
        (None, 31, True),
        ({"status": "exited"}, 1, True),
    ],
    ids=["long", "starting", "pulling", "killed", "killed-early", "engine-restarted"],
)
def test_another_jobs_run_is_removed_only_when_it_has_ended(
    use, agent, age_min, is_removed, everything
):
    volume = made("kc-1_data", owner=FOREIGN, age_min=age_min)
    agents = [] if agent is None else [made("kc-1-agent", owner=FOREIGN, age_min=age_min, **agent)]
    use(FakeEngine(*agents, volumes=(volume,)))
    said = []

    cleanup.clean(everything=everything, say=said.append)

    assert {each.gone for each in (volume, *agents)} == {is_removed}
    assert ("run r1 belongs to another machine or job" in said[0]) != is_removed


def test_heal_leaves_the_faults_of_another_jobs_live_run(use):
    agent = made("kc-1-agent", owner=FOREIGN, is_connected=True, healed=[CUT])
    use(FakeEngine(made("kc-1-broker-1", owner=FOREIGN), agent))

    assert (cleanup.heal(say=lambda _: None), agent.asked) == ([], [])


def test_a_resumed_campaign_removes_what_its_earlier_job_left(use):
    use(FakeEngine(made("kc-1-agent", owner=FOREIGN)))

    assert cleanup.clean(owner=FOREIGN, say=lambda _: None).containers == 1


def with_compose_file(folder):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "compose.yaml").write_text("password: secret")
    return folder


def test_the_compose_file_of_a_killed_run_is_removed_and_nothing_else(use, tmp_path):
    use(FakeEngine())
    killed = with_compose_file(private_folder.create_folder("1@1234567890"))
    users = with_compose_file(tmp_path / "project")
    kept = [
        users,
        with_compose_file(private_folder.create_folder(FOREIGN)),
        with_compose_file(private_folder.create_folder(own_identity())),
        with_compose_file(tmp_path / "kafka-chaos-compose-notes"),
        with_compose_file(private_folder.create_folder("2@1234567890")),
    ]
    (kept[-1] / "notes.txt").touch()
    (tmp_path / "kafka-chaos-compose-3@1234567890-link").symlink_to(users)
    said = []

    cleanup.clean(owner="7@7", say=said.append)
    assert killed.exists()
    cleanup.clean(say=said.append)

    assert said == [f"removed folder {killed}"]
    assert not killed.exists()
    assert all((folder / "compose.yaml").exists() for folder in kept)


def test_a_compose_file_in_another_temporary_directory_is_found_by_its_containers(use, tmp_path):
    names = ("kafka-chaos-compose-abcd1234", "kafka-chaos-compose-active", "run-folder")
    folders = [with_compose_file(tmp_path / "elsewhere" / name) for name in names]
    containers = [made("a"), made("b", owner=own_identity()), made("c")]
    for container, folder in zip(containers, folders, strict=True):
        container.labels["com.docker.compose.project.working_dir"] = str(folder)
    use(FakeEngine(*containers))

    cleanup.clean(say=lambda _: None)

    assert [folder.exists() for folder in folders] == [False, True, True]


@pytest.mark.parametrize(
    "owner", ["7@7", f"7@7@{own_identity().rpartition('@')[2]}"], ids=["no-place", "hidden"]
)
def test_a_run_that_is_connected_to_its_agent_is_removed_only_with_all(use, owner):
    agent = made("kc-1-agent", owner=owner, is_connected=True)
    volume = made("kc-1_data", owner=owner)
    use(FakeEngine(agent, volumes=(volume,)))
    folder, said = with_compose_file(private_folder.create_folder(owner)), []

    cleanup.clean(say=said.append)
    cleanup.clean(owner=owner, say=said.append)

    assert (agent.gone, volume.gone, folder.exists()) == (False, False, True)
    assert said == ["skipped: run r1 is still running (--all removes it too)"] * 2
    cleanup.clean(everything=True, say=said.append)
    assert (agent.gone, volume.gone, folder.exists()) == (True, True, False)
