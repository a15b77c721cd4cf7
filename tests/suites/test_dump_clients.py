"""The dumps that `init` suggests, and other forms of the same clients, on real databases."""

import json
import math
import re
import shlex
import subprocess
import uuid
from contextlib import contextmanager

import pytest
import yaml

from harness.app_records.dumps import DumpReader
from harness.core.errors import UsageError
from harness.core.wait import wait_until
from kafka_chaos.cli.scenario_file import FILL_IN
from kafka_chaos.cli.service_scenario import compose_scenario
from tests.suites.example_overrides import example_image

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

NOTES = [
    None,
    "",
    "NULL",
    "\\N",
    "007",
    '"rush',
    "it's",
    "a\tb",
    "a\nb",
    "a,b|c;d",
    " é😀 ",
    "a\\n",
]
LOGIN = "a made-up $ecret"


class Database:
    """The service `db` of a Compose file, without a network."""

    def __init__(self, folder, image, variables):
        self._folder, self._project = folder, f"kafka-chaos-test-{uuid.uuid4().hex[:8]}"
        variables = {name: value.replace("$", "$$") for name, value in variables.items()}
        own = {"image": image, "environment": variables, "labels": {"kafka-chaos": "1"}}
        services = {"kafka": {"image": "apache/kafka"}, "app": {"image": "app"}, "db": own}
        own |= {"network_mode": "none", "stop_grace_period": "0s"}
        (folder / "compose.yaml").write_text(yaml.safe_dump({"services": services}))
        scenario = compose_scenario([folder / "compose.yaml"], ["app"], folder / "scenario.yaml")
        (line,) = re.findall(r"(?m)^# (app-dump: .*)", scenario)
        self.suggestion = yaml.safe_load(line)["app-dump"].replace(FILL_IN, "notes")

    def run(self, command, text="", *, check=True):
        return subprocess.run(
            ["sh", "-c", f"export COMPOSE_PROJECT_NAME={self._project}; {command}"],
            input=text.encode(),
            cwd=self._folder,
            capture_output=True,
            check=check,
            timeout=120,
        )

    def rows(self, command):
        return [row for _, row in DumpReader(command).read(self.run(command).stdout)]


@contextmanager
def started(folder, stage, variables, ping):
    database = Database(folder, example_image(stage), variables)
    try:
        database.run("docker compose up --detach db")
        wait_until(
            lambda: not database.run(ping, check=False).returncode,
            timeout_s=120,
            interval_s=0.5,
            what=stage,
        )
        yield database
    finally:
        database.run("docker compose down --volumes")


def inserted(notes):
    """Return the SQL for the notes. A backslash must not be special."""
    literals = ("NULL" if n is None else "'{}'".format(n.replace("'", "''")) for n in notes)
    values = ", ".join(f"({n}, {literal}, 99.50)" for n, literal in enumerate(literals))
    return f"DELETE FROM notes; INSERT INTO notes VALUES {values};"


def expected(notes):
    return [{"t": n, "order": note, "price": 99.5} for n, note in enumerate(notes)]


PSQL = "docker compose exec -T db psql -U postgres -v ON_ERROR_STOP=1"
MARIADB = "docker compose exec -T db mariadb --default-character-set=utf8mb4 shop"
SELECT = "'SELECT * FROM notes'"


def test_postgresql(tmp_path):
    with started(tmp_path, "postgres", {}, f"{PSQL} -c 'SELECT 1'") as db:
        assert db.run(db.suggestion, check=False).returncode, "the table does not exist"
        db.run(PSQL, 'CREATE TABLE notes (t int, "order" text, price numeric(5, 2))')
        assert db.rows(db.suggestion) == []
        db.run(PSQL, inserted(NOTES))

        assert db.rows(db.suggestion) == expected(NOTES)
        for options in ("HEADER", "FORMAT csv, HEADER, FORCE_QUOTE *"):
            assert db.rows(f"{PSQL} -c 'COPY notes TO STDOUT ({options})'") == expected(NOTES)
        with pytest.raises(UsageError, match="for display"):
            db.rows(f"{PSQL} -c {SELECT}")
        with pytest.raises(UsageError, match="3 cells"):
            db.rows(f"{PSQL} -Ac {SELECT}")

        db.run(PSQL, inserted(plain := [None, "NULL", '"rush', "a,b", "a\tb", "007"]))
        for flag in ("-A", "--csv"):
            assert db.rows(f"{PSQL} {flag} -c {SELECT}") == expected(plain)
        floats = db.rows(f"{PSQL} -Atc \"SELECT unnest('{{1e20,-Infinity}}'::float8[])\"")
        assert floats == [{"c1": 1e20}, {"c1": -math.inf}]


def test_mariadb(tmp_path):
    variables = {"MARIADB_DATABASE": "shop", "MARIADB_USER": "clerk", "MARIADB_PASSWORD": LOGIN}
    with started(tmp_path, "mariadb", variables, f"{MARIADB} -e 'SELECT 1'") as db:
        assert db.run(db.suggestion, check=False).returncode, "the table does not exist"
        db.run(MARIADB, "CREATE TABLE notes (t int, `order` text, price decimal(5, 2))")
        assert db.rows(db.suggestion) == []
        db.run(MARIADB, f"SET sql_mode = NO_BACKSLASH_ESCAPES; {inserted(NOTES)}")

        assert db.rows(db.suggestion) == expected(NOTES)
        in_batch = [None if note == "NULL" else note for note in NOTES]
        assert db.rows(f"{MARIADB} -e {SELECT}") == expected(in_batch)
        with pytest.raises(UsageError, match="for display"):
            db.rows(f"{MARIADB} --table -e {SELECT}")

        db.run(MARIADB, "DROP TABLE notes; CREATE TABLE notes (paid bit, id binary(16), raw blob)")
        db.run(MARIADB, f"INSERT INTO notes VALUES (1, 0x{'f0' * 16}, 0xff00)")
        assert db.rows(db.suggestion) == [
            {"paid": 1, "id": str(uuid.UUID("f0" * 16)), "raw": "FF00"}
        ]


def test_redis(tmp_path):
    client = f"docker compose exec -T db redis-cli -e -a {shlex.quote(LOGIN)}"
    with started(tmp_path, "redis", {"REDIS_PASSWORD": LOGIN}, f"{client} PING") as db:
        assert db.rows(db.suggestion) == []
        texts = [json.dumps(note, ensure_ascii=False) for note in NOTES[1:]]
        commands = [f"SET {n} {text}\nHSET h {n} {text}" for n, text in enumerate(texts)]
        db.run(client, "\n".join([*commands, f"RPUSH l {' '.join(texts)}\nSADD s a\nZADD z 5 a\n"]))

        rows = {row.pop("key"): row for row in db.rows(db.suggestion)}

    by_number = {str(n): note for n, note in enumerate(NOTES[1:])}
    assert rows == {
        **{n: {"type": "string", "value": note} for n, note in by_number.items()},
        "h": {"type": "hash", "fields": by_number},
        "l": {"type": "list", "items": NOTES[1:]},
        "s": {"type": "set", "items": ["a"]},
        "z": {"type": "zset", "fields": {"a": "5"}},
    }
