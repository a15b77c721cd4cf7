"""Functions that build the test of a claim's `Expectation`."""

from kafka_chaos.lab.expectations import all_of as all_of
from kafka_chaos.lab.expectations import appends_in_doubt as appends_in_doubt
from kafka_chaos.lab.expectations import finds as finds
from kafka_chaos.lab.expectations import finds_no as finds_no
from kafka_chaos.lab.expectations import follows as follows
from kafka_chaos.lab.expectations import keeps_all as keeps_all
from kafka_chaos.lab.expectations import keeps_order as keeps_order
from kafka_chaos.lab.expectations import loses as loses
from kafka_chaos.lab.expectations import loses_some as loses_some
from kafka_chaos.lab.expectations import refuses as refuses
from kafka_chaos.lab.expectations import reorders as reorders
from kafka_chaos.lab.expectations import repeats as repeats
from kafka_chaos.lab.expectations import repeats_only as repeats_only
from kafka_chaos.lab.expectations import sees as sees
