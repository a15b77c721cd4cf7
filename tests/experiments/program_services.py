"""Programs that are services of a Compose file, with their own dependencies."""

import subprocess

import yaml

from harness.core.version import DEFAULT_KAFKA
from tests.experiments.row import Experiment, invalid, valid
from tests.experiments.user_programs import flag, states_are
from tests.suites.commands import EXAMPLES, require_maven
from tests.suites.foreign_image import build_foreign_image, foreign_image_name
from tests.suites.relay_service import IMAGE, relay_files, write_relay
from tests.suites.verdicts import kinds_ruled

FOREIGN_IMAGE = foreign_image_name(DEFAULT_KAFKA)
STAND_IN_PORT = 18000
OUTAGES = (
    "scenario.yaml --brokers 3 --app-cases group-coordinator-killed,endpoint-times-out,"
    "dependency-cut,dependency-paused,dependency-killed"
)
JOB = {
    "image": IMAGE,
    "entrypoint": ["python3", "-c", "import socket; print('found', socket.gethostbyname('relay'))"],
    "depends_on": ["relay"],
}
LONE_BROKER = {"abandons": "mailer", "broker_image": FOREIGN_IMAGE}
STREAMS = EXAMPLES / "streams"
JAVA = ["java", "-Xmx192m", "-cp", "/app/classes:/app/dependency/*"]
COUNTS = {
    "image": FOREIGN_IMAGE,
    "entrypoint": [*JAVA, "Counts", "exactly_once_v2"],
    "init": True,
    "volumes": [f"{STREAMS}/target:/app:ro"],
    "depends_on": ["kafka-1"],
}


def write_relay_with_a_lone_broker(folder):
    build_foreign_image(DEFAULT_KAFKA)
    write_relay(folder, **LONE_BROKER)


def build_counts(_folder):
    require_maven()
    build_foreign_image(DEFAULT_KAFKA)
    build = ["mvn", "-q", "compile", "dependency:copy-dependencies"]
    subprocess.run(build, cwd=STREAMS, check=True)


def permits_the_vanished_rows(outcome):
    assert ("app-missing", "vanished") in kinds_ruled(outcome.report, "permitted")


def lets_the_job_find_the_relay(outcome):
    assert "found" in (outcome.run_dir.path / "app" / "service-job.log").read_text()


def injects_four_kinds_of_fault(outcome):
    assert len({fault.name for fault in outcome.report.faults}) == 4


def observes_only_the_isolation_of_the_program(outcome):
    # Followers fetch on the same listener, with read_uncommitted.
    assert list(outcome.report.app["settings"]["isolation"]) == ["read_committed"]


def keeps_the_log_of_the_second_instance(outcome):
    assert (outcome.run_dir.path / "app" / "instance-1.log").stat().st_size


EXPERIMENTS = {
    **{
        f"data lost by a killed store is no loss of the relay, {network}": Experiment(
            flags=f"{OUTAGES} {egress}",
            files=relay_files(STAND_IN_PORT),
            prepare=write_relay,
            expects=valid,
            checks=[states_are(*["passed"] * 5), permits_the_vanished_rows],
        )
        for network, egress in {
            "confined": "",
            "with egress": "--compose-egress relay --compose-egress store",
        }.items()
    },
    "a job that depends on the relay starts after it": Experiment(
        flags="scenario.yaml --brokers 3 --app-cases sigterm --compose-service job",
        files=relay_files(STAND_IN_PORT, others={"job": JOB}),
        prepare=lambda folder: write_relay(folder, others={"job": JOB}),
        expects=valid,
        checks=[lets_the_job_find_the_relay],
    ),
    "a lone broker without an id runs, and the result names the flag": Experiment(
        flags="scenario.yaml --app-cases group-coordinator-killed,endpoint-fails",
        files=relay_files(STAND_IN_PORT, **LONE_BROKER),
        prepare=write_relay_with_a_lone_broker,
        expects=invalid("app-missing"),
        shows=["use --brokers 3 with replicated topics"],
        checks=[states_are("not tried", "failed")],
    ),
    "Kafka Streams is valid as a service beside the example brokers": Experiment(
        flags=f"{flag('compose', EXAMPLES / 'compose.yaml')} --compose app.yaml "
        "--app-service counts --app-input orders --app-output counts --guarantee exactly-once "
        "--faults app_kill,app_pause,app_wipe,app_scale --duration 40s --seed 1",
        files={"app.yaml": yaml.safe_dump({"services": {"counts": COUNTS}})},
        variables={"KAFKA_IMAGE": FOREIGN_IMAGE},
        prepare=build_counts,
        expects=valid,
        checks=[
            injects_four_kinds_of_fault,
            observes_only_the_isolation_of_the_program,
            keeps_the_log_of_the_second_instance,
        ],
        is_alone=True,
    ),
}
