"""Suggests the `app-dump` command for a database in a Compose file.

Each command prints JSON, which has names and types, and tells null from empty text.
"""

import re
import shlex
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

from harness.cluster.docker.compose_files.broker_config import read_mounted
from harness.cluster.docker.compose_files.services import Service, command_of, image_name
from kafka_chaos.cli.scenario_file import FILL_IN

# One search returns at most 10,000 documents, so it scrolls. The images have curl, but no jq.
_SCROLL = (
    "set -e; get() { curl -fsSk -u {login} {scheme}://localhost:9200/$1; }; "
    "index={name}; get $index/_refresh >/dev/null; "
    'page=$(get "$index/_search?scroll=30s&size=10000"); '
    'while printf %s "$page" | grep -q \\"_index\\"; do '
    'printf "%s\\n" "$page" | sed "s/{._index.:/\\n&/g"; '
    'page=$(get "_search/scroll?scroll=30s&scroll_id=$(printf %s "$page" | cut -d\\" -f4)"); done'
)
# JSON_OBJECT needs the names of the columns, and gives no usable JSON for bits and bytes.
_MYSQL_VALUES = (
    ("bit.*", "@+0"),
    (
        "binary(16)",
        "LOWER(INSERT(INSERT(INSERT(INSERT(HEX(@),21,0,~),17,0,~),13,0,~),9,0,~))",
    ),
    (
        r"[a-z]*\(binary\|blob\).*",
        "IF(HEX(CONVERT(@ USING utf8mb4))=HEX(@),CONVERT(@ USING utf8mb4),HEX(@))",
    ),
    (".*", "@"),
)
"""By a pattern for a column's type, its value. @ is the column, and ~ a hyphen."""
_MYSQL = (
    'set -e; sql() { {client} --default-character-set=utf8mb4 -NBre "$1"; }; table={name}; '
    'columns=$(sql "SHOW COLUMNS FROM $table"); '
    r"""pairs=$(printf "%s\n" "$columns" | cut -f1,2 | sed "{values}" | paste -sd, -); """
    'sql "SELECT JSON_OBJECT($pairs) FROM $table"'
)
# A key is one line, so that an id in its name counts once.
_REDIS = (
    "local rows = {} for _, key in ipairs(redis.call('KEYS', ARGV[1])) do "
    "local row = {key = key, type = redis.call('TYPE', key).ok} "
    "local function fields(...) local all = redis.call(...) row.fields = {} "
    "for n = 1, #all, 2 do row.fields[all[n]] = all[n + 1] end end "
    "if row.type == 'string' then row.value = redis.call('GET', key) "
    "elseif row.type == 'hash' then fields('HGETALL', key) "
    "elseif row.type == 'zset' then fields('ZRANGE', key, 0, -1, 'WITHSCORES') "
    "elseif row.type == 'list' then row.items = redis.call('LRANGE', key, 0, -1) "
    "elseif row.type == 'set' then row.items = redis.call('SMEMBERS', key) end "
    "rows[#rows + 1] = cjson.encode(row) end return rows"
)
_TOOL = re.compile(
    r"exporter|express|commander|insight|dashboards|keeper|admin|operator|postgrest|connect|migrat"
    r"|(?<![a-z])(ui|to|from|sink|source|writer|loader|consumer|producer|worker|sync|api|app)\b"
    r"|[a-z]2[a-z]"
)
"""Words in the name of an image that uses a database, and is none."""


class _Database:
    """Builds the commands. They refer to a password by its variable, and never have its value."""

    def __init__(self, product: str, service: Service, *, uses_tls: bool, database: str) -> None:
        self._database = database and shlex.quote(database)
        self._product, self._service, self._uses_tls = product, service, uses_tls
        self._variables: Mapping[str, str | None] = service.get("environment") or {}

    def postgres(self) -> str:
        user = self._value("POSTGRES(QL)?_USER(NAME)?", "postgres")
        # Only the official image trusts local connections, and names the database after the user.
        password = self._password("POSTGRESQL_PASSWORD")
        database = self._value("POSTGRES(QL)?_(DB|DATABASE)", "postgres" if password else user)
        database = self._database or database
        if "bitnami" in image_name(self._service):
            password = password or self._password("POSTGRES_PASSWORD")
        query = f"SELECT to_jsonb(t.*) FROM {FILL_IN} t"  # noqa: S608 (a suggestion)
        return (
            f'{password and f"PGPASSWORD={password} "}psql -U {user} -d {database} -XAtc "{query}"'
        )

    def mysql(self) -> str:
        user, password = "root", self._password("(MARIADB|MYSQL)_ROOT_PASSWORD")
        if not password and (password := self._password("(MARIADB|MYSQL)_PASSWORD")):
            user = self._value("(MARIADB|MYSQL)_USER", FILL_IN)
        program = "mariadb" if "mariadb" in self._product else "mysql"
        client = f"{password and f'MYSQL_PWD={password} '}{program} -u {user}"
        database = self._database or self._value("(MARIADB|MYSQL)_DATABASE", FILL_IN)
        script = ";".join(rf"s/^\(.*\)\t{kind}$/\"\1\",{value}/" for kind, value in _MYSQL_VALUES)
        values = script.replace("@", r"\`\1\`").replace("~", r"\"-\"")
        return _filled(_MYSQL, client=f"{client} -D {database}", name=FILL_IN, values=values)

    def mongo(self) -> str:
        login = ""
        if password := self._password("MONGO(DB)?(_INITDB)?_ROOT_PASSWORD"):
            user = self._value("MONGO(DB)?(_INITDB)?_ROOT_USER(NAME)?", "root")
            login = f" -u {user} -p {password} --authenticationDatabase admin"
        database = self._database or self._value("MONGO(DB)?(_INITDB)?_DATABASE", FILL_IN)
        return f"mongoexport --quiet{login} --db {database} --collection {FILL_IN}"

    def redis(self) -> str:
        password = self._password("(REDIS|VALKEY)_PASSWORD")
        settings = [*command_of(self._service), self._variables.get("REDIS_ARGS") or ""]
        if not password and "--requirepass" in " ".join(settings):
            password = FILL_IN
        program = "valkey-cli" if "valkey" in self._product else "redis-cli"
        program += f" -n {self._database}" if self._database.isdecimal() else ""
        # Lua's long brackets need no quoting in the shell.
        script = re.sub(r"'(\w+)'", r"[[\1]]", _REDIS)
        return (
            f'{password and f"REDISCLI_AUTH={password} "}{program} -e --raw EVAL "{script}" 0 "*"'
        )

    def clickhouse(self) -> str:
        user = self._value("CLICKHOUSE(_ADMIN)?_USER", "default")
        password = self._password("CLICKHOUSE(_ADMIN)?_PASSWORD")
        table = f"{self._database or self._value('CLICKHOUSE_DB', 'default')}.{FILL_IN}"
        query = f"SELECT * FROM {table} FORMAT JSONEachRow"  # noqa: S608 (a suggestion)
        # Without `final`, a ReplacingMergeTree has repeated rows until its parts are merged.
        return (
            f"clickhouse-client --user {user}{password and f' --password {password}'} --final=1 "
            "--output_format_json_quote_64bit_integers=0 --output_format_json_quote_denormals=1 "
            f'-q "{query}"'
        )

    def search(self) -> str:
        login = "admin:$OPENSEARCH_INITIAL_ADMIN_PASSWORD"
        login = "elastic:$ELASTIC_PASSWORD" if "elastic" in self._product else login
        scheme = "https" if self._uses_tls else "http"
        return _filled(_SCROLL, login=login, scheme=scheme, name=FILL_IN)

    def _value(self, pattern: str, default: str) -> str:
        values = (value for name, value in self._variables.items() if re.fullmatch(pattern, name))
        value = next(filter(None, values), None)
        return shlex.quote(value) if value else default

    def _password(self, pattern: str) -> str:
        """Return the shell's word for a password in the container, or ""."""
        for name, value in self._variables.items():
            if value != "" and re.fullmatch(f"{pattern}(_FILE)?", name):
                return f'"$(cat ${name})"' if name.endswith("_FILE") else f'"${name}"'
        return ""


_DUMPS: Mapping[str, Callable[[_Database], str]] = {
    "postgres(ql)?|postgis|timescale(db)?|pgvector": _Database.postgres,
    "mysql|mariadb": _Database.mysql,
    "mongo(db)?": _Database.mongo,
    "redis|valkey": _Database.redis,
    "clickhouse": _Database.clickhouse,
    "elasticsearch|opensearch": _Database.search,
}
"""By a pattern for the product."""


def dump_command(
    name: str,
    service: Service,
    *,
    uses_tls: bool = False,
    is_program: bool = False,
    database: str = "",
) -> str | None:
    """Return a command with FILL_IN for what the file does not show; None for other services.

    The program under test is often named after its database, so its image must be the product.
    """
    product = product_of(name, service)
    pattern = "(^| )({})(-stack)?(-server)?( |$)" if is_program else "{}"
    build = next(
        (_DUMPS[each] for each in _DUMPS if re.search(pattern.format(each), product)), None
    )
    if build is None or _TOOL.search(product):
        return None
    command = build(_Database(product, service, uses_tls=uses_tls, database=database))
    if "$" in command or re.match(r"\w+=", command):
        command = shlex.join(["sh", "-c", command])
    return f"docker compose exec -T {name} {command}"


def used_database(program: Service, hosts: Collection[str]) -> str:
    """Return the database that the program's variables name on one of these hosts, or ""."""
    variables = {name: text or "" for name, text in (program.get("environment") or {}).items()}
    host = rf"(?:{'|'.join(map(re.escape, sorted(hosts)))})(?::\d+)?"
    patterns = (
        rf"(?<!http:)(?<!https:)//(?:[^/\s]*@)?{host}(?:,[\w.:,-]+)?/([\w-]+)",
        rf"tcp\({host}\)/([\w-]+)",
        rf"^(?=.*\b(?:host|server)={host}(?![\w.-])).*\b(?:dbname|database)=([\w-]+)",
    )
    for name, text in variables.items():
        for match in filter(None, (re.search(each, text, re.IGNORECASE) for each in patterns)):
            return match[1]
        if name.endswith("HOST") and name != "HOST" and re.fullmatch(host, text, re.IGNORECASE):
            siblings = (name[:-4] + end for end in ("DATABASE", "DB", "DBNAME", "DB_NAME", "NAME"))
            if database := next(filter(None, map(variables.get, siblings)), ""):
                return database
    return ""


def may_store(name: str, service: Service) -> bool:
    """Return whether a service without a known dump may be a database."""
    return not _TOOL.search(product_of(name, service))


def _filled(template: str, **values: str) -> str:
    return re.sub(r"\{(\w+)\}", lambda match: values[match[1]], template)


def product_of(name: str, service: Service) -> str:
    """Return the last part of the name of the image, or of the one that it is built from."""
    images = [service.get("image")]
    if build := service.get("build"):
        file = Path(build.get("context", ""), build.get("dockerfile") or "Dockerfile")
        text = build.get("dockerfile_inline") or read_mounted(file) or ""
        base = re.findall(r"(?im)^FROM\s+(?:--\S+\s+)*([^\s$]+)", text)[-1:]
        images = base or [*images, name]
    return " ".join(image_name({"image": each}).rpartition("/")[2] for each in images)
