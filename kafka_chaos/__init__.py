"""The public API of kafka-chaos: chaos tests for real Kafka clusters.

Start a cluster and inject faults, or run and verify whole scenarios::

    from kafka_chaos import BrokerKill, Chaos, LeaderOf, TopicSpec, launch, run, verify

    with launch() as cluster:
        cluster.admin.create_topic(TopicSpec(name="orders", partitions=1, replication_factor=3))
        with Chaos(cluster, seed=7)(BrokerKill(), LeaderOf("orders", 0)):
            ...  # your own client works here, on cluster.bootstrap

    result = run("mixed", seed=7)
    report = verify("runs/latest")

The decorators `fault`, `target`, `workload`, `scenario`, `checker` and `claim` register custom
extensions. Names are imported on first use, so a fault needs only the standard library while
`checker` needs Spark. The packages `harness`, `faults`, `workloads` and `verifiers` are private.
"""

import functools
import importlib
import importlib.util
import os
import re
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from faults.address_change import AddressChange as AddressChange
    from faults.app_bad_input import AppBadInput as AppBadInput
    from faults.app_cut import AppCut as AppCut
    from faults.app_input_expiry import AppInputExpiry as AppInputExpiry
    from faults.app_input_idle import AppInputIdle as AppInputIdle
    from faults.app_input_transactions import AppInputTransactions as AppInputTransactions
    from faults.app_kill import AppKill as AppKill
    from faults.app_pause import AppPause as AppPause
    from faults.app_reset import AppReset as AppReset
    from faults.app_scale import AppScale as AppScale
    from faults.app_stop import AppStop as AppStop
    from faults.app_wipe import AppWipe as AppWipe
    from faults.app_write_error import AppWriteError as AppWriteError
    from faults.bandwidth import Bandwidth as Bandwidth
    from faults.broker_kill import BrokerKill as BrokerKill
    from faults.broker_pause import BrokerPause as BrokerPause
    from faults.broker_stop import BrokerStop as BrokerStop
    from faults.client_link import ClientLink as ClientLink
    from faults.clock_jump import ClockJump as ClockJump
    from faults.connection_reset import ConnectionReset as ConnectionReset
    from faults.corrupt_batch import CorruptBatch as CorruptBatch
    from faults.cpu_limit import CpuLimit as CpuLimit
    from faults.crash_at import CrashAt as CrashAt
    from faults.disk_error import DiskError as DiskError
    from faults.disk_full import DiskFull as DiskFull
    from faults.disk_slow import DiskSlow as DiskSlow
    from faults.disk_stall import DiskStall as DiskStall
    from faults.disk_wipe import DiskWipe as DiskWipe
    from faults.endpoint_error import EndpointError as EndpointError
    from faults.error_sweep import ErrorSweep as ErrorSweep
    from faults.fetch_stall import FetchStall as FetchStall
    from faults.gc_pause import GcPause as GcPause
    from faults.handshake_failure import HandshakeFailure as HandshakeFailure
    from faults.host_vanish import HostVanish as HostVanish
    from faults.interrupted_restart import InterruptedRestart as InterruptedRestart
    from faults.io_error_at import IoErrorAt as IoErrorAt
    from faults.latency import Latency as Latency
    from faults.link import Link as Link
    from faults.operations.add_partitions import AddPartitions as AddPartitions
    from faults.operations.age_coordinators import AgeCoordinators as AgeCoordinators
    from faults.operations.broker_replace import BrokerReplace as BrokerReplace
    from faults.operations.burst import Burst as Burst
    from faults.operations.config_change import ConfigChange as ConfigChange
    from faults.operations.leader_election import LeaderElection as LeaderElection
    from faults.operations.log_dir_move import LogDirMove as LogDirMove
    from faults.operations.reassign import Reassign as Reassign
    from faults.operations.rolling_restart import RollingRestart as RollingRestart
    from faults.operations.topic_recreate import TopicRecreate as TopicRecreate
    from faults.operations.upgrade import Upgrade as Upgrade
    from faults.operations.voter_change import VoterChange as VoterChange
    from faults.own_command import OwnCommand as OwnCommand
    from faults.packet_loss import PacketLoss as PacketLoss
    from faults.partition import Partition as Partition
    from faults.pause_at import PauseAt as PauseAt
    from faults.pods.node_drain import NodeDrain as NodeDrain
    from faults.pods.pod_delete import PodDelete as PodDelete
    from faults.pods.pod_delete import PodEvict as PodEvict
    from faults.pods.strimzi import StrimziCaRenewal as StrimziCaRenewal
    from faults.pods.strimzi import StrimziRoll as StrimziRoll
    from faults.pods.strimzi import StrimziUpgrade as StrimziUpgrade
    from faults.pods.volume_loss import VolumeLoss as VolumeLoss
    from faults.power_loss import PowerLoss as PowerLoss
    from faults.request_hold import RequestHold as RequestHold
    from faults.response_delay import ResponseDelay as ResponseDelay
    from faults.response_drop import ResponseDrop as ResponseDrop
    from faults.scheduling.events import BrokerAnswers as BrokerAnswers
    from faults.scheduling.events import CaughtUp as CaughtUp
    from faults.scheduling.events import CommitsRest as CommitsRest
    from faults.scheduling.events import CommitsResume as CommitsResume
    from faults.scheduling.events import ControllerElected as ControllerElected
    from faults.scheduling.events import CoordinatorElected as CoordinatorElected
    from faults.scheduling.events import FaultHit as FaultHit
    from faults.scheduling.events import GroupRebalances as GroupRebalances
    from faults.scheduling.events import Healed as Healed
    from faults.scheduling.events import IsrGrew as IsrGrew
    from faults.scheduling.events import IsrShrank as IsrShrank
    from faults.scheduling.events import LeaderElected as LeaderElected
    from faults.scheduling.events import ShareCoordinatorElected as ShareCoordinatorElected
    from faults.scheduling.events import (
        TransactionCoordinatorElected as TransactionCoordinatorElected,
    )
    from faults.scheduling.events import TransactionPrepared as TransactionPrepared
    from faults.scheduling.patterns import Alternation as Alternation
    from faults.scheduling.patterns import Blackout as Blackout
    from faults.scheduling.patterns import BriefLeader as BriefLeader
    from faults.scheduling.patterns import Divided as Divided
    from faults.scheduling.patterns import EachRole as EachRole
    from faults.scheduling.patterns import LastInSync as LastInSync
    from faults.scheduling.patterns import Late as Late
    from faults.scheduling.patterns import OnRequest as OnRequest
    from faults.scheduling.patterns import Recovering as Recovering
    from faults.scheduling.patterns import Relapse as Relapse
    from faults.scheduling.patterns import Returned as Returned
    from faults.scheduling.patterns import StaleLeader as StaleLeader
    from faults.scheduling.patterns import StaleReplica as StaleReplica
    from faults.scheduling.patterns import Successor as Successor
    from faults.scheduling.patterns import Tripwire as Tripwire
    from faults.scheduling.racks import Rack as Rack
    from faults.scheduling.targets import AllBrokers as AllBrokers
    from faults.scheduling.targets import BrokerOfId as BrokerOfId
    from faults.scheduling.targets import Controller as Controller
    from faults.scheduling.targets import CoordinatorOf as CoordinatorOf
    from faults.scheduling.targets import FollowerOf as FollowerOf
    from faults.scheduling.targets import IsrButOneFollower as IsrButOneFollower
    from faults.scheduling.targets import IsrDownTo as IsrDownTo
    from faults.scheduling.targets import LastHit as LastHit
    from faults.scheduling.targets import LastRestarted as LastRestarted
    from faults.scheduling.targets import LeaderAndFollower as LeaderAndFollower
    from faults.scheduling.targets import LeaderOf as LeaderOf
    from faults.scheduling.targets import Majority as Majority
    from faults.scheduling.targets import Minority as Minority
    from faults.scheduling.targets import OutOfSync as OutOfSync
    from faults.scheduling.targets import RandomBroker as RandomBroker
    from faults.scheduling.targets import Receivers as Receivers
    from faults.scheduling.targets import ShareCoordinatorOf as ShareCoordinatorOf
    from faults.scheduling.targets import StandbyController as StandbyController
    from faults.scheduling.targets import TheApp as TheApp
    from faults.scheduling.targets import TransactionCoordinatorOf as TransactionCoordinatorOf
    from faults.scheduling.targets import TwoFollowers as TwoFollowers
    from faults.scheduling.targets import WholeIsr as WholeIsr
    from faults.service_cut import ServiceCut as ServiceCut
    from faults.service_kill import ServiceKill as ServiceKill
    from faults.service_pause import ServicePause as ServicePause
    from faults.support.checks import answers as answers
    from faults.support.checks import await_answers as await_answers
    from faults.thread_delay import ThreadDelay as ThreadDelay
    from harness.campaigns.shared.single_run import RunResult as RunResult
    from harness.configuration.failpoint_file import read_failpoints as read_failpoints
    from harness.core.app.advice import Advice as Advice
    from harness.core.app.case import register_case as register_case
    from harness.core.changes import Change as Change
    from harness.core.cluster import Answer as Answer
    from harness.core.cluster import Broker as Broker
    from harness.core.cluster import Cluster as Cluster
    from harness.core.cluster import ClusterMetadata as ClusterMetadata
    from harness.core.cluster import Links as Links
    from harness.core.cluster import NodeLayout as NodeLayout
    from harness.core.cluster import Nodes as Nodes
    from harness.core.cluster import Processes as Processes
    from harness.core.cluster import TopicSpec as TopicSpec
    from harness.core.contract import Contract as Contract
    from harness.core.deployment.spec import ClusterSpec as ClusterSpec
    from harness.core.errors import ClusterBroken as ClusterBroken
    from harness.core.errors import EnvironmentBroken as EnvironmentBroken
    from harness.core.errors import HealFailed as HealFailed
    from harness.core.errors import HistoryUnreadable as HistoryUnreadable
    from harness.core.errors import KafkaChaosError as KafkaChaosError
    from harness.core.errors import NotInjected as NotInjected
    from harness.core.errors import PreconditionUnmet as PreconditionUnmet
    from harness.core.errors import UsageError as UsageError
    from harness.core.errors import WaitTimeout as WaitTimeout
    from harness.core.event import Event as Event
    from harness.core.event import event as event
    from harness.core.evidence import EvidenceLabel as EvidenceLabel
    from harness.core.fault import Evidence as Evidence
    from harness.core.fault import Fault as Fault
    from harness.core.fault import FaultTraits as FaultTraits
    from harness.core.fault import Target as Target
    from harness.core.fault import TargetTraits as TargetTraits
    from harness.core.fault import fault as fault
    from harness.core.fault import target as target
    from harness.core.hit import Hit as Hit
    from harness.core.hit import hit_details as hit_details
    from harness.core.pattern import Alone as Alone
    from harness.core.pattern import Deck as Deck
    from harness.core.pattern import Pattern as Pattern
    from harness.core.pattern import pattern as pattern
    from harness.core.scenario import After as After
    from harness.core.scenario import Scenario as Scenario
    from harness.core.scenario import Step as Step
    from harness.core.scenario import scenario as scenario
    from harness.core.schedule import Mix as Mix
    from harness.core.schedule import Script as Script
    from harness.core.verdict import Verdict as Verdict
    from harness.core.version import Versions as Versions
    from harness.core.view import View as View
    from harness.core.wait import wait_until as wait_until
    from harness.core.workload import ClientSpec as ClientSpec
    from harness.core.workload import Workload as Workload
    from harness.core.workload import workload as workload
    from harness.journals.verdict import AnomalyResult as AnomalyResult
    from harness.journals.verdict import Report as Report
    from harness.lab.claim import Claim as Claim
    from harness.lab.claim import Expectation as Expectation
    from harness.lab.claim import claim as claim
    from harness.lab.lab import Lab as Lab
    from harness.operations.operation import Operation as Operation
    from harness.operations.operation import OperationRun as OperationRun
    from kafka_chaos.clusters import Chaos as Chaos
    from kafka_chaos.clusters import launch as launch
    from kafka_chaos.recorder import Recorder as Recorder
    from kafka_chaos.records import Read as Read
    from kafka_chaos.records import Sent as Sent
    from kafka_chaos.runs import run as run
    from kafka_chaos.runs import verify as verify
    from verifiers.checks.checker import Severity as Severity
    from verifiers.checks.checker import checker as checker
    from verifiers.checks.checker import offences as offences
    from verifiers.checks.frame import shared_frame as shared_frame
    from verifiers.facts.causes.matching import seen as seen
    from verifiers.facts.causes.matching import written as written
    from verifiers.op_history.verdict import HistoryVerdict as HistoryVerdict
    from verifiers.oracle.causes import Cause as Cause
    from verifiers.oracle.circumstances import ACKS_0 as ACKS_0
    from verifiers.oracle.circumstances import ACKS_1 as ACKS_1
    from verifiers.oracle.circumstances import ALWAYS as ALWAYS
    from verifiers.oracle.circumstances import COPIES_DESTROYED as COPIES_DESTROYED
    from verifiers.oracle.circumstances import LATE_PRODUCE as LATE_PRODUCE
    from verifiers.oracle.circumstances import LATE_REQUEST as LATE_REQUEST
    from verifiers.oracle.circumstances import MAY_LOSE as MAY_LOSE
    from verifiers.oracle.circumstances import MAY_REORDER as MAY_REORDER
    from verifiers.oracle.circumstances import MAY_REPEAT as MAY_REPEAT
    from verifiers.oracle.circumstances import SERVES_BELOW_MIN_ISR as SERVES_BELOW_MIN_ISR
    from verifiers.oracle.circumstances import SHARES_TXN_EPOCHS as SHARES_TXN_EPOCHS
    from verifiers.oracle.circumstances import UNCLEAN as UNCLEAN
    from verifiers.oracle.circumstances import UNCOUNTED_RETRY_REORDERS as UNCOUNTED_RETRY_REORDERS
    from verifiers.oracle.circumstances import UNCOUNTED_RETRY_REPEATS as UNCOUNTED_RETRY_REPEATS
    from verifiers.oracle.circumstances import Circumstances as Circumstances
    from verifiers.oracle.circumstances import Condition as Condition
    from verifiers.oracle.rules import ContractRule as ContractRule
    from verifiers.oracle.rules import Reason as Reason
    from verifiers.oracle.rules import RuleSet as RuleSet
    from verifiers.oracle.rules import forbidden as forbidden
    from verifiers.oracle.rules import permitted as permitted
    from verifiers.oracle.rules import rule_set as rule_set
    from verifiers.oracle.rules import undecided as undecided
    from workloads.app import App as App
    from workloads.compacted import Compacted as Compacted
    from workloads.consumer_group import ConsumerGroup as ConsumerGroup
    from workloads.retention import Retention as Retention
    from workloads.send_poll import SendPoll as SendPoll
    from workloads.share_group import ShareGroup as ShareGroup
    from workloads.transactional import Transactional as Transactional


@functools.cache
def _modules() -> dict[str, str]:
    """Map each public name to its module, by parsing the type-checking imports above."""
    text = Path(__file__).read_text(encoding="utf-8")
    imports = re.findall(r"^    from (\S+) import \(?\s*(\w+) as ", text, re.MULTILINE)
    return {name: module for module, name in imports}


def _import_name(name: str) -> object:
    if name not in _modules():
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    check_packages()
    value: object = getattr(importlib.import_module(_modules()[name]), name)
    globals()[name] = value
    return value


if not TYPE_CHECKING:
    # Type checkers would accept any attribute name if they saw a module __getattr__.
    __getattr__ = _import_name
    __all__ = sorted(_modules())


def __dir__() -> list[str]:
    return sorted(_modules())


@functools.cache
def check_packages() -> None:
    """Raise ImportError if another package on the import path shadows one of this project's."""
    root = Path(__file__).resolve().parent.parent
    for name in ("harness", "faults", "workloads", "verifiers"):
        spec = importlib.util.find_spec(name)
        folders = [] if spec is None else list(spec.submodule_search_locations or ())
        if str(root / name) not in map(os.path.realpath, folders):
            found = folders[0] if folders else "nothing" if spec is None else spec.origin
            raise ImportError(
                f"kafka-chaos needs its own package {name!r} from {root}, and Python finds "
                f"{found} first: rename it, or keep its folder off the import path (`pytest` "
                "in place of `python -m pytest`, or --import-mode=importlib)."
            )
