"""The pytest plugin: clusters as fixtures, faults as context managers, scenarios as tests.

The rest of kafka-chaos is imported only when a test requests one of these fixtures. Other tests
therefore run unaffected, even in a project that has its own `harness` package.
"""

from __future__ import annotations

import logging
import os
import secrets
import shlex
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from harness.cluster.docker.docker_cluster import DockerCluster
    from harness.cluster.pool import ClusterPool
    from harness.core.deployment.spec import ClusterSpec
    from harness.journals.claim import ClaimResult
    from kafka_chaos.campaigns.shared.single_run import RunResult
    from kafka_chaos.campaigns.shared.warm_runs import WarmRuns
    from kafka_chaos.clusters import Chaos
    from kafka_chaos.shared_clusters import BackgroundRun, Clusters

_LOG = logging.getLogger(__name__)
_MARKER = (
    "chaos(brokers=3, kafka=None, controllers=0, heap_mib=256, config={}, scope='function'): "
    "the cluster that the kafka_cluster fixture starts; with scope 'module' or 'session', tests "
    "that request the same cluster share it"
)
_KUBERNETES_OPTIONS = {
    "kubernetes": ("NAMESPACE/NAME", "use this Strimzi Kafka or StatefulSet instead of Docker"),
    "context": ("NAME", "the kubeconfig's context for --chaos-kubernetes"),
    "agent_image": ("IMAGE", "the fault agent's image for privileged pods"),
    "allow_other_topics": ("on", "use that cluster although it has other topics"),
}
_KNOWN_VARIABLES = frozenset(
    f"KAFKA_CHAOS_{name}"
    for name in (
        "FAULTS",
        "KAFKA",
        "KAFKA_DIST",
        "KAFKA_PATCH",
        *(name.upper() for name in _KUBERNETES_OPTIONS),
        "SEED",
        "STORE",
        "KEEP_CLUSTER",
        "LOG",
        "TEST_HISTORIES",
    )
)
"""The variables that the options read, and those that are not settings."""
_FAILED = pytest.StashKey[bool]()
_RUN = pytest.StashKey[str]()
_BACKGROUND_RUN = pytest.StashKey["BackgroundRun"]()
_FIXTURES = frozenset({"kafka_cluster", "kafka_bootstrap", "chaos", "run_scenario", "run_claim"})
_SCOPES = ("function", "module", "session")
_NO_FAULTS = "none"
"""The value of --chaos that injects no faults."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options; each has an environment variable as its default."""
    group = parser.getgroup("kafka-chaos")
    group.addoption(
        "--chaos",
        default=os.environ.get("KAFKA_CHAOS_FAULTS"),
        metavar="FAULT,…",
        help="inject these faults into the kafka_bootstrap cluster while tests run; xdist workers "
        "share the cluster; 'none' shares it without faults",
    )
    group.addoption(
        "--chaos-kafka",
        default=os.environ.get("KAFKA_CHAOS_KAFKA"),
        metavar="V",
        help="Apache Kafka version for clusters that do not specify one",
    )
    group.addoption(
        "--chaos-kafka-dist",
        default=os.environ.get("KAFKA_CHAOS_KAFKA_DIST"),
        metavar="PATH",
        help="Kafka release tarball or folder of jars for clusters that specify no version",
    )
    group.addoption(
        "--chaos-kafka-patch",
        default=os.environ.get("KAFKA_CHAOS_KAFKA_PATCH"),
        metavar="JAR",
        help="jar of changed Kafka classes for clusters that specify no version",
    )
    for name, (metavar, text) in _KUBERNETES_OPTIONS.items():
        default = os.environ.get(f"KAFKA_CHAOS_{name.upper()}")
        flag = f"--chaos-{name.replace('_', '-')}"
        group.addoption(flag, default=default, metavar=metavar, help=text)
    group.addoption(
        "--chaos-seed",
        type=int,
        default=os.environ.get("KAFKA_CHAOS_SEED"),
        metavar="N",
        help="seed for plans and victims (default: random, printed in the header)",
    )
    group.addoption(
        "--chaos-store",
        default=os.environ.get("KAFKA_CHAOS_STORE", "runs"),
        metavar="DIR",
        help="directory for run folders (default: runs)",
    )
    group.addoption(
        "--chaos-keep-cluster",
        choices=("never", "failed", "always"),
        default=os.environ.get("KAFKA_CHAOS_KEEP_CLUSTER", "never"),
        help="when to keep a cluster after its test (default: never)",
    )


def pytest_configure(config: pytest.Config) -> None:
    """Register the marker and choose the session's seed."""
    config.addinivalue_line("markers", _MARKER)
    shared_seed = getattr(config, "workerinput", {}).get("kafka_chaos_seed")
    if config.getoption("--chaos-seed") is None:
        config.option.chaos_seed = (
            secrets.randbelow(1_000_000) if shared_seed is None else shared_seed
        )


def pytest_report_header(config: pytest.Config) -> str:
    """Print the seed, so that a failure can be repeated."""
    return f"kafka-chaos: {' '.join(_options(config))}"


def _options(config: pytest.Config) -> list[str]:
    """Return the options that reproduce this session."""
    faults = config.getoption("--chaos")
    return [
        f"--chaos-seed={config.getoption('--chaos-seed')}",
        *([f"--chaos={faults}"] if faults else []),
        *(
            f"--chaos-{name.removeprefix('kube_').replace('_', '-')}={value}"
            for name, value in _with_build(config, {}).items()
        ),
    ]


def _with_build(config: pytest.Config, cluster: dict[str, Any]) -> dict[str, Any]:
    """Add the options' cluster, or their version, build and patch if the settings name none."""
    if cluster.get("kubernetes") or config.getoption("chaos_kubernetes"):
        given = {name: config.getoption(f"chaos_{name}") for name in _KUBERNETES_OPTIONS}
        given["kube_context"] = given.pop("context")
        return {**{name: value for name, value in given.items() if value}, **cluster}
    if cluster.get("kafka") or cluster.get("kafka_dist"):
        return cluster
    names = (name for name in ("kafka", "kafka_dist", "kafka_patch") if not cluster.get(name))
    options = {name: config.getoption(f"chaos_{name}") for name in names}
    return {**cluster, **{name: value for name, value in options.items() if value}}


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:  # noqa: ANN401 (xdist may not be there)
    """Share one cluster and one seed between all pytest-xdist workers."""
    config = node.config
    node.workerinput["kafka_chaos_seed"] = config.getoption("--chaos-seed")
    if config.getoption("--chaos") is not None:
        background = _background_run(config)
        node.workerinput["kafka_chaos_bootstrap"] = background.bootstrap
        node.workerinput["kafka_chaos_folder"] = str(background.folder)


def _background_run(config: pytest.Config) -> BackgroundRun:
    """Return the session's background run, starting it on first use."""
    if _BACKGROUND_RUN not in config.stash:
        require_packages()
        from kafka_chaos.shared_clusters import BackgroundRun

        faults = config.getoption("--chaos") or _NO_FAULTS
        config.stash[_BACKGROUND_RUN] = BackgroundRun(
            "" if faults == _NO_FAULTS else faults,
            seed=config.getoption("--chaos-seed"),
            store=Path(config.getoption("--chaos-store")),
            **_with_build(config, {}),
            say=_LOG.info,
        )
    return config.stash[_BACKGROUND_RUN]


def pytest_unconfigure(config: pytest.Config) -> None:
    """Heal and remove the cluster of the background run."""
    background = config.stash.get(_BACKGROUND_RUN, None)
    if background is not None:
        del config.stash[_BACKGROUND_RUN]
        background.close()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Record a failure for --chaos-keep-cluster=failed, and report how to repeat it."""
    report = yield
    if report.failed:
        item.stash[_FAILED] = True
        if _FIXTURES & set(getattr(item, "fixturenames", ())):
            _report_how_to_repeat(item, report)
    return report


def _report_how_to_repeat(item: pytest.Item, report: pytest.TestReport) -> None:
    config = item.config
    properties = {
        "seed": str(config.getoption("--chaos-seed")),
        "repeat": f"pytest {shlex.quote(item.nodeid)} {' '.join(_options(config))}",
    }
    if run := _run_of(item):
        properties["run"] = run
    # JUnit XML takes its properties from the last report, that of the teardown.
    item.user_properties += [(f"kafka-chaos {name}", text) for name, text in properties.items()]
    report.sections.append(
        ("kafka-chaos", "".join(f"{name}: {text}\n" for name, text in properties.items()))
    )


def _run_of(item: pytest.Item) -> str:
    """Return the folder of the test's own run or of the background run, or "" if neither."""
    if (run := item.stash.get(_RUN, "")) or "kafka_bootstrap" not in getattr(
        item, "fixturenames", ()
    ):
        return run
    background = item.config.stash.get(_BACKGROUND_RUN, None)
    shared: dict[str, str] = getattr(item.config, "workerinput", {})
    return str(background.folder) if background else shared.get("kafka_chaos_folder", "")


def require_packages() -> None:
    """Fail the test if a package is shadowed, or if a KAFKA_CHAOS_ variable would be ignored."""
    from kafka_chaos import check_packages

    unread = sorted(
        {name for name in os.environ if name.startswith("KAFKA_CHAOS_")} - _KNOWN_VARIABLES
    )
    if unread := [name for name in unread if os.environ[name]]:
        pytest.fail(
            f"{', '.join(unread)} is set, which a test cannot honour: unset it, and pass the "
            "setting in the test.",
            pytrace=False,
        )

    try:
        check_packages()
    except ImportError as error:
        pytest.fail(str(error), pytrace=False)


def require_engine() -> None:
    """Skip the test if no Docker engine responds. Under CI, fail it instead."""
    require_packages()
    from harness.core.errors import EnvironmentBroken
    from harness.provision.engine import connect

    try:
        connect(timeout_s=10).close()
    except EnvironmentBroken as error:
        if os.environ.get("CI"):
            pytest.fail(f"{error} Under CI this test must run.", pytrace=False)
        pytest.skip(str(error))


def _require_cluster(config: pytest.Config) -> None:
    if config.getoption("chaos_kubernetes"):
        require_packages()
    else:
        require_engine()


class _TestFailed(Exception):
    """Tells `launch` that the test failed, so that it can keep the cluster."""


@pytest.fixture
def kafka_cluster(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[DockerCluster]:
    """A running cluster as specified by @pytest.mark.chaos; by default three brokers."""
    require_packages()
    spec, scope = _spec(request), _scope(request)
    if not spec.kubernetes:
        require_engine()
    from kafka_chaos.clusters import launch

    if scope != "function":
        yield request.getfixturevalue(f"_clusters_of_{scope}").of(spec)
        return
    keep_cluster = request.config.getoption("--chaos-keep-cluster")
    with (
        suppress(_TestFailed),
        launch(spec, folder=tmp_path, keep_cluster=keep_cluster, say=print) as cluster,
    ):
        yield cluster
        if request.node.stash.get(_FAILED, False):
            raise _TestFailed


@pytest.fixture(scope="module")
def _clusters_of_module(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Clusters]:
    yield from _shared(request, tmp_path_factory)


@pytest.fixture(scope="session")
def _clusters_of_session(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Clusters]:
    yield from _shared(request, tmp_path_factory)


def _shared(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Clusters]:
    from kafka_chaos.shared_clusters import Clusters

    keep_cluster = request.config.getoption("--chaos-keep-cluster")
    clusters = Clusters(
        tmp_path_factory.mktemp("kafka-chaos"),
        # Failures are not tracked for shared clusters, so "failed" does not keep them.
        keep_cluster="always" if keep_cluster == "always" else "never",
        say=print,
    )
    yield clusters
    clusters.close()


@pytest.fixture(scope="session")
def kafka_bootstrap(request: pytest.FixtureRequest) -> str:
    """Bootstrap servers of a session-wide cluster that runs under the faults of `--chaos`.

    The faults hit random brokers and the controller while tests run. `faults.csv` in the run
    folder lists them with wall-clock times.
    """
    _require_cluster(request.config)
    config = request.config
    shared = getattr(config, "workerinput", None)
    if shared is None:
        return _background_run(config).bootstrap
    if "kafka_chaos_bootstrap" not in shared:
        pytest.fail(
            "pytest-xdist workers can share one cluster only if it starts before they do: "
            "pass --chaos=broker_kill,partition or --chaos=none.",
            pytrace=False,
        )
    return str(shared["kafka_chaos_bootstrap"])


def _scope(request: pytest.FixtureRequest) -> str:
    marker = request.node.get_closest_marker("chaos")
    scope = marker.kwargs.get("scope", "function") if marker else "function"
    if scope not in _SCOPES:
        pytest.fail(
            f"@pytest.mark.chaos: scope={scope!r} is not one of {', '.join(_SCOPES)}.",
            pytrace=False,
        )
    return str(scope)


def _spec(request: pytest.FixtureRequest) -> ClusterSpec:
    from harness.core.deployment.spec import ClusterSpec
    from harness.core.errors import UsageError
    from kafka_chaos.configuration.field_values import field_values

    marker = request.node.get_closest_marker("chaos")
    values: dict[str, Any] = dict(marker.kwargs) if marker else {}
    values.pop("scope", None)
    for name in {"config", "features"} & values.keys():
        values[name] = tuple(dict(values[name]).items())
    values = _with_build(request.config, values)
    if marker and marker.args:
        pytest.fail("@pytest.mark.chaos takes keywords, not positional arguments.", pytrace=False)
    try:
        return ClusterSpec(**field_values(ClusterSpec, values, owner="@pytest.mark.chaos"))
    except UsageError as error:
        pytest.fail(f"@pytest.mark.chaos: {error}", pytrace=False)


@pytest.fixture
def chaos(request: pytest.FixtureRequest, kafka_cluster: DockerCluster) -> Chaos:
    """Inject faults into the test's cluster, each as a context manager.

    `with chaos("broker_kill", LeaderOf("orders", 0)): …`
    """
    from kafka_chaos.clusters import Chaos

    seed = f"{request.config.getoption('--chaos-seed')}/{request.node.nodeid}"
    return Chaos(kafka_cluster, seed)


@pytest.fixture(scope="session")
def _warm_runs() -> Iterator[WarmRuns]:
    from kafka_chaos.campaigns.shared.warm_runs import WarmRuns

    runs = WarmRuns()
    yield runs
    runs.close(print)


@pytest.fixture
def run_scenario(request: pytest.FixtureRequest) -> Callable[..., RunResult]:
    """Run a registered scenario: `run_scenario("mixed", seed=7, duration_s=40)`.

    Takes the arguments of `kafka_chaos.run`. `seed`, `store` and `keep_cluster` default to the
    pytest options. The session's runs share Spark, and those of programs share a cluster.
    """
    _require_cluster(request.config)
    from kafka_chaos.runs import prepare_run

    config = request.config
    runs: WarmRuns = request.getfixturevalue("_warm_runs")

    def run_with_options(name: str = "mixed", **settings: Any) -> RunResult:  # noqa: ANN401
        if cluster := _with_build(config, dict(settings.get("cluster", {}))):
            settings["cluster"] = cluster
        defaults = {
            "seed": config.getoption("--chaos-seed"),
            "store": config.getoption("--chaos-store"),
            "keep_cluster": config.getoption("--chaos-keep-cluster"),
            "say": print,
        }
        result = runs.run(*prepare_run(name, **{**defaults, **settings}))
        request.node.stash[_RUN] = str(result.run_dir.path)
        return result

    return run_with_options


# Module scope, because an idle cluster would take resources from the tests in other files.
@pytest.fixture(scope="module")
def _cluster_pool() -> Iterator[ClusterPool]:
    require_engine()
    from harness.cluster.pool import ClusterPool

    pool = ClusterPool(keeps=True)
    yield pool
    pool.close(say=print)


@pytest.fixture
def run_claim(
    request: pytest.FixtureRequest, _cluster_pool: ClusterPool
) -> Callable[..., ClaimResult]:
    """Test a claim: `run_claim("acks1-loss-on-leader-kill", kafka="2.8.2")`.

    Consecutive claims that need the same cluster share it.
    """
    from harness.core.builds.patch import read_patch
    from harness.core.support.progress import Progress
    from harness.core.version import DEFAULT_KAFKA
    from harness.run.runner import Runner
    from kafka_chaos.campaigns.shared.claim_result import claim_result
    from kafka_chaos.campaigns.shared.single_run import run_and_verify
    from kafka_chaos.lab.claim import find_claim
    from kafka_chaos.lab.claim_run import ClaimRun
    from kafka_chaos.lab.variation import Variation

    config = request.config

    def run(name_or_number: str, *, kafka: str | None = None) -> ClaimResult:
        name, claim = find_claim(name_or_number)
        if kafka is None and config.getoption("--chaos-kafka-dist"):
            pytest.fail("Claims run only on releases: leave out --chaos-kafka-dist.", pytrace=False)
        if kafka is None and (patch := config.getoption("--chaos-kafka-patch")):
            claim = claim.varied(Variation(patch=read_patch(patch)))
        version = kafka or config.getoption("--chaos-kafka") or DEFAULT_KAFKA
        claim_run = ClaimRun(name=name, claim=claim, kafka=version)
        runner = Runner(
            run=claim_run,
            seed=config.getoption("--chaos-seed"),
            store=Path(config.getoption("--chaos-store")),
            keep_cluster=config.getoption("--chaos-keep-cluster"),
            progress=Progress(say=print),
            pool=claim_run.pool(_cluster_pool),
        )
        begin = time.monotonic()
        result = run_and_verify(runner)
        request.node.stash[_RUN] = str(result.run_dir.path)
        return claim_result(result, time.monotonic() - begin, name=name, variation=claim.variation)

    return run
