# All brokers crash, and are started again while their disks are full.
scenario: mixed
brokers: 3
controllers: 1
topic-partitions: 3
max-at-once: 3
duration: 40s
steps:
  - {at: 8s, fault: disk_full(restart=on), target: all, hold: 25s}
