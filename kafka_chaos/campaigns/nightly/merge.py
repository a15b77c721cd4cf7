"""Copy the campaigns of other stores, such as those of shards, into one store."""

import json
import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path

from harness.core.errors import UsageError
from harness.journals.run_dir import read_lines, write_atomically
from kafka_chaos.campaigns.nightly.run_log import NIGHTS, NightRun
from kafka_chaos.campaigns.shared.campaign import campaigns_in, runs_in

SEARCHES = "*-search-*"
_CAMPAIGNS = ("*-nightly-*", SEARCHES)


def merge_stores(sources: Sequence[Path], store: Path) -> int:
    """Copy nightly campaigns and searches with their runs, and return the number of new folders.

    The sources are not changed, and merging one again adds only what is new in it.

    Raises:
        UsageError: a source has no campaign, or the store is not writable.
        HistoryUnreadable: a nights.jsonl is corrupt. Nothing has been copied then.
    """
    others = [source for source in sources if source.resolve() != store.resolve()]
    folders = {
        source: [folder for name in _CAMPAIGNS for folder in campaigns_in(source, name)]
        for source in others
    }
    for source in others:
        if not folders[source] and not (source / NIGHTS).is_file():
            raise UsageError(
                f"{source} has no nightly campaign or search: give the folder that was the --store."
            )
    lines = {}
    for place in (store, *others):
        own = {folder.name for folder in folders.get(place, ())}
        for line in read_lines(place / NIGHTS):
            run = NightRun.read(line)
            # A store's copies of earlier nights may be older than this store's lines.
            if run.key not in lines or run.night in own:
                lines[run.key] = line
    try:
        store.mkdir(parents=True, exist_ok=True)
        copied = sum(_copy_campaign(folder, store) for each in folders.values() for folder in each)
        if lines and others:
            texts = (
                json.dumps(line, sort_keys=True, ensure_ascii=False) for line in lines.values()
            )
            write_atomically(store / NIGHTS, "".join(f"{text}\n" for text in texts))
    except OSError as error:
        raise UsageError(f"Cannot merge into {store}: {error}") from error
    return copied


def _copy_campaign(folder: Path, store: Path) -> int:
    # Looking the names up in the source keeps a damaged list from naming a folder outside it.
    names = runs_in(folder)
    runs = [path for path in folder.parent.iterdir() if path.name in names and path.is_dir()]
    new = [path for path in (*runs, folder) if not (store / path.name).exists()]
    for path in new:
        with tempfile.TemporaryDirectory(dir=store, prefix=".merging-") as scratch:
            draft = shutil.copytree(path, Path(scratch, path.name), symlinks=True)
            draft.rename(store / path.name)
    # A campaign that was resumed since the last merge has more results.
    if runs_in(store / folder.name) < names:
        shutil.copytree(folder, store / folder.name, symlinks=True, dirs_exist_ok=True)
    return len(new)
