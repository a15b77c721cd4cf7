"""Point the services that are not nodes at the run's brokers, and at no others."""

import re
from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial

from harness.cluster.broker_properties import host_of
from harness.cluster.docker.compose_files.service_settings import Setting
from harness.cluster.docker.compose_files.services import Services, services_at
from harness.core.errors import UsageError
from harness.core.support.progress import Say

_SCHEME = r"(?i:(?:sasl_)?(?:plaintext|ssl)\w*|kafka[\w+]*)://"
_HOST = r"(?:[\w.-]+|\[[\da-fA-F:]+\])"
_ADDRESS = rf"(?:{_SCHEME})?{_HOST}:\d+"
_LIST = rf"""{_ADDRESS}(?:["']?[,;\s]+["']?{_ADDRESS})*"""
_WHOLE_VALUE = re.compile(rf"""^([\s\["']*)({_LIST})(?=[\s\]"',/]*$)""")
_AFTER_SETTING = re.compile(
    r"(?i)((?:bootstrap(?:[._-]?servers?)?|brokers|broker[._-]list|\bk(?:afka)?cat\b[^|;&]*?\s-b)"
    rf"""[\s=:\["'\\\0]+)({_LIST})"""
)
_BROKER_VARIABLE = re.compile(
    r"(?i)(bootstrap([._-]*(server|broker|url|address|host)e?s?)?|^brokers|broker[._-]?list|kafka"
    r"|kafka[._-]*(\w*broker|(broker_)?(host(name)?|server|ur[il]|addr(ess)?|seed|endpoint))e?s?)$"
)
_KAFKA_LIKE = re.compile(rf"{_SCHEME}|:\d?9092\b")
_OWN_ADDRESS = re.compile(r"(?i)listen|advertis|bind|metrics|prometheus")
_MAY_BE_SWITCH = re.compile(r"(?i)(kafka|(?<!kafka_)bootstrap)$")
_HOSTS_ONLY = re.compile(rf"(?i)(?!(true|false|yes|no|on|off|\d+)$){_HOST}(,\s*{_HOST})*")


def redirect_to_brokers(
    services: Services, *, nodes: Collection[str], bootstrap: Sequence[str], say: Say
) -> None:
    """Replace, in place, the broker addresses that are not those of started services.

    Raises UsageError for one without a port, whose port the program takes from elsewhere.
    """
    redirect = partial(_redirect, services=services, bootstrap=bootstrap)
    for name in (name for name in services if name not in nodes):
        service, changed = services[name], []
        for variable, value in (service.get("environment") or {}).items():
            text, is_named = value or "", _BROKER_VARIABLE.search(variable)
            has_no_port = _HOSTS_ONLY.fullmatch(text) and not _MAY_BE_SWITCH.search(variable)
            if is_named and has_no_port and _leads_outside(text.split(","), services):
                raise UsageError(
                    f"{variable} of {name} names a broker that is not a service of the file, so "
                    f"{name} could join a real cluster. Point it at {bootstrap[0]}."
                )
            if is_named or (_KAFKA_LIKE.search(text) and not _OWN_ADDRESS.search(variable)):
                text = _WHOLE_VALUE.sub(redirect, text)
            if (text := _AFTER_SETTING.sub(redirect, text)) != (value or ""):
                service["environment"][variable] = text
                changed.append(variable)
        for key in ("entrypoint", "command"):
            given = "\0".join(service.get(key) or [])
            if (text := _AFTER_SETTING.sub(redirect, given)) != given:
                service[key] = text.split("\0")
                changed.append(f"The {key}")
        for place in changed:
            say(f"{place} of {name} names a broker outside the run, and gets the run's brokers.")


def named_brokers(setting: Setting) -> list[tuple[str, int]]:
    """Return the addresses that a setting gives as those of Kafka brokers."""
    lists = [match[2] for match in _AFTER_SETTING.finditer(setting.text)]
    if setting.kind == "variable" and _OWN_ADDRESS.search(setting.place):
        return []
    if setting.kind == "variable" and _BROKER_VARIABLE.search(setting.place):
        lists += [match[2] for match in _WHOLE_VALUE.finditer(setting.text)]
    lists += re.findall(rf"{_SCHEME}{_HOST}:\d+|(?<![\w./-]){_HOST}:\d?9092\b", setting.text)
    return replace(setting, text=" ".join(lists)).addresses()


def _leads_outside(addresses: list[str], services: Services) -> bool:
    return not all(services_at(host_of(address), services) for address in addresses)


def _redirect(match: re.Match[str], services: Services, bootstrap: Sequence[str]) -> str:
    if not _leads_outside(re.findall(_ADDRESS, match[2]), services):
        return match[0]
    scheme = re.match(_SCHEME, match[2])
    # One address fits every notation of a list.
    is_plain = "[" not in match[1] and not re.search(r"""[;"']|\d\s""", match[2])
    chosen = bootstrap if is_plain else bootstrap[:1]
    return match[1] + ",".join(f"{scheme[0] if scheme else ''}{each}" for each in chosen)
