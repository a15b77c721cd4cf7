"""Finds the rows. Each module of this folder that has `EXPERIMENTS` is a subject."""

from importlib import import_module
from pathlib import Path

from tests.experiments.row import Experiment


def all_experiments() -> dict[str, Experiment]:
    """Return the rows by `subject: title`, in the order of their files."""
    experiments = {}
    for path in sorted(Path(__file__).parent.glob("*.py")):
        if not path.stem.startswith("test_"):
            rows = getattr(import_module(f"tests.experiments.{path.stem}"), "EXPERIMENTS", {})
            experiments |= {f"{path.stem}: {title}": row for title, row in rows.items()}
    return experiments
