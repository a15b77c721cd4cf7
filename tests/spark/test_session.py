"""The session: its settings, and what it need not ask twice."""

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from pyspark.sql import SparkSession

from tests.bench._runs import run_child
from tests.unit.harness.host.test_java import fake_java
from verifiers.spark import session
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, TEXT, struct
from verifiers.spark.session import (
    FEW_ROWS,
    MANY_ROWS,
    TINY_ROWS,
    archive_of,
    archive_options,
    tuned,
)


def test_the_jvms_exception_is_reported_instead_of_its_wrapper(tmp_path: Path) -> None:
    path = tmp_path / "jvm.log"
    path.write_text(
        "WARN Utils: loopback\n"
        "ERROR SparkContext: Error initializing SparkContext.\n"
        "org.apache.spark.SparkException: Application application_1_0001 failed 2 times\n"
    )

    with path.open("rb") as log:
        assert session._startup_error(log) == (
            "org.apache.spark.SparkException: Application application_1_0001 failed 2 times"
        )


def test_s3a_gets_the_settings_that_it_does_not_read_from_variables(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for name in ("AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"):
        monkeypatch.delenv(name, raising=False)
    assert session._s3a_settings() == {}

    monkeypatch.setenv("AWS_REGION", "eu-west-1")
    monkeypatch.setenv("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:9000")
    assert session._s3a_settings() == {
        "endpoint.region": "eu-west-1",
        "endpoint": "http://127.0.0.1:9000",
        "path.style.access": "true",
    }


@pytest.mark.skipif(not Path("/proc/self/fd").is_dir(), reason="asks Linux what is open")
def test_an_open_session_keeps_no_log_open_in_this_process(spark: SparkSession) -> None:
    assert spark.version

    opened = [str(fd.readlink()) for fd in Path("/proc/self/fd").iterdir() if fd.is_symlink()]

    assert [path for path in opened if "kafka-chaos-spark-" in path] == []


@pytest.mark.parametrize(
    ("rows", "within"), [(FEW_ROWS - 1, ("false", "1")), (MANY_ROWS - 1, ("false", "2"))]
)
def test_a_short_history_is_planned_for_as_one_and_nothing_stays_behind(
    spark: SparkSession, rows: int, within: tuple[str, str]
) -> None:
    before = settings(spark)

    with tuned(spark, rows=rows):
        assert settings(spark) == within

    assert settings(spark) == before


@pytest.mark.parametrize("adaptive", ["true", "false"])
def test_the_settings_of_a_long_history_are_the_session_s(
    spark: SparkSession, adaptive: str
) -> None:
    before = spark.conf.get("spark.sql.adaptive.enabled")
    spark.conf.set("spark.sql.adaptive.enabled", adaptive)
    try:
        with tuned(spark, rows=MANY_ROWS):
            assert settings(spark)[0] == adaptive
    finally:
        spark.conf.set("spark.sql.adaptive.enabled", str(before))


def test_only_the_plans_of_a_tiny_history_are_interpreted(spark: SparkSession) -> None:
    compiled = {"spark.sql.codegen.wholeStage": "true", "spark.sql.codegen.factoryMode": "FALLBACK"}
    before = {key: spark.conf.get(key) for key in compiled}
    for key, value in compiled.items():
        spark.conf.set(key, value)
    try:
        for rows, mode in ((TINY_ROWS - 1, "NO_CODEGEN"), (TINY_ROWS, "FALLBACK")):
            with tuned(spark, rows=rows):
                assert spark.conf.get("spark.sql.codegen.factoryMode") == mode
    finally:
        for key, known in before.items():
            spark.conf.set(key, str(known))


@pytest.mark.nightly
def test_a_second_verification_compiles_no_class_again(tmp_path: Path) -> None:
    # The cache of classes is created once, so this needs a new JVM.
    program = """
import json, sys
from pathlib import Path
from pyspark import SparkContext
from verifiers.spark.session import TINY_ROWS
from verifiers.verdict.job import verify
from verifiers.verdict.warm_up import write_run
compiled = []
for name in ("first", "second"):
    verify(write_run(Path(sys.argv[1], name), sent=TINY_ROWS))
    metrics = getattr(SparkContext._jvm, "org.apache.spark.metrics.source.CodegenMetrics")
    compiled.append(metrics.METRIC_COMPILATION_TIME().getCount())
print(json.dumps({"first": compiled[0], "second": compiled[1] - compiled[0]}))
"""
    compiled = run_child(program, str(tmp_path))

    # A few classes contain the ids of a plan's lambda variables.
    assert compiled["second"] < compiled["first"] / 5


def settings(spark: SparkSession) -> tuple[str | None, str | None]:
    keys = ("spark.sql.adaptive.enabled", "spark.sql.shuffle.partitions")
    return spark.conf.get(keys[0]), spark.conf.get(keys[1])


def test_a_class_archive_is_used_if_one_was_made_for_that_java(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    java, other = fake_java(tmp_path / "one", "17.0.15"), fake_java(tmp_path / "two", "21.0.1")

    unmade = archive_options(java)
    archive_of(java).write_bytes(b"classes")

    assert unmade == []
    assert archive_options(java) == [f'"-XX:SharedArchiveFile={archive_of(java)}"']
    assert archive_options(other) == []


def test_spark_knows_that_a_frame_of_no_rows_is_empty_when_it_plans(spark: SparkSession) -> None:
    columns = struct(process=INT, topic=TEXT)
    none, two = (frame_of(spark, rows, columns) for rows in ([], [(1, "a"), (None, None)]))

    def most_rows(frame: Any) -> int:
        return int(frame._jdf.queryExecution().optimizedPlan().maxRows().get())

    assert most_rows(none) == most_rows(two.join(none, "process")) == 0
    assert most_rows(two) == 2
    assert [tuple(row) for row in two.collect()] == [(1, "a"), (None, None)]
    assert none.schema == two.schema == columns


def test_a_class_of_java_and_its_method_are_looked_up_once(spark: SparkSession) -> None:
    jvm: Any = spark.sparkContext._jvm

    assert jvm.functions is jvm.functions
    assert jvm.functions.col is jvm.functions.col
    assert jvm.functions.lit(1).toString() == "1"
    # What changes is asked for each time.
    assert jvm.java.lang.System.out is not jvm.java.lang.System.out


KILLED = """
from pyspark import SparkContext
from harness.core.errors import SparkEnded
from verifiers.spark.session import in_service, open_session, tuned

session = open_session()
try:
    with in_service(session), tuned(session, rows=1):
        SparkContext._gateway.proc.kill()
        SparkContext._gateway.proc.wait()
        session.range(1).count()
except SparkEnded as error:
    print(error)
"""


def test_a_killed_jvm_is_reported() -> None:
    # This process has a JVM that others need.
    done = subprocess.run(
        [sys.executable, "-c", KILLED], capture_output=True, text=True, timeout=300, check=True
    )

    assert "Spark's JVM stopped during verification (exit status -9)" in done.stdout
