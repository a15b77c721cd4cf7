# A nightly campaign. Run it with:  kafka-chaos nightly night.yaml --budget 8h
#
# Keys are named after the flags of `kafka-chaos run`. A single value applies to every run. Lists
# are run in every combination. In a mapping, each number is the relative frequency of its value.
# On each version, the campaign starts with a control run that must lose data.

# Apache Kafka versions.
kafka:
  "4.4.0": 3
  "3.9.1": 1

# The contract.
acks: [all, "1"]
min-isr: [2, 1]

# See `kafka-chaos list workloads`.
workload: [send_poll, transactional]

# Each entry is a mix of faults: `kafka-chaos list faults`.
faults:
  - broker_kill,gc_pause
  - partition,broker_pause
  - power_loss

# The length of the fault phase, the length of each fault, and the minimum quiet time between faults.
# Longer runs and holds spend more time under fault; shorter runs cover more combinations. Without
# hold, faults last about as long as the cluster's failure detection timeouts (median 5 s).
duration: 5m
hold: 6s-30s
gap: 1s

# A flat broker-config list applies to every run. In a list of lists, each list is one variant:
# broker-config: [log.segment.bytes=1048576]
# broker-config: [[], [num.replica.fetchers=4, compression.type=gzip]]

# Custom scenario files can be mixed with built-in scenarios:
# scenario: [mixed, mine.yaml]

# Combinations to skip. Impossible ones, such as transactions with acks=1, are always skipped.
exclude:
  - workload: transactional
    faults: power_loss
