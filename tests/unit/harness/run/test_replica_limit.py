"""The limit on the copied replicas, and the warning before a run that will exceed it."""

from types import SimpleNamespace

import pytest

from harness.core.errors import ClusterBroken
from harness.core.support.progress import Progress
from harness.run.runner import Runner
from harness.run.scenario_run import ScenarioRun
from tests.scenarios import scenario_of


@pytest.mark.parametrize(
    ("flags", "limit_mib", "warns"),
    [
        ({"duration": "2h"}, None, True),
        ({"duration": "1h"}, None, False),
        ({"duration": "2h"}, 5000, False),
        ({"duration": "2h", "workload": "retention"}, None, False),
    ],
)
def test_a_run_warns_before_it_starts_a_cluster(tmp_path, monkeypatch, flags, limit_mib, warns):
    def no_cluster(*_):
        raise ClusterBroken("not started")

    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=12 * 1024**3))
    monkeypatch.setattr("harness.run.runner.reject_unknown_versions", lambda *_, **__: None)
    monkeypatch.setattr(Runner, "_execute", no_cluster)
    run, lines = ScenarioRun(scenario_of({"rate": "2000", "record_size": 100, **flags})), []
    progress = Progress(say=lines.append)

    with pytest.raises(ClusterBroken):
        Runner(run, 1, tmp_path, replica_limit_mib=limit_mib, progress=progress).execute()

    assert len(lines) == warns
    assert all("about 4,614 MiB. Above 4,096 MiB" in line for line in lines)
