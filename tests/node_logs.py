"""Lines of server logs, with a clock that shows the run's time in seconds after 1970."""

from verifiers.run_folder.broker_logs import in_utc

CLOCK = [
    {"sample": "clock", "asked_ns": at_ns, "answered_ns": at_ns, "host_ns": at_ns}
    for at_ns in range(0, 1000 * 10**9, 10 * 10**9)
]


def trace(exception="java.lang.IllegalStateException: odd", method="kafka.log.Log.append", line=7):
    return f"\n{exception}\n\tat java.base/java.util.Map.get(Map.java:1)\n\tat {method}(X:{line})"


FETCHER_DIES = (
    "ERROR [ReplicaFetcher replicaId=1, leaderId=2, fetcherId=0] Error due to "
    "(kafka.server.ReplicaFetcherThread)"
)
LOAD_FAILS = (
    "ERROR [GroupCoordinator id=1] Failed to load metadata from __consumer_offsets-3 with epoch 2 "
    "due to odd. (org.apache.kafka.coordinator.common.runtime.CoordinatorRuntime)"
)
DISK_ERROR = (
    "ERROR Error while flushing log for orders-0 in dir /data/2 "
    "(org.apache.kafka.storage.internals.log.LogDirFailureChannel)"
)
GOES_OFFLINE = (
    "WARN [ReplicaManager broker=1] Stopping serving replicas in dir /data/2 with uuid Some(x) "
    "because the log directory has failed. (kafka.server.ReplicaManager)"
)
SIGTERM = "INFO Terminating process due to signal SIGTERM (org.apache.kafka.LoggingSignalHandler)"
STARTS = "INFO [BrokerServer id=1] Starting broker (kafka.server.BrokerServer)"


def dumps(*nodes):
    """Return the lines of threads.jsonl for nodes without a waiting thread."""
    times = {"asked_ns": 0, "answered_ns": 0}
    return [{"node": node, "service": f"broker-{node}", "pid": 9, **times} for node in nodes]


def server_log(*entries):
    """Return a log with these (seconds, text) entries."""
    lines = (f"[{in_utc(round(at_s * 1000)).replace('.', ',')}] {text}\n" for at_s, text in entries)
    return "".join(lines).encode()
