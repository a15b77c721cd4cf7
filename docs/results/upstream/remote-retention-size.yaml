# DeleteRecords moves the log start offset between two cleanup passes of a log that is over its size.
scenario: mixed
workload: retention
tiered: on
brokers: 3
controllers: 1
topic-partitions: 2
transactors: 0
delete-records-every: 3s
topic-config: [retention.ms=-1, retention.bytes=400000]
broker-config:
  remote.log.manager.task.interval.ms: 2000
  auto.leader.rebalance.enable: false
duration: 40s
steps:
  # A run needs a confirmed fault to be VALID. This one changes no leader.
  - {at: 5s, fault: response_drop(api=Produce), target: all, hold: 3s}
