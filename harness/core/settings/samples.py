"""The values that a search samples for a setting."""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Sample:
    """The values that `search` samples for one setting. Workloads list these in `search_samples`.

    Attributes:
        name: the field of a setting, or a broker property.
        values: equally likely, and of the field's type. Repeat a value to give it more weight.
            None keeps the default. With no values, the setting is not sampled.
        why: the behaviour that these values make more likely.
        since: the first Kafka version that has the setting.
        built_in_only: not sampled on a user's cluster, which may lack what the values need.
        then: further samples for a run that has one of the values, other than None. They replace
            those of the same name. A run that is fixed to other values of theirs keeps the default.
    """

    name: str
    values: Sequence[object]
    why: str
    since: tuple[int, ...] = ()
    built_in_only: bool = False
    then: Sequence["Sample"] = ()


def declared_samples(workload: type) -> Sequence[Sample]:
    """Return the samples of a workload class.

    Samples are not inherited, because a subclass may not sustain the load of its base class.
    """
    samples: Sequence[Sample] = vars(workload).get("search_samples", ())
    return samples
