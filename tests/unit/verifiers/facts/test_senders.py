"""Which process a hit on a static member belongs to."""

import json
from types import SimpleNamespace

import pytest

from harness.journals.faults import read_faults
from harness.journals.run_dir import RunDir
from verifiers.facts.timeline.late_requests import sender_of
from verifiers.run_folder import senders


@pytest.mark.parametrize(
    ("client_id", "hit_ns", "process"),
    [
        ("member-200", 5, 200),
        ("member-200", 15, 204),
        ("member-201", 15, 201),
        ("producer-0", 15, 0),
    ],
)
def test_a_hit_belongs_to_the_process_that_had_the_instance_id_then(
    tmp_path, monkeypatch, client_id, hit_ns, process
):
    folder = RunDir.create(tmp_path, scenario="short", seed=1)
    for number, first in {200: 200, 201: 201, 204: 200}.items():
        settings = {"config": {"group.instance.id": f"member-{first}"}}
        (folder.path / "clients" / f"process-{number}.json").write_text(json.dumps(settings))
    ended = [SimpleNamespace(process=200, ended_ns=10)]
    monkeypatch.setattr(senders, "read_clients", lambda _: ended)
    hit = {"node": 1, "at_ns": hit_ns, "hit_ns": hit_ns, "what": "", "client_id": client_id}
    lines = [
        {"id": "1", "event": "decided", "time_ns": 1, "fault": "connection_reset", "victims": [1]},
        {"id": "1", "event": "healed", "time_ns": 20, "evidence": {"details": {"hits": [hit]}}},
    ]
    (folder.path / "faults.jsonl").write_text("".join(json.dumps(each) + "\n" for each in lines))

    (fault,) = senders.with_senders(read_faults(folder.path), folder)

    assert [sender_of(each) for each in fault.hits] == [process]
