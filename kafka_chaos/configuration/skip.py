"""The setting `--skip`: the checkers and cases that a run does not need in order to be VALID."""

from collections.abc import Iterable

from harness.core.app.case import CASES
from harness.core.errors import UsageError
from kafka_chaos.configuration.yaml_file import nearest


def skipped_names(*lists: str | Iterable[str] | None) -> tuple[str, ...]:
    """Return the sorted names in some lists, which may be comma-separated. Raises UsageError."""
    text = ",".join(each if isinstance(each, str) else ",".join(each or ()) for each in lists)
    names = {word.strip().lower().replace("_", "-") for word in text.split(",")} - {""}
    for name in sorted(name for name in names if name not in CASES):
        # Imported here because the checkers import PySpark.
        from verifiers.checks.checker import CHECKERS

        if name not in CHECKERS:
            raise UsageError(
                f"--skip: there is no checker or case {name!r}."
                f"{nearest(name, [*CHECKERS, *CASES])} See `list checkers` and `list cases`."
            )
    return tuple(sorted(names))
