"""Clusters with TLS and SASL: clients get in, faults are seen, and no secret is left behind."""

import json
import os
import subprocess
import sys
from collections.abc import Collection
from pathlib import Path

import pytest

from harness.core.verdict import Verdict
from harness.core.version import DEFAULT_KAFKA
from harness.core.wait import wait_until
from harness.security.client_properties import read_client_properties
from tests.key_stores import KEY_PASSWORD, STORE_PASSWORD, write_stores
from tests.suites.verdicts import assert_nothing_new

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "compose.yaml"

CUT_OFF = ("--faults", "broker_kill,partition,client_link")

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


@pytest.mark.parametrize(
    "flags",
    [
        ("--security", "sasl_ssl", *CUT_OFF),
        ("--security", "sasl_plaintext", "--sasl", "plain", "--kafka", "2.8.1", *CUT_OFF),
        # No client_link: a late request may commit the next transaction (KAFKA-17754).
        ("--security", "ssl", "--workload", "transactional", "--faults", "broker_kill,partition"),
    ],
    ids=["sasl_ssl", "sasl_plaintext of ZooKeeper", "ssl"],
)
def test_a_run_on_a_secured_cluster_keeps_no_secret(tmp_path: Path, flags: tuple[str, ...]) -> None:
    private, store = tmp_path / "private", tmp_path / "runs"
    private.mkdir()
    with (tmp_path / "out").open("wb") as out:
        run = subprocess.Popen(
            [
                sys.executable,
                "-m",
                "kafka_chaos.cli.main",
                "run",
                *flags,
                "--duration",
                "20s",
                "--seed",
                "5",
                "--json",
                "--store",
                str(store),
            ],
            stdout=subprocess.PIPE,
            stderr=out,
            env={**os.environ, "CI": "1", "TMPDIR": str(private)},
        )
    with run:
        files = wait_until(
            lambda: list(private.glob("kafka-chaos-clients-*/*.properties")),
            timeout_s=300,
            what="the files of clients",
        )
        secrets = {line for file in files for line in secrets_in(file.read_text())}
        document, _ = run.communicate(timeout=600)

    verdict = json.loads(document)
    # Transactions meet known defects of Kafka now and then (docs/results/findings.md).
    due = assert_nothing_new(store / "latest") if "transactional" in flags else Verdict.VALID
    assert (run.returncode, verdict["verdict"]) == (due.exit_code, due.name), verdict["reasons"]
    assert verdict["counts"]["acked"] > 100
    assert all(fault["proven"] for fault in verdict["faults"])
    assert not [file for file in files if file.exists()]
    everything = [*store.rglob("*"), tmp_path / "out"]
    assert found(secrets, everything) == []
    assert not found(secrets, [tmp_path / "out"])


LOGIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SECRET = "hush-hush-17"  # noqa: S105 (of a cluster that is gone in a minute)


def test_a_custom_cluster_accepts_a_client_with_its_properties(
    tmp_path: Path, foreign_image: str
) -> None:
    text = EXAMPLE.read_text()
    text = text.replace("PLAINTEXT_HOST:PLAINTEXT", "HOST:SASL_PLAINTEXT")
    text = text.replace("PLAINTEXT_HOST", "HOST").replace(
        "  KAFKA_LOG_DIRS",
        "  KAFKA_SASL_ENABLED_MECHANISMS: PLAIN\n"
        "  KAFKA_LISTENER_NAME_HOST_PLAIN_SASL_JAAS_CONFIG: "
        f"'{LOGIN} user_alice=\"{SECRET}\";'\n"
        "  KAFKA_LOG_DIRS",
    )
    (tmp_path / "theirs.yaml").write_text(text)
    (tmp_path / "client.properties").write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        f'sasl.jaas.config={LOGIN} username="alice" password="{SECRET}";\n'
    )
    store = tmp_path / "runs"

    done = subprocess.run(
        [
            sys.executable,
            "-m",
            "kafka_chaos.cli.main",
            "run",
            "--compose",
            str(tmp_path / "theirs.yaml"),
            "--client-config",
            str(tmp_path / "client.properties"),
            "--duration",
            "20s",
            "--seed",
            "7",
            "--faults",
            "broker_kill,client_link",
            "--json",
            "--store",
            str(store),
        ],
        capture_output=True,
        text=True,
        timeout=900,
        check=False,
        env={**os.environ, "CI": "1", "KAFKA_IMAGE": foreign_image},
    )

    assert done.returncode == 0, done.stdout + done.stderr
    assert json.loads(done.stdout)["counts"]["acked"] > 1000
    folder = (store / "latest").resolve()
    assert "(hidden: a secret)" in (folder / "compose.yaml").read_text()
    assert found([SECRET], list(folder.rglob("*"))) == []
    assert SECRET not in done.stdout + done.stderr


@pytest.mark.parametrize("client", [(), ("--client", f"java:{DEFAULT_KAFKA}")], ids=["", "Java"])
def test_jks_stores_with_a_client_certificate_and_custom_client_settings(
    tmp_path: Path, foreign_image: str, client: tuple[str, ...]
) -> None:
    tls = tmp_path / "tls"
    tls.mkdir()
    write_stores(tls)
    settings = {
        "ssl.keystore.location": "/tls/own.jks",
        "ssl.keystore.password": STORE_PASSWORD,
        "ssl.key.password": KEY_PASSWORD,
        "ssl.truststore.location": "/tls/trust.jks",
        "ssl.truststore.password": STORE_PASSWORD,
    }
    of_brokers = "".join(
        f"  KAFKA_{name.upper().replace('.', '_')}: {value}\n" for name, value in settings.items()
    )
    text = EXAMPLE.read_text().replace("PLAINTEXT_HOST:PLAINTEXT", "HOST:SSL")
    text = text.replace("PLAINTEXT_HOST", "HOST").replace(
        "  KAFKA_LOG_DIRS", f"  KAFKA_SSL_CLIENT_AUTH: required\n{of_brokers}  KAFKA_LOG_DIRS"
    )
    text = text.replace("x-settings:", f"  volumes: ['{tls}:/tls:ro']\n\nx-settings:")
    (tmp_path / "theirs.yaml").write_text(text)
    (tmp_path / "client.properties").write_text(
        "security.protocol=SSL\ngroup.id=ignored\n"
        + "".join(f"{name}={value.removeprefix('/')}\n" for name, value in settings.items())
    )

    done = subprocess.run(
        [
            sys.executable,
            "-m",
            "kafka_chaos.cli.main",
            "run",
            *client,
            "--compose",
            str(tmp_path / "theirs.yaml"),
            "--client-config",
            str(tmp_path / "client.properties"),
            "--duration",
            "20s",
            "--seed",
            "7",
            "--producer-config",
            "request.timeout.ms=4000",
            "--producer-config",
            "retry.backoff.ms=200",
            "--consumer-config",
            "client.rack=a",
            "--consumer-config",
            "fetch.max.wait.ms=250",
            "--consumer-config",
            "auto.offset.reset=latest",
            "--consumer-config",
            "request.timeout.ms=20000",
            "--faults",
            "broker_kill",
            "--json",
            "--store",
            str(tmp_path / "runs"),
        ],
        capture_output=True,
        text=True,
        timeout=900,
        check=False,
        env={**os.environ, "CI": "1", "KAFKA_IMAGE": foreign_image},
    )

    assert done.returncode == 0, done.stdout + done.stderr
    assert json.loads(done.stdout)["counts"]["acked"] > 300
    folder = (tmp_path / "runs" / "latest").resolve()
    key = read_client_properties(tmp_path / "client.properties")["ssl.key.pem"].splitlines()[2]
    assert found([key, STORE_PASSWORD, KEY_PASSWORD], list(folder.rglob("*"))) == []
    assert done.stderr.count("group.id") == 1
    contract = json.loads((folder / "run.json").read_text())["settings"]["contract"]
    assert contract["request_timeout_ms"] == 4000
    assert "client.rack" in (folder / "clients" / "process-100.json").read_text()
    assert "client.rack" not in (folder / "clients" / "process-300.json").read_text()


def secrets_in(properties: str) -> list[str]:
    """The passwords in a file of client properties; none of a cluster that has TLS alone."""
    return [part.split('"')[0] for part in properties.split('password="')[1:]]


def found(secrets: Collection[str], files: Collection[Path]) -> list[str]:
    """The files that hold a secret."""
    return [
        str(file)
        for file in files
        if file.is_file() and any(secret.encode() in file.read_bytes() for secret in secrets)
    ]
