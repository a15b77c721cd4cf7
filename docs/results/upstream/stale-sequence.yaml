# Produce requests arrive late, after their retries have been written.
scenario: mixed
workload: transactional
brokers: 3
controllers: 1
topic-partitions: 3
producers: 4
duration: 25s
steps:
  - {at: 2s, fault: 'request_hold(api=Produce, every=10, ms=1000)', target: all, hold: 18s}
