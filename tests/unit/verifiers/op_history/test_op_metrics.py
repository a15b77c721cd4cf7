"""What was measured in an op history, as it is told."""

from verifiers.op_history.metric_summary import HistoryMetrics
from verifiers.op_history.metrics import CAUSES, LAGS, OF_KEY, OF_PROCESS, REPEATED, WORST

WORST_LAG = {"process": 3, "key": "0", "op": 77, "time": 12_000_000_000, "lag": 1_234_000_000}


def test_empty_metrics_print_nothing() -> None:
    assert HistoryMetrics().sentence is None
    assert HistoryMetrics(records={WORST: [{**WORST_LAG, "lag": 0, "of": 1}]}).sentence is None


def test_all_metrics_fit_in_one_line() -> None:
    causes: list[dict[str, object]] = [
        {"error": "timed out", "ops": 9, "of": 5},
        {"ops": 3, "of": 5},
        {"error": "x" * 99, "ops": 2, "of": 5},
        {"error": "rare", "ops": 1, "of": 5},
    ]
    measured = HistoryMetrics(
        records={
            WORST: [{**WORST_LAG, "of": 1}],
            REPEATED: [{"process": 1, "key": "0", "value": 5, "times": 2, "of": 40}],
            CAUSES: causes,
        }
    )

    assert measured.sentence == (
        "worst realtime lag 1.23 s (process 3, key 0, op 77); "
        "40 values delivered more than once to one subscriber; "
        "unknown outcomes caused by timed out (9), no reason recorded (3), "
        f"{'x' * 60}… (2), 2 more"
    )


def test_lags_are_reported_in_nanoseconds_and_in_seconds() -> None:
    record = {**WORST_LAG, "of": 40}
    told = HistoryMetrics(
        records={WORST: [record], OF_PROCESS: [record], OF_KEY: [record]}
    ).to_json()

    assert told["worst-realtime-lag"] == {**WORST_LAG, "time_s": 12.0, "lag_s": 1.234}
    assert told["realtime-lag"]["processes"] == told["realtime-lag"]["keys"] == 40
    assert told["realtime-lag"]["by-process"] == [told["worst-realtime-lag"]]


def test_an_unmeasured_metric_is_null_with_a_reason() -> None:
    told = HistoryMetrics(crashes={LAGS: "The metric realtime-lag crashed."}).to_json()

    assert told["worst-realtime-lag"] is None
    assert told["realtime-lag"] is None
    assert told["consume-counts"] == {"distribution": {}, "repeated": 0, "examples": []}
    assert told["crashed"] == ["The metric realtime-lag crashed."]
