"""The logins of the dumps that `init` suggests, and the services that get one."""

import pytest

from harness.core.app.exec_targets import exec_targets
from harness.core.secrets.commands import hide_passwords
from kafka_chaos.cli.dump_hints import dump_command, used_database


@pytest.mark.parametrize(
    ("image", "variables", "part"),
    [
        ("postgres", "POSTGRES_PASSWORD=tiger", "db psql -U postgres -d postgres -XAtc"),
        ("postgres", "POSTGRES_USER=clerk", "-U clerk -d clerk"),
        (
            "example/postgresql:16",
            "POSTGRESQL_USER=clerk POSTGRESQL_PASSWORD=tiger POSTGRESQL_DATABASE=ledger",
            'PGPASSWORD="$POSTGRESQL_PASSWORD" psql -U clerk -d ledger',
        ),
        ("bitnami/postgresql", "POSTGRES_PASSWORD=tiger", 'PGPASSWORD="$POSTGRES_PASSWORD"'),
        ("mysql", "MYSQL_ROOT_PASSWORD=tiger MYSQL_USER=clerk", 'ROOT_PASSWORD" mysql -u root'),
        ("mysql", "MYSQL_USER=clerk MYSQL_PASSWORD=tiger", '"$MYSQL_PASSWORD" mysql -u clerk'),
        ("mariadb", "MARIADB_ROOT_PASSWORD_FILE=/p", '"$(cat $MARIADB_ROOT_PASSWORD_FILE)"'),
        (
            "mongo",
            "MONGO_INITDB_ROOT_USERNAME=clerk MONGO_INITDB_ROOT_PASSWORD=tiger",
            '-u clerk -p "$MONGO_INITDB_ROOT_PASSWORD" --authenticationDatabase admin',
        ),
        ("valkey/valkey", "VALKEY_PASSWORD=tiger", '"$VALKEY_PASSWORD" valkey-cli'),
        (
            "clickhouse/clickhouse-server",
            "CLICKHOUSE_USER=clerk CLICKHOUSE_PASSWORD=tiger",
            '--user clerk --password "$CLICKHOUSE_PASSWORD"',
        ),
    ],
)
def test_a_dump_has_the_login_of_the_file_without_its_password(image, variables, part):
    environment = dict(each.split("=") for each in variables.split())

    command = dump_command("db", {"image": image, "environment": environment})

    assert part in command
    assert "tiger" not in command
    assert hide_passwords(command) == command
    assert list(exec_targets(command)) == ["db"]


def test_a_password_in_the_command_of_redis_is_left_to_the_user():
    command = dump_command("db", {"image": "redis", "command": ["--requirepass", "tiger"]})

    assert "REDISCLI_AUTH=FILL_IN redis-cli" in command


@pytest.mark.parametrize(
    ("image", "as_dependency", "as_program"),
    [
        ("postgres:17", True, True),
        ("clickhouse/clickhouse-server", True, True),
        ("timescale/timescaledb-ha", True, False),
        ("example/shop-postgres", True, False),
        ("example/orders-to-postgres", False, False),
        ("example/mongo_sink", False, False),
        ("example/kafka2redis", False, False),
        ("postgrest/postgrest", False, False),
    ],
)
def test_a_program_that_is_named_after_its_database_is_none(image, as_dependency, as_program):
    commands = [dump_command("a", {"image": image}, is_program=each) for each in (False, True)]

    assert list(map(bool, commands)) == [as_dependency, as_program]


@pytest.mark.parametrize(
    ("variables", "database"),
    [
        ({"URL": "jdbc:mysql://db:3306/ledger?useSSL=false"}, "ledger"),
        ({"CACHE": "redis://cache/3", "URL": "mongodb://u:p@db,db2:1/ledger"}, "ledger"),
        ({"DSN": "u:p@tcp(db:3306)/ledger"}, "ledger"),
        ({"DSN": "Database=ledger;Host=db;Username=u"}, "ledger"),
        ({"PGHOST": "db", "PGDATABASE": "ledger"}, "ledger"),
        ({"DB_HOST": "db2", "DB_NAME": "other", "URL": "postgres://db2/other"}, ""),
        ({"HOST": "db", "NAME": "billing", "URL": "http://db:8123/ping"}, ""),
    ],
)
def test_the_database_is_the_one_that_the_program_names(variables, database):
    assert used_database({"environment": variables}, {"db"}) == database


@pytest.mark.parametrize(
    ("image", "part"),
    [
        ("postgres", "-d 7"),
        ("mysql", "-D 7"),
        ("mongo", "--db 7"),
        ("redis", "-n 7"),
        ("clickhouse", "FROM 7."),
    ],
)
def test_a_dump_reads_that_database(image, part):
    assert part in dump_command("db", {"image": image}, database="7")


def test_clickhouse_is_read_as_after_its_merges():
    assert "--final=1" in dump_command("db", {"image": "clickhouse"})
