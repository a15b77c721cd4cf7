"""Whether the internal topics may have lost acknowledged writes in a run."""

from harness.journals.internal_topics import INTERNAL_TOPICS
from verifiers.facts.causes.loss_causes import isr_destroyed
from verifiers.facts.causes.run_events import RunEvents
from verifiers.oracle.circumstances import InternalTopic
from verifiers.run_folder.internal_topics import internal_settings


def internal_topics(events: RunEvents) -> dict[str, InternalTopic]:
    """Return what the oracle needs to know about each internal topic, by topic name."""
    return {topic: _internal_topic(events, topic) for topic in INTERNAL_TOPICS}


def _internal_topic(events: RunEvents, topic: str) -> InternalTopic:
    settings = internal_settings(events.run, topic)
    if settings is None:
        return InternalTopic(unclean_election=None)
    copies_destroyed: bool | None
    if any(name == topic for name, _ in events.timeline.states):
        copies_destroyed = isr_destroyed(events, {topic})
    else:
        # Without the topic's ISRs, any min.insync.replicas brokers may have been the whole ISR.
        truncated = {cut.broker for _, cut in events.cuts if cut.cause and cut.topic == topic}
        copies_destroyed = None if len(truncated) >= settings.min_isr else False
    return InternalTopic.of(settings, copies_destroyed=copies_destroyed)
