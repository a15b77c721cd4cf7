"""The agent's tests must not write to this machine's /run."""

import pytest

from fault_agent import leases


@pytest.fixture(autouse=True)
def own_lease_folder(tmp_path_factory, monkeypatch):
    monkeypatch.setattr(leases, "FOLDER", tmp_path_factory.mktemp("leases"))
