"""What the unit tests share."""

import gc
import itertools
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from harness.cluster import outside_cluster
from kafka_chaos.cli import main as cli

Invoke = Callable[..., tuple[int, str, str]]

_folder_numbers = itertools.count()


@pytest.fixture
def tmp_path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Pytest's own fixture lists the thousands of earlier folders to number a new one."""
    return tmp_path_factory.mktemp(f"test-{next(_folder_numbers)}", numbered=False)


@pytest.fixture(scope="module", autouse=True)
def _short_garbage_collections() -> None:
    """Keep what earlier files have imported and cached out of this file's collections."""
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="module", autouse=True)
def _no_brokers_counted() -> Iterator[None]:
    """Configuring `--bootstrap` with `--app` would connect to the hosts in tests and examples."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(outside_cluster, "count_brokers", lambda _: None)
        yield


@pytest.fixture
def invoke_raw(
    monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str], tmp_path: Path
) -> Invoke:
    """Run the command line in an empty folder and return exit code, stdout and stderr."""
    monkeypatch.chdir(tmp_path)

    def run(*words: str) -> tuple[int, str, str]:
        monkeypatch.setattr(sys, "argv", ["kafka-chaos", *words])
        with pytest.raises(SystemExit) as exit_:
            cli.main()
        out, err = capfd.readouterr()
        return int(exit_.value.code or 0), out, err

    return run


@pytest.fixture
def invoke(invoke_raw: Invoke) -> Invoke:
    """Run the command line likewise; stderr comes in one line, however it was wrapped."""

    def run(*words: str) -> tuple[int, str, str]:
        code, out, err = invoke_raw(*words)
        return code, out, " ".join(err.split())

    return run


@pytest.fixture
def no_engine(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let there be no container engine."""
    monkeypatch.setenv("DOCKER_HOST", "tcp://127.0.0.1:1")
