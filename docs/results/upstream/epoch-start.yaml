# A leader loses the end of an earlier epoch, and restarts before the controller has fenced it.
scenario: mixed
brokers: 3
controllers: 1
topic-partitions: 1
producers: 1
duration: 30s
broker-config:
  broker.session.timeout.ms: 25000
  auto.leader.rebalance.enable: false
steps:
  - {at: 3s, fault: leader_election, target: leader_of, hold: 1s}
  - {at: 10s, fault: 'power_loss(topic=orders, partition=0, offset=100)', target: leader_of, hold: 1s}
