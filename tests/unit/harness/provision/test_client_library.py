"""Another client library: how it is named, how it comes here, and that it is the one that runs."""

import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any, cast

import pytest

from harness.cluster.docker.docker_cluster import DockerCluster
from harness.core.clients.library import ClientLibrary, ClientRuntime
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import EnvironmentBroken, UsageError
from harness.core.settings import record
from harness.core.support.progress import Progress
from harness.core.workload import ClientSpec
from harness.journals.run_dir import RunDir
from harness.provision import client_packages, python_packages
from harness.provision.versions import reject_unknown_versions
from harness.run.context import Phases, RunContext
from harness.security.access import Access
from kafka_chaos.campaigns.nightly.campaign import Night
from tests.scenarios import configured
from workloads.clients.control import loaded_library

LIBRARY = ClientLibrary(version="2.13.0")
LOADED = {"confluent-kafka": "2.13.0", "librdkafka": "2.13.0"}

# -- how it is named -------------------------------------------------------------------------------


def test_a_library_is_written_as_it_is_read() -> None:
    assert ClientLibrary.parse("librdkafka:2.13.0") == LIBRARY
    assert str(LIBRARY) == "librdkafka:2.13.0"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("librdkafka:2.13.0", False),
        ("java:3.9.1", False),
        ("java:4.0.0", True),
        ("java:4.3.1", True),
        ("command:mine --new", False),
    ],
)
def test_the_java_client_renews_the_epoch_of_each_transaction_since_4_0(
    text: str, expected: bool
) -> None:
    assert ClientLibrary.parse(text).renews_epochs is expected


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("librdkafka:", "'librdkafka:' has no version: write it as in librdkafka:2.13.0"),
        ("librdkafka:latest", "'latest' is not a release version"),
        ("librdkafka:2.13.0rc1", "'2.13.0rc1' is not a release version"),
        ("librdkafka:2.13.0; rm", "not a release version"),
        ("java:2.4.1", "The Java client 2.4.1 is too old for the workloads: use 2.5 or later"),
        ("java:newest", "'newest' is not a release version of java"),
        ("command:", "has no version"),
        ("command:'a", "No closing quotation"),
        ("2.13.0", "There is no client '2.13.0'"),
        ("kafka-go", "There is no client 'kafka-go'.*one of kafka-python, aiokafka, sarama"),
    ],
)
def test_an_invalid_library_name_is_rejected_with_the_syntax(text: str, sentence: str) -> None:
    with pytest.raises(UsageError, match=sentence):
        configured("mixed", client=text)


def test_every_nightly_run_uses_the_requested_client() -> None:
    cells = Night(seed=7, settings=record.settings(client="librdkafka:2.13.0")).cells()

    assert [next(cells).run.client for _ in range(3)] == [LIBRARY] * 3


# -- how it comes here -----------------------------------------------------------------------------

PIP = """
import sys
from pathlib import Path

calls = Path(__file__).with_name("calls")
with calls.open("a") as file:
    file.write(" ".join(sys.argv[1:]) + "\\n")
if Path(__file__).with_name("broken").exists():
    sys.exit("ERROR: the network is gone")
if sys.argv[1] == "index":
    print("confluent-kafka (2.16.1)\\nAvailable versions: 2.16.1, 2.13.2, 2.13.0")
else:
    folder = Path(sys.argv[sys.argv.index("--target") + 1])
    folder.mkdir()
    (folder / "confluent_kafka.py").write_text(sys.argv[-1])
"""


class Index:
    """A pip that fetches nothing, and remembers what it was asked."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        (folder / "pip.py").write_text(PIP)

    def command(self, name: str) -> list[str]:
        return [sys.executable, str(self._folder / "pip.py"), name]

    def break_down(self) -> None:
        (self._folder / "broken").touch()

    @property
    def calls(self) -> list[str]:
        """The commands that it was called with."""
        file = self._folder / "calls"
        return [line.split()[0] for line in file.read_text().splitlines()] if file.exists() else []


@pytest.fixture
def index(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Index:
    made = Index(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(python_packages, "pip", made.command)
    python_packages.published_versions.cache_clear()
    return made


def ensure(library: ClientLibrary = LIBRARY) -> Path:
    return client_packages.ensure_client_package(library, say=print)


def test_a_library_is_fetched_once_into_a_folder_of_its_own(index: Index) -> None:
    first, again = ensure(), ensure()
    other = ensure(ClientLibrary(version="2.13.2"))

    assert first == again
    assert first.name == f"librdkafka-2.13.0-{sys.implementation.cache_tag}"
    assert (first / "confluent_kafka.py").read_text() == "confluent-kafka==2.13.0"
    assert (other / "confluent_kafka.py").read_text() == "confluent-kafka==2.13.2"
    assert index.calls == ["index", "install", "install"]


def test_another_python_has_another_folder(monkeypatch: pytest.MonkeyPatch) -> None:
    ours = client_packages.package_folder(LIBRARY)
    monkeypatch.setattr(
        client_packages,
        "sys",
        SimpleNamespace(implementation=SimpleNamespace(cache_tag="cpython-399")),
    )

    assert client_packages.package_folder(LIBRARY) != ours


def test_a_partial_download_is_not_used(index: Index) -> None:
    folder = client_packages.package_folder(LIBRARY)
    draft = folder.with_name(folder.name + ".draft")
    draft.mkdir(parents=True)
    (draft / "half").touch()

    assert [path.name for path in ensure().iterdir()] == ["confluent_kafka.py"]
    assert not draft.exists()


def test_a_version_that_is_not_published_is_answered_with_those_that_are(index: Index) -> None:
    unknown = ClientLibrary(version="2.13.1")

    with pytest.raises(UsageError, match=r"no confluent-kafka 2\.13\.1 .*2\.16\.1, 2\.13\.2, 2\.1"):
        reject_unknown_versions(ClusterSpec(image="mine"), unknown, say=print)
    assert index.calls == ["index"]


def test_an_index_that_does_not_answer_is_not_taken_for_an_empty_one(index: Index) -> None:
    index.break_down()

    with pytest.raises(EnvironmentBroken, match=r"Preparing the client(\n|.)*network is go"):
        ensure()


def test_a_failed_download_leaves_no_folder_and_names_its_log(index: Index) -> None:
    python_packages.published_versions("confluent-kafka", print)
    index.break_down()

    with pytest.raises(EnvironmentBroken, match=r"build-librdkafka-2\.13\.0.*\.log(\n|.)*network"):
        ensure()
    assert not client_packages.package_folder(LIBRARY).exists()


# -- that it is the one that runs ------------------------------------------------------------------


@pytest.fixture
def context(tmp_path: Path) -> Iterator[RunContext]:
    """The context of a run without a cluster whose clients are to run `LIBRARY`."""
    run_dir = RunDir.create(tmp_path, scenario="short", seed=7)
    progress, access = Progress(), Access("nowhere")
    made = RunContext(
        cluster=cast(DockerCluster, SimpleNamespace(access=access, client_access=access)),
        run_dir=run_dir,
        run_id="0" * 16,
        seed=7,
        topics=(),
        progress=progress,
        phase=Phases(run_dir, progress),
        stop=threading.Event(),
        client=LIBRARY,
        runtime=ClientRuntime(packages=tmp_path / "packages"),
    )
    yield made
    for client in made.clients:
        client.kill()


def speaking(process: int, *lines: dict[str, Any], stays: bool = True) -> ClientSpec:
    return ClientSpec(
        process=process,
        role="producer",
        module="tests.unit.speaking_client",
        settings={"lines": lines, "stays": stays},
    )


def test_clients_find_the_library_first_and_what_they_run_is_written_down(
    context: RunContext, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHONPATH", str(Path.cwd()))

    (client,) = context.start_clients([speaking(1, {"library": LOADED})])
    context.abandon_clients()

    assert client.counts == {"path": str(context.runtime.packages)}
    assert [line["library"] for line in context.run_dir.lines("clients.jsonl")] == [LOADED]
    assert context.run_dir.meta()["client_versions"] == LOADED


def test_built_in_clients_report_their_library(context: RunContext) -> None:
    context.client, context.runtime = None, ClientRuntime()

    context.start_clients([speaking(1, {"library": {"confluent-kafka": "2.16.1"}})])
    context.abandon_clients()

    assert context.run_dir.meta()["client_versions"] == {"confluent-kafka": "2.16.1"}


@pytest.mark.parametrize(
    ("spec", "sentence"),
    [
        (
            speaking(3, {"library": LOADED | {"confluent-kafka": "2.13.2"}}),
            r"Client 3 \(producer\) runs confluent-kafka 2\.13\.2, but librdkafka:2\.13\.0 was",
        ),
        (
            speaking(4, stays=False),
            r"Client 4 \(producer\) exited before reporting .*process-4\.log",
        ),
    ],
)
def test_a_client_that_runs_another_library_ends_the_run(
    context: RunContext, spec: ClientSpec, sentence: str
) -> None:
    with pytest.raises(EnvironmentBroken, match=sentence):
        context.start_clients([speaking(1, {"library": LOADED}), spec])
    context.abandon_clients()

    assert [client.is_running for client in context.clients] == [False, False]


def test_only_a_few_clients_load_their_library_at_once(context, monkeypatch):
    monkeypatch.setattr("harness.run.context._STARTING_AT_ONCE", 2)
    others = [speaking(process, {"library": LOADED}) for process in (2, 3)]

    with pytest.raises(EnvironmentBroken, match=r"Client 1 .* exited before reporting"):
        context.start_clients([speaking(1, stays=False), *others])

    assert [client.spec.process for client in context.clients] == [1, 2]


@pytest.mark.parametrize("version", ["2.0.2", ("2.0.2", 33554944)])
def test_a_client_reports_its_library_versions(
    monkeypatch: pytest.MonkeyPatch, version: object
) -> None:
    def told() -> object:
        return version

    module = cast(Any, ModuleType("confluent_kafka"))
    module.version = told
    module.libversion = cast(Callable[[], object], lambda: ("2.0.2", 33554687))
    monkeypatch.setitem(sys.modules, "confluent_kafka", module)

    assert loaded_library() == {"confluent-kafka": "2.0.2", "librdkafka": "2.0.2"}


def test_a_client_without_a_library_reports_none(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "confluent_kafka", raising=False)

    assert loaded_library() == {}
