"""Suggests the `app-dump` command for a database in a Compose file."""

import re
import shlex
from pathlib import Path

from harness.cli.scenario_file import FILL_IN
from harness.cluster.compose_files.broker_config import read_mounted
from harness.cluster.compose_files.services import Service, image_name

# One search returns at most 10,000 documents, so it scrolls. The images have curl, but no jq.
_SCROLL = (
    "set -e; get() { curl -fsSk -u {login} {scheme}://localhost:9200/$1; }; "
    "index={name}; get $index/_refresh >/dev/null; "
    'page=$(get "$index/_search?scroll=30s&size=10000"); '
    'while printf %s "$page" | grep -q \\"_index\\"; do '
    'printf "%s\\n" "$page" | sed "s/{._index.:/\\n&/g"; '
    'page=$(get "_search/scroll?scroll=30s&scroll_id=$(printf %s "$page" | cut -d\\" -f4)"); done'
)
_DUMPS = {
    "postgres(?!t)|postgis|timescale|pgvector": (
        "psql -U {user} -d {database} -Atc 'SELECT * FROM {name}'"
    ),
    "mysql|mariadb": """sh -c '{client} -p${password} -Ne "SELECT * FROM {schema}.{name}"'""",
    "mongo": "mongoexport --quiet --db {name} --collection {name}",
    "redis|valkey": "redis-cli --scan",
    "clickhouse": "clickhouse-client -q 'SELECT * FROM {schema}.{name}'",
    "elasticsearch": f"sh -c '{_SCROLL}'".replace("{login}", "elastic:$ELASTIC_PASSWORD"),
    "opensearch": f"sh -c '{_SCROLL}'".replace(
        "{login}", "admin:$OPENSEARCH_INITIAL_ADMIN_PASSWORD"
    ),
}
"""By a pattern for the product."""
_TOOL = re.compile(r"exporter|express|commander|insight|dashboards|keeper|admin|operator|\bui\b")
_MARIADB = "MARIADB_ROOT_PASSWORD"
_SCHEMAS = ("MYSQL_DATABASE", "MARIADB_DATABASE", "CLICKHOUSE_DB")


def dump_command(name: str, service: Service, *, uses_tls: bool = False) -> str | None:
    """Return a command with FILL_IN for what the file does not show; None for other services."""
    product, variables = _product(name, service), service.get("environment") or {}
    command = next((_DUMPS[each] for each in _DUMPS if re.search(each, product)), None)
    if command is None or _TOOL.search(product):
        return None
    user = variables.get("POSTGRES_USER") or "postgres"
    values = {
        "name": FILL_IN,
        "user": user,
        "database": variables.get("POSTGRES_DB") or user,
        "schema": next(
            filter(None, map(variables.get, _SCHEMAS)),
            "default" if "clickhouse" in product else FILL_IN,
        ),
        "client": "mariadb" if "mariadb" in product else "mysql",
        "password": _MARIADB if _MARIADB in variables else "MYSQL_ROOT_PASSWORD",
        "scheme": "https" if uses_tls else "http",
    }
    command = re.sub(r"\{(\w+)\}", lambda match: shlex.quote(values[match[1]]), command)
    return f"docker compose exec -T {name} {command}"


def _product(name: str, service: Service) -> str:
    """Return the last part of the name of the image, or of the one that it is built from."""
    images = [service.get("image")]
    if build := service.get("build"):
        file = Path(build.get("context", ""), build.get("dockerfile") or "Dockerfile")
        text = build.get("dockerfile_inline") or read_mounted(file) or ""
        base = re.findall(r"(?im)^FROM\s+(?:--\S+\s+)*([^\s$]+)", text)[-1:]
        images = base or [*images, name]
    return " ".join(image_name({"image": each}).rpartition("/")[2] for each in images)
