"""The replication settings of the internal topics, as a run folder records or implies them."""

from collections.abc import Mapping, Sequence

from harness.core.coordinators import OFFSETS_TOPIC
from harness.journals.effective_config import effective_config_files, read_effective_config
from harness.journals.internal_topics import ReplicationSettings, settings_at_creation
from harness.journals.parsing import as_unreadable
from verifiers.run_folder.folder import RunInput


def internal_settings(run: RunInput, topic: str) -> ReplicationSettings | None:
    """Return an internal topic's settings, or None if they are unknown.

    They come from `internal_topics` in run.json. Folders of schema 1 and runs that ended early
    lack that key. Their settings are derived from the brokers' configuration, which is exact for a
    cluster that the run started. Where brokers differ, the weakest value counts.

    Raises:
        HistoryUnreadable: run.json or a broker's effective.json is damaged.
    """
    with as_unreadable(f"{run.path} has invalid settings for {topic}"):
        if recorded := run.info.internal_topics.get(topic):
            return recorded
        if topic == OFFSETS_TOPIC and not run.info.cluster.backend.owns_cluster:
            # The topic is older than the run and may have overrides. For __transaction_state they
            # do not matter: it is created with unclean election off, and no fault reaches the
            # disks of such a cluster.
            return None
        derived = [settings_at_creation(topic, config, run.kafka) for config in _configs(run)]
    if not derived:
        return None
    return ReplicationSettings(
        replication_factor=min(settings.replication_factor for settings in derived),
        min_isr=min(settings.min_isr for settings in derived),
        unclean_election=any(settings.unclean_election for settings in derived),
    )


def _configs(run: RunInput) -> Sequence[Mapping[str, str]]:
    """Return each broker's effective configuration, or else the one that the run requested."""
    if files := effective_config_files(run.path):
        return [read_effective_config(file) for file in files]
    cluster = run.info.cluster
    return [] if cluster.has_compose_brokers else [dict(cluster.config)]
