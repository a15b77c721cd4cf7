"""Starts the Spark session: tuned for one machine, or with a cluster's own settings.

A short verification spends half its time loading about 10,000 JVM classes.
`verifiers.verdict.warm_up` writes a class data sharing archive to the cache folder, which later
JVMs on this machine map instead.
"""

import hashlib
import logging
import os
import signal
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any

import pyspark
from py4j.java_gateway import JavaClass, JavaMember, JVMView
from py4j.protocol import Py4JError
from pyspark import SparkConf, SparkContext
from pyspark.java_gateway import launch_gateway
from pyspark.sql import SparkSession

from harness.core.errors import EnvironmentBroken, SparkEnded
from harness.host.cache import cache_folder
from harness.host.environment import overridden
from harness.host.java import find_java
from verifiers.spark import storage
from verifiers.spark.errors import first_line
from verifiers.spark.hadoop import hadoop_files

_OUT_OF_MEMORY, _EXIT_S = 52, 10.0
"""Spark's exit status after an OutOfMemoryError in a task, and the time that it takes."""

_LOG = logging.getLogger(__name__)

LOCAL_MASTER = "local[*]"
HEAP_MIB = 2048
"""Heap of the local JVM, which is both driver and executor."""
TINY_ROWS = 10_000
"""Below this, generating code for a plan takes longer than interpreting it."""
FEW_ROWS = 1_000_000
"""Below this, a history is processed in one partition."""
OPTIMISED_ROWS = 5_000_000
"""Below this, the JVM's optimising compiler takes more time than it saves."""
MANY_ROWS = 50_000_000
"""Below this, adaptive query execution costs more time than it saves."""
_SHORT = "spark.kafkaChaos.shortHistory"
_OFF_IF_SHORT = (
    "spark.sql.constraintPropagation.enabled",
    "spark.sql.subexpressionElimination.enabled",
    "spark.sql.codegen.aggregate.map.twolevel.enabled",
)
"""Optimisations that take longer to plan than they save on a short history."""


def open_session(
    master: str | None = None,
    *,
    heap_mib: int = HEAP_MIB,
    archive_to: Path | None = None,
    rows: int = 0,
) -> SparkSession:
    """Return a session in UTC, starting a JVM if this process has none.

    Args:
        master: any Spark master; None uses all local cores. A remote master keeps its own settings.
        heap_mib: heap of a local JVM.
        archive_to: where a local JVM writes a class archive on exit; None uses the existing one.
        rows: the expected size of the work, which decides how a new local JVM compiles its code.

    Raises:
        EnvironmentBroken: Java 17 or later is missing, or Spark did not start.
    """
    wanted = master or LOCAL_MASTER
    active = SparkSession.getActiveSession()
    if active is not None and active.sparkContext.master == wanted:
        return active
    java = find_java().program
    archive = [f'"-XX:ArchiveClassesAtExit={archive_to}"'] if archive_to else archive_options(java)
    compiler = ["-XX:TieredStopAtLevel=1"] if rows < OPTIMISED_ROWS else []
    conf = _configuration(wanted, heap_mib, [*compiler, *archive])
    # The JVM inherits this file and may keep writing to it. It is read only if startup fails.
    with (
        _environment(java, wanted),
        tempfile.NamedTemporaryFile(prefix="kafka-chaos-spark-", suffix=".log") as log,
    ):
        try:
            # If the master never responds, the context still starts, and stops a minute later.
            session = SparkSession(_start(conf, log))
        except Exception as error:
            why = _startup_error(log) or first_line(error)
            raise EnvironmentBroken(
                f"Spark did not start with master {wanted} ({why}). Check that the master is "
                "running and accepts applications, or omit --master to run locally."
            ) from error
    jvm: Any = session.sparkContext._jvm
    if type(jvm) is JVMView:
        jvm.__class__ = _CachingJvmView
    if not wanted.startswith("local"):
        ship(session.sparkContext)
    storage.set_fallback_opener(lambda scheme, authority: hadoop_files(session, scheme, authority))
    _LOG.debug("spark %s at %s", session.version, wanted)
    return session


@contextmanager
def _environment(java: Path, master: str) -> Iterator[None]:
    """Set the variables that Spark starts with, and restore them for other child processes."""
    # Let local workers import this project's packages even if they are not installed.
    paths = [str(Path(__file__).parents[2]), *os.environ.get("PYTHONPATH", "").split(os.pathsep)]
    # Unless this is set, workers use the first `python3` on the PATH.
    defaults = {"PYSPARK_PYTHON": sys.executable}
    if master.startswith("local"):
        # Spark resolves this machine's name and fails if it does not resolve.
        defaults["SPARK_LOCAL_HOSTNAME"] = "localhost"
    wanted = {name: os.environ.get(name, value) for name, value in defaults.items()} | {
        "JAVA_HOME": str(java.parent.parent),
        "PYTHONPATH": os.pathsep.join(dict.fromkeys(filter(None, paths))),
    }
    with overridden(wanted):
        yield


def archive_of(java: Path) -> Path:
    """Return the path of the class archive for this Java and PySpark. It may not exist yet.

    The name depends on the versions and locations of both, because a JVM ignores an archive that
    does not match.
    """
    home = java.resolve().parent.parent
    try:
        release = (home / "release").read_text(errors="replace")
    except OSError:
        release = ""
    identity = "\n".join([pyspark.__version__, pyspark.__file__, str(home), release])
    digest = hashlib.sha256(identity.encode()).hexdigest()[:12]
    return cache_folder() / f"spark-{pyspark.__version__}-{digest}.jsa"


def archive_options(java: Path) -> list[str]:
    """Return the JVM options that enable the class archive, if it exists."""
    try:
        archive = archive_of(java)
    except EnvironmentBroken:
        # Spark only starts more slowly without a cache folder.
        return []
    return [f'"-XX:SharedArchiveFile={archive}"'] if archive.is_file() else []


class _CachingJvmView(JVMView):  # type: ignore[misc]  # its base has no types
    """A JVM view that caches the lookups of classes and their static methods.

    py4j repeats the lookup on every access. For an unqualified name, such as PySpark's `functions`,
    the JVM then searches all its jars for classes that do not exist. A short verification makes
    about 2,400 such lookups, which took a third of its time.
    """

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401  (whatever Java has)
        found = super().__getattr__(name)
        if isinstance(found, JavaClass):
            found = _CachingJavaClass(found._fqn, found._gateway_client)
            self.__dict__[name] = found
        return found


class _CachingJavaClass(JavaClass):  # type: ignore[misc]  # its base has no types
    def __getattr__(self, name: str) -> Any:  # noqa: ANN401  (whatever the class has)
        member = super().__getattr__(name)
        if isinstance(member, JavaMember):
            self.__dict__[name] = member
        return member


def ship(context: SparkContext) -> None:
    """Send this project's packages to a cluster's workers, once per application.

    The shipped copy takes precedence over an installed one, so driver and workers run the same
    version. Libraries cannot be shipped: workers need numpy, pyarrow, crc32c, scipy and the
    driver's minor version of Python.
    """
    folder = context._temp_dir
    if folder is None or (archive := Path(folder) / "kafka-chaos.zip").exists():
        return
    root = Path(__file__).parents[2]
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as content:
        for package in ("verifiers", "harness"):
            for module in sorted((root / package).rglob("*.py")):
                content.write(module, module.relative_to(root))
    context.addPyFile(str(archive))


def is_local(session: SparkSession) -> bool:
    """Return whether all tasks run on this machine and can read its disks."""
    return str(session.sparkContext.master).startswith("local")


@contextmanager
def in_service(session: SparkSession) -> Iterator[None]:
    """Replace an error caused by the end of the session with one that explains it.

    This also covers a master that never responds: Spark starts, retries for a minute and stops.

    Raises:
        EnvironmentBroken: the master became unreachable.
        SparkEnded: the JVM of a local session exited.
    """
    master = session.sparkContext.master

    def has_ended() -> bool:
        java = session.sparkContext._jsc
        try:
            return java is None or bool(java.sc().isStopped())
        except (OSError, Py4JError):
            # The JVM itself does not respond.
            return True

    def session_error() -> EnvironmentBroken:
        if is_local(session):
            return SparkEnded(
                f"Spark's JVM stopped during verification ({_exit_status()}), possibly because it "
                "ran out of memory. Verify the run again."
            )
        return EnvironmentBroken(
            f"The Spark master {master} cannot be reached. Check that it is running and accepts "
            "this application, or omit --master to run locally."
        )

    try:
        yield
    except Exception as error:
        if has_ended():
            raise session_error() from error
        raise
    if has_ended():
        raise session_error()


def has_run_out_of_memory() -> bool:
    """Return whether that is why the JVM of a local session has ended, or is about to."""
    gateway = SparkContext._gateway
    with suppress(subprocess.TimeoutExpired):
        return gateway is not None and gateway.proc.wait(_EXIT_S) == _OUT_OF_MEMORY
    return False


def _exit_status() -> str:
    gateway = SparkContext._gateway
    status = None if gateway is None else gateway.proc.poll()
    return "the process is still running" if status is None else f"exit status {status}"


@contextmanager
def tuned(session: SparkSession, *, rows: int) -> Iterator[None]:
    """Tune a local session for a history of `rows` rows, and restore its settings on exit."""
    wanted: dict[str, str] = {}
    if is_local(session) and rows < MANY_ROWS:
        parts = 1 if rows < FEW_ROWS else session.sparkContext.defaultParallelism
        wanted = {
            "spark.sql.adaptive.enabled": "false",
            "spark.sql.shuffle.partitions": str(parts),
            # Choosing the encodings can take 40 percent of the time to build a cached frame.
            "spark.sql.inMemoryColumnarStorage.compressed": "false",
        }
        if rows < FEW_ROWS:
            wanted |= dict.fromkeys(_OFF_IF_SHORT, "false") | {_SHORT: "true"}
        if rows < TINY_ROWS:
            wanted["spark.sql.codegen.wholeStage"] = "false"
            wanted["spark.sql.codegen.factoryMode"] = "NO_CODEGEN"
    before = {key: session.conf.get(key, None) for key in wanted}
    try:
        for key, value in wanted.items():
            session.conf.set(key, value)
        yield
    finally:
        for key, known in before.items():
            if known is None:
                session.conf.unset(key)
            else:
                session.conf.set(key, known)


def is_short(session: SparkSession) -> bool:
    """Return whether the session is `tuned` for a history that one local task can process."""
    return session.conf.get(_SHORT, None) is not None


def _configuration(master: str, heap_mib: int, flags: Sequence[str]) -> SparkConf:
    conf = (
        SparkConf()
        .setMaster(master)
        .setAppName("kafka-chaos verify")
        .set("spark.sql.session.timeZone", "UTC")
        # Otherwise every column records its Python call site, at five JVM calls each.
        .set("spark.python.sql.dataFrameDebugging.enabled", "false")
        # The JVM would record its own stack trace too.
        .set("spark.sql.dataFrameQueryContext.enabled", "false")
        # Do not render each plan as a string either.
        .set("spark.sql.maxPlanStringLength", "0")
        .set("spark.sql.ui.explainMode", "simple")
    )
    for key, value in _s3a_settings().items():
        conf.set(f"spark.hadoop.fs.s3a.{key}", value)
    if not master.startswith("local"):
        # A cluster keeps its other settings, as in spark-defaults.conf.
        return conf
    cores = os.cpu_count() or 1
    log4j = Path(__file__).with_name("log4j2.properties")
    options = [
        f"-Dlog4j2.configurationFile={log4j.as_uri()}",
        *("-XX:+UseParallelGC", "-Xshare:auto", *flags),
        # Otherwise the JVM runs a full collection each time its heap or its class metadata grows.
        *(f"-Xms{heap_mib // 2}m", "-XX:MetaspaceSize=400m", "-XX:ReservedCodeCacheSize=200m"),
        # Huge pages save four fifths of the page faults. Only Linux knows the option.
        *("-XX:+IgnoreUnrecognizedVMOptions", "-XX:+UseTransparentHugePages"),
    ]
    (
        conf.set("spark.sql.adaptive.enabled", "true")
        .set("spark.ui.enabled", "false")
        .set("spark.ui.showConsoleProgress", "false")
        .set("spark.driver.memory", f"{heap_mib}m")
        .set("spark.driver.host", "127.0.0.1")
        .set("spark.driver.bindAddress", "127.0.0.1")
        .set("spark.sql.shuffle.partitions", str(2 * cores))
        .set("spark.default.parallelism", str(cores))
        .set("spark.shuffle.compress", "true")
        .set("spark.locality.wait", "0")
        # Above this many folders, Spark lists them in a job with one task for each.
        .set("spark.sql.sources.parallelPartitionDiscovery.threshold", "100000")
        # Each sort, aggregation and broadcast takes at least one page. At the default of 32 MiB,
        # those of one verification fill the heap, and garbage collection takes three times as long.
        .set("spark.buffer.pageSize", "2m")
        # One verification compiles several hundred classes; the next one needs them again.
        .set("spark.sql.codegen.cache.maxEntries", "5000")
        # Spark's own extensions register machine learning functions, which takes up to a second.
        .set("spark.sql.extensions.test.loadFromCp", "false")
        # With a class loader per session, the driver and the tasks each compile the same code.
        .set("spark.sql.artifact.isolation.enabled", "false")
        .set("spark.cleaner.referenceTracking.blocking", "false")
        .set("spark.driver.extraJavaOptions", " ".join(options))
    )
    return conf


def _s3a_settings() -> dict[str, str]:
    """Translate the AWS variables that pyarrow reads but Hadoop's S3 client ignores."""
    settings: dict[str, str] = {}
    region = os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION")
    if region:
        settings["endpoint.region"] = region
    endpoint = os.environ.get("AWS_ENDPOINT_URL_S3") or os.environ.get("AWS_ENDPOINT_URL")
    if endpoint:
        # Only Amazon's own endpoint has a host name for each bucket.
        settings |= {"endpoint": endpoint, "path.style.access": "true"}
    return settings


def _start(conf: SparkConf, log: IO[bytes]) -> SparkContext:
    if SparkContext._gateway is not None or SparkContext._active_spark_context is not None:
        # This process has a JVM already and cannot start a second one.
        return SparkContext.getOrCreate(conf)
    # Send the JVM's output (incubator modules, host names) to a file. It only matters if startup
    # fails, and would clutter the console.
    gateway = launch_gateway(  # type: ignore[no-untyped-call]  # the library has no types
        conf, popen_kwargs={"stdout": log, "stderr": log}
    )
    handler = signal.getsignal(signal.SIGINT)
    context = SparkContext(gateway=gateway, conf=conf)
    if signal.getsignal(signal.SIGINT) is not handler:
        # PySpark's own handler calls the JVM over the connection that it has interrupted.
        signal.signal(signal.SIGINT, handler)
    return context


def _startup_error(log: IO[bytes]) -> str:
    try:
        lines = Path(log.name).read_text(errors="replace").strip().splitlines()
    except OSError:
        return ""
    # That line names no cause; the exception in the next one does.
    lines = [line for line in lines if not line.endswith("Error initializing SparkContext.")]
    errors = [line for line in lines if "rror" in line or "xception" in line]
    return errors[0][:500] if errors else ""
