"""The shards of a search on real clusters, one after the other, and their merged store."""

import json

import pytest

from tests.suites.searches import command

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def test_two_shards_inject_faults_with_different_seeds_and_share_an_index(tmp_path):
    runs = []
    for shard in (1, 2):
        flags = f"--seed 1 --budget 3m --jobs 1 --shard {shard}/2 --store shard-{shard}"
        search = command(tmp_path, f"search --json {flags}")
        # A search may find a defect of Kafka, so every verdict is possible.
        assert search.returncode in (0, 1, 3), search.stderr
        runs.append(json.loads(search.stdout)["runs"][0])

    index = command(tmp_path, "index --store merged shard-1 shard-2")

    assert index.returncode == 0, index.stderr
    assert runs[0]["seed"] != runs[1]["seed"]
    page = (tmp_path / "merged" / "index.html").read_text()
    for shard, run in enumerate(runs, start=1):
        assert run["proven"] > 0
        assert (tmp_path / "merged" / run["run"] / "report.html").is_file()
        assert f"shard-{shard}-of-2" in page
