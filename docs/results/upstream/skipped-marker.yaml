# The only replica of a partition shuts down cleanly while transactions have records in it.
scenario: mixed
workload: transactional
client: java:4.4.0
brokers: 3
controllers: 1
topic-partitions: 3
replication-factor: 1
min-isr: 1
producers: 4
transaction-timeout: 6s
duration: 35s
steps:
  - {at: 5s, fault: broker_stop, target: leader_of, hold: 15s}
