"""`init --compose` finds the programs, their cluster and their topics, and its hints are valid."""

import re
from pathlib import Path

import pytest
import yaml

from kafka_chaos.cli.program_hints import ComposeSurvey
from kafka_chaos.cli.topic_hints import topic_hints

TOPICS = {"INPUT_TOPIC": "orders", "OUTPUT_TOPIC": "invoices"}


def broker(name):
    properties = {
        "NODE_ID": "1",
        "PROCESS_ROLES": "broker,controller",
        "CONTROLLER_QUORUM_VOTERS": f"1@{name}:9093",
        "CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
        "ADVERTISED_LISTENERS": f"PLAINTEXT://{name}:9092",
    }
    variables = {f"KAFKA_{key}": value for key, value in properties.items()}
    return {name: {"image": "apache/kafka:4.0.0", "environment": variables}}


def service(image="example/program", *awaited, **variables):
    conditions = {name: {"condition": "service_started"} for name in awaited}
    return {"image": image, "depends_on": conditions, "environment": variables}


@pytest.fixture
def init(invoke):
    """Return the exit code, the draft and the message."""

    def run(services, *flags):
        Path("scenario.yaml").unlink(missing_ok=True)
        Path("compose.yaml").write_text(yaml.safe_dump({"services": services}))
        code, _, err = invoke("init", "--compose", "compose.yaml", *flags)
        return code, "" if code else Path("scenario.yaml").read_text(), err

    return run


@pytest.fixture
def validate(invoke):
    def run(draft):
        Path("scenario.yaml").write_text(draft.replace("app-record: FILL_IN", "app-record: '{id}'"))
        return invoke("validate", "scenario.yaml")

    return run


def programs_among(services):
    return ComposeSurvey({"services": broker("kafka") | services}).programs(None)


@pytest.mark.parametrize(
    "program",
    [
        service("example/billing:1", "kafka"),
        service("example/redis-writer", BROKERS="kafka:9092"),
        service("example/manager", KAFKA_HOST="kafka"),
        service("python:3.13") | {"command": ["python", "app.py", "--servers=kafka:9092"]},
        service("example/billing", "create-topics"),
        service("example/billing") | {"links": ["kafka"]},
        service("example/billing", **TOPICS),
    ],
)
def test_a_service_that_waits_for_a_broker_or_names_one_is_a_program(program):
    others = {
        "create-topics": service("example/tools", "kafka"),
        "frontend": service("example/frontend", "billing", MQTT_TOPIC="alerts"),
    }

    assert programs_among({"billing": program, **others}) == ["billing"]


@pytest.mark.parametrize(
    "image",
    [
        "confluentinc/cp-zookeeper:7.6.1",
        "confluentinc/cp-kafka-connect",
        "quay.io/debezium/connect:3.0",
        "ghcr.io/kafbat/kafka-ui",
        "obsidiandynamics/kafdrop",
        "danielqsj/kafka-exporter",
        "docker.redpanda.com/redpandadata/console",
        "postgres:17",
        "redis/redis-stack-server",
        "grafana/grafana",
        "busybox",
    ],
)
def test_a_stock_server_is_no_program_although_it_shares_the_variables(image):
    shared = TOPICS | {"BROKERS": "kafka:9092"}

    services = {"billing": service(**shared), "other": service(image, "kafka", **shared)}

    assert programs_among(services) == ["billing"]


def test_an_unknown_server_that_only_shares_the_variables_of_its_client_is_no_program():
    shared = TOPICS | {"BROKERS": "kafka:9092"}

    services = {"billing": service("b", "store", **shared), "store": service("ravendb", **shared)}

    assert programs_among(services) == ["billing"]


@pytest.mark.parametrize(
    ("reads", "writes"),
    [
        ("input", "output"),
        ("IN", "OUT"),
        ("INTOPIC", "OUTTOPIC"),
        ("SOURCETOPIC", "TARGETTOPIC"),
        ("TOPICIN", "TOPICSOUT"),
        ("inputTopics", "app.output-topic"),
        ("KAFKA_SOURCE", "KAFKA_DESTINATION"),
        ("CONSUME_FROM", "PRODUCE_TO"),
        ("SUBSCRIBE_TO", "PUBLISH_TO"),
        ("READ_TOPIC", "WRITE_TOPIC"),
        ("TOPIC_FROM", "TOPIC_TO"),
        ("BILLING_INPUT", "BILLING_OUTPUT_QUEUE"),
        ("INBOUND_CHANNEL", "DLQ"),
        (
            "SPRING_CLOUD_STREAM_BINDINGS_PROCESS_IN_0_DESTINATION",
            "spring.cloud.stream.bindings.output.destination",
        ),
    ],
)
def test_a_variable_that_says_the_direction_is_a_guess(reads, writes):
    hints = topic_hints(service(**{reads: "orders", writes: "invoices"}))

    assert [(h.role, *h.topics) for h in hints] == [("input", "orders"), ("output", "invoices")]


def test_a_flag_that_says_the_direction_is_a_guess():
    hints = topic_hints({"command": ["relay", "--in", "orders", "--output-topic=invoices", "-v"]})

    assert [(h.role, *h.topics) for h in hints] == [("input", "orders"), ("output", "invoices")]


def test_other_places_and_secrets_are_not_taken_for_topics():
    variables = {
        "INPUT_FORMAT": "avro",
        "LOG_OUTPUT": "journal",
        "OUTPUT": "stdout",
        "INPUT": "orders.csv",
        "SOURCE": "db",
        "CHECK_OUT": "noon",
        "CONSUMER_NAME": "billing",
        "INPUT_TOKEN": "hunter2",
        "SNS_TOPIC": "alerts",
    }

    assert topic_hints(service(**variables), hosts={"db"}) == []


def test_the_cluster_is_the_one_that_the_programs_name_or_the_flag_chooses(init, validate):
    services = broker("main") | broker("standby")
    services["billing"] = service("example/billing", "main", BROKERS="standby:9092", **TOPICS)

    _, draft, _ = init(services)

    assert yaml.safe_load(draft)["compose-cluster"] == "standby"
    assert validate(draft)[0] == 0

    services["mailing"] = service("example/mailing", "main", **TOPICS)
    code, _, err = init(services)
    offered = re.findall(r"--compose-cluster \w+", err)
    drafts = [yaml.safe_load(init(services, *flag.split())[1]) for flag in offered]

    assert code == 2
    assert [(each["compose-cluster"], each["app-service"]) for each in drafts] == [
        ("main", "mailing"),
        ("standby", "billing"),
    ]


def test_each_suggested_dump_of_a_pipeline_is_valid(init, validate):
    services = broker("kafka") | {
        "billing": service("example/billing", "kafka", "mailing", **TOPICS, URL="http://mailing"),
        "mailing": service("example/mailing", "kafka", "db", INPUT_TOPIC="invoices"),
        "db": service("postgres"),
    }
    _, draft, _ = init(services)
    dumps = re.findall(r"(?m)^# (app-dump: .*)", draft)

    assert [re.search(r"-T (\S+)", each)[1] for each in dumps] == ["mailing-instance-0", "db"]
    assert "app-endpoint" not in draft
    for dump in dumps:
        filled = draft.replace("output: FILL_IN", "output: dump") + dump.replace("FILL_IN", "mail")
        code, _, err = validate(filled)
        assert code == 0, err


def test_a_remedy_that_is_a_setting_of_the_run_is_noted_in_the_draft(init, validate):
    services = broker("kafka") | {"billing": service("example/billing", "kafka", **TOPICS)}
    variables = services["kafka"]["environment"]
    variables |= {
        key: text.replace("PLAINTEXT", "SASL_PLAINTEXT") for key, text in variables.items()
    }
    variables["KAFKA_SASL_ENABLED_MECHANISMS"] = "PLAIN"
    variables["KAFKA_AUTHORIZER_CLASS_NAME"] = "StandardAuthorizer"
    login = (
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password=b"
    )
    Path("client.properties").write_text(login)

    code, draft, _ = init(services)

    assert code == 0
    assert "--client-config" in draft
    code, _, err = validate(f"{draft}client-config: client.properties\n")
    assert code == 0, err


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--app-service biling", "biling is not a service; choose your program (billing)"),
        ("--app-service kafka", "part of the Kafka cluster"),
        ("--compose-cluster billing", "not a Kafka node: choose --compose-cluster kafka"),
    ],
)
def test_a_wrong_name_is_rejected(flags, message, init):
    code, _, err = init(broker("kafka") | {"billing": service("b", "kafka")}, *flags.split())

    assert code == 2
    assert message in err
