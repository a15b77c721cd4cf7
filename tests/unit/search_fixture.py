"""What a search samples, as flags."""

from random import Random

from kafka_chaos.campaigns.search.sampled_settings import sample_settings
from kafka_chaos.configuration.setting_text import read_flags, write_flags


def sampled(flags, number, *, kafka, stream="7"):
    """Return the flags of a run that is the only one on cluster `number`."""
    drawn = sample_settings(
        Random(number), read_flags(flags), kafka=kafka, stream=stream, cluster=number, preferred={}
    )
    return write_flags(drawn)
