"""The size and checksum of every evidence file of a run, recorded when the run is sealed."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from crc32c import crc32c

from harness.core.errors import HistoryUnreadable
from harness.journals.run_dir import RunDir, canonical_json, write_atomically
from harness.journals.run_info import salvage_info

MANIFEST = "manifest.json"

_EVIDENCE = ("*.jsonl", "plan.json", "clients/*.json", "cluster/**/*", "history/**/*")
_WRITTEN_BY_VERIFIER = "spells.jsonl"
_RAW = "history/raw/"
_CHUNK_BYTES = 1 << 20
_MAX_NAMED = 3


def write_manifest(run_dir: RunDir) -> None:
    """Record the evidence of a sealed run, and note in run.json that there is a manifest."""
    entries = {
        str(path.relative_to(run_dir.path)): {"bytes": path.stat().st_size, "crc32c": _crc(path)}
        for path in _evidence_files(run_dir.path)
    }
    write_atomically(run_dir.path / MANIFEST, canonical_json(entries))
    run_dir.update(manifest=MANIFEST)


def check_manifest(run_dir: RunDir, remote_sizes: Mapping[str, int] | None = None) -> None:
    """Check that the evidence is what was sealed. A run without a manifest passes.

    `history/raw` may be absent as a whole: verification reads the Parquet files.

    Args:
        run_dir: the run, or the files fetched from it.
        remote_sizes: sizes in bytes of the files that stayed on remote storage. Their checksums
            are not compared, because that would download them.

    Raises:
        HistoryUnreadable: a file is missing or has changed; the message names it.
    """
    if not salvage_info(run_dir.meta())[0].manifest:
        return
    has_raw = run_dir.raw_history.is_dir()
    problems = [
        f"{name} {problem}"
        for name, entry in run_dir.read_json(MANIFEST).items()
        if has_raw or not name.startswith(_RAW)
        if (problem := _problem(run_dir.path / name, entry, (remote_sizes or {}).get(name)))
    ]
    reject_changed(run_dir, problems)


def reject_changed(run_dir: RunDir, problems: Sequence[str]) -> None:
    """Raise HistoryUnreadable if there are problems, each of which names an evidence file."""
    if problems:
        more = len(problems) - _MAX_NAMED
        named = "; ".join(problems[:_MAX_NAMED]) + (f"; and {more:,} more" if more > 0 else "")
        raise HistoryUnreadable(
            f"The evidence in {run_dir.path} has changed since the run was sealed ({named}): "
            "restore it, or repeat the run."
        )


def _problem(path: Path, entry: Mapping[str, int], remote_size: int | None) -> str | None:
    if remote_size is None and not path.is_file():
        return "is missing"
    size = path.stat().st_size if remote_size is None else remote_size
    if size != entry["bytes"]:
        return f"has {size:,} bytes instead of {entry['bytes']:,}"
    if remote_size is None and _crc(path) != entry["crc32c"]:
        return "has a different checksum"
    return None


def _evidence_files(folder: Path) -> Iterator[Path]:
    for pattern in _EVIDENCE:
        for path in folder.glob(pattern):
            is_draft = path.name.startswith(".") or path.suffix == ".draft"
            if path.is_file() and not is_draft and path.name != _WRITTEN_BY_VERIFIER:
                yield path


def _crc(path: Path) -> int:
    checksum = 0
    with path.open("rb") as file:
        while chunk := file.read(_CHUNK_BYTES):
            checksum = crc32c(chunk, checksum)
    return checksum
