"""Decide what a run folder may keep of a file of settings: the values of known, harmless keys.

Plugins and providers invent names for their secrets, so no list of those can be complete.
"""

import re
from collections.abc import Iterable, Mapping

from harness.core.errors import UsageError
from harness.core.secrets.masking import MASKS
from harness.core.secrets.passwords import is_secret_name, password_spans, without_passwords

HIDDEN = "{hidden}"

_KINDS = """
    ms seconds secs minutes hours bytes size factor ratio rate percentage jitter num count max min
    limit threads fetchers partitions replicas records messages requests connections retries
    attempts samples enable enabled class classes type level policy strategy mode protocol protocols
    mechanism mechanisms algorithm version dir dirs location port time timeout
"""
"""The last word of a key whose value is a number, a switch, a choice, a class or a path."""
_OF_BROKERS = """
    listeners listener.name listener.names listener.security.protocol.map host.name node.id
    broker.id cluster.id process.roles node.role broker.rack quorum.voters bootstrap.servers
    zookeeper.connect class.name preallocate assignors super.users ssl.client.auth
    allow.everyone.if.no.acl.found metric.reporters create.topics heap.opts log4j.loggers loglevel
    min.isr compression.codec record.locks share.sessions bytes.per.second per.ip cache.slots
    between.snapshots per.snapshot impl.prefix pending.tasks metrics.reporters cipher.suites
    mapping.rules
"""
_OF_ZOOKEEPER = "my.id server.id servers commands.whitelist allow.anonymous.login"
_OF_CLIENTS = """
    acks idempotence client.id client.rack group.id auto.offset.reset enable.auto.commit
    max.in.flight.requests.per.connection buffer.memory client.dns.lookup check.crcs
    transactional.id group.instance.id group.remote.assignor serializer deserializer
    partitioner.ignore.keys partitioner.rack.aware enable.metrics.push auto.include.jmx.reporter
"""
_OF_MIRRORS = """
    name clusters cluster.alias topics groups exclude blacklist topic separator converter
    exactly.once.source.support dedicated.mode.enable.internal.rest offset.lag.max
    errors.tolerance use.incremental.alter.configs use.defaults.from exactly.once.support
    transaction.boundary transforms predicates config.action.reload tasks.max.enforce
    add.source.alias.to.metrics metric.names.formats
"""
_ENDINGS = " ".join((_KINDS, _OF_BROKERS, _OF_ZOOKEEPER, _OF_CLIENTS, _OF_MIRRORS)).split()
_HARMLESS = re.compile(rf"(?:^|\.)(?:{'|'.join(map(re.escape, _ENDINGS))})$")


def is_harmless(key: str) -> bool:
    """Return whether a key is known to hold no secret.

    It may have a prefix, as in `a->b.consumer.isolation.level`, and be spelled as a variable.
    """
    return bool(_HARMLESS.search(key.lower().replace("_", ".")))


def reject_broker_secrets(config: Iterable[tuple[str, str]]) -> None:
    """Raise UsageError for a secret in `--broker-config`, which must be stored to repeat a run."""
    for key, value in config:
        is_named = is_secret_name(key) or key.endswith(("jaas.config", "keystore.key"))
        if password_spans(value) or (is_named and not is_harmless(key)):
            raise UsageError(
                f"The broker property {key} is a secret, which the run would store and could not "
                "read back from a broker. Use --security, or a --compose file."
            )


def storable(settings: Mapping[str, str]) -> dict[str, str]:
    """Return the settings with only the harmless values. Logs mask the others from now on."""
    MASKS.add_environment({key: text for key, text in settings.items() if not is_harmless(key)})
    for text in settings.values():
        MASKS.add_passwords_in(text)
    return {
        key: without_passwords(text) if is_harmless(key) or not text else HIDDEN
        for key, text in settings.items()
    }
