"""The rule sets of all built-in anomalies."""

from verifiers.oracle.applications import APPLICATIONS
from verifiers.oracle.brokers import BROKERS
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.clients import CLIENTS
from verifiers.oracle.cluster import CLUSTER
from verifiers.oracle.disks import DISKS
from verifiers.oracle.groups import GROUPS
from verifiers.oracle.integrity import INTEGRITY
from verifiers.oracle.invariants import INVARIANTS
from verifiers.oracle.losses import LOSSES
from verifiers.oracle.mirror import MIRROR
from verifiers.oracle.operations import OPERATIONS
from verifiers.oracle.order import ORDER
from verifiers.oracle.ownership import OWNERSHIP
from verifiers.oracle.removals import REMOVALS
from verifiers.oracle.rules import ContractRule, RuleSet, forbidden, rule_set
from verifiers.oracle.share_groups import SHARE_GROUPS

TABLE: tuple[RuleSet, ...] = (
    *LOSSES,
    *ORDER,
    *GROUPS,
    *OWNERSHIP,
    *SHARE_GROUPS,
    *CLIENTS,
    *DISKS,
    *INTEGRITY,
    *CLUSTER,
    *BROKERS,
    *OPERATIONS,
    *INVARIANTS,
    *REMOVALS,
    *APPLICATIONS,
    *MIRROR,
)

_BY_NAME = {rules.anomaly: rules for rules in TABLE}
_BY_DEFAULT = forbidden("An anomaly without rules is always forbidden.", source="the default")


def rules_for(anomaly: str) -> RuleSet:
    """Return the rule set of an anomaly. One that is not in the table is always forbidden."""
    return _BY_NAME.get(anomaly) or rule_set(anomaly, "", _BY_DEFAULT)


def rule(anomaly: str, kind: str | None, circumstances: Circumstances) -> ContractRule:
    return rules_for(anomaly).rule(kind, circumstances)


def may_occur(anomaly: str, circumstances: Circumstances) -> bool:
    """Return whether any kind of an anomaly is permitted."""
    kinds = rules_for(anomaly).kinds or (None,)
    return any(rule(anomaly, kind, circumstances).permitted for kind in kinds)
