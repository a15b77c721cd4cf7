"""The rule `files-complete`."""

from collections.abc import Iterable, Iterator, Mapping

from verifiers.verdict.adequacy.evidence import ClientEvidence, RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, rule, rule_result

_WRITES = {"producer": ("send",), "reader": ("final", "event")}
"""A client with this role always writes rows to at least one of these datasets."""


@rule("files-complete")
def files_complete(evidence: RunEvidence) -> RuleResult:
    """Every client has a history, with as many rows as were counted when it was sealed.

    The clients are those in run.json and those with a settings file. The counts are in
    `history/sealed.json`.
    """
    inventory = evidence.history.inventory
    if inventory is None:
        return rule_result(
            [
                "The history has no inventory (history/sealed.json), so missing files cannot be "
                "detected. Seal the raw history again."
            ],
        )
    # A client that was killed before its first frame has an empty raw file.
    entries = [
        e for e in inventory.values() if isinstance(e, dict) and e.get("process") is not None
    ]
    listed = {int(entry["process"]) for entry in entries}
    clients = evidence.clients
    reasons = [
        f"Client {client.process} ({client.role or 'role unknown'}) left no history: see "
        f"clients/process-{client.process}.log, and run again."
        for client in clients.values()
        if client.process not in listed
    ]
    rows = {
        (dataset, int(entry["process"])): int(count)
        for entry in entries
        for dataset, count in entry["rows"].items()
    }
    for (dataset, process), count in sorted(rows.items()):
        found = evidence.history.rows_by_file.get((dataset, process))
        if found != count:
            what = "is missing" if found is None else f"has {found:,}"
            reasons.append(
                f"history/{dataset}/{process}.parquet {what}, and {count:,} rows were sealed: "
                "restore it, or seal the raw history again."
            )
    unlisted = sorted(set(evidence.history.rows_by_file) - set(rows))
    reasons += [
        f"history/{dataset}/{process}.parquet was not there when the history was sealed, so its "
        "origin is unknown."
        for dataset, process in unlisted
    ]
    if not evidence.is_claim:
        reasons += _clients_without_rows(clients.values(), rows)
    return rule_result(
        reasons,
        clients=len(clients),
        files=len(evidence.history.rows_by_file),
        rows=evidence.history.rows,
    )


def _clients_without_rows(
    clients: Iterable[ClientEvidence], rows: Mapping[tuple[str, int], int]
) -> Iterator[str]:
    for client in clients:
        datasets = _WRITES.get(client.role or "", ())
        if datasets and not any(rows.get((dataset, client.process)) for dataset in datasets):
            yield (
                f"Client {client.process} ({client.role}) recorded no {datasets[0]}: see "
                f"clients/process-{client.process}.log, and run again."
            )
