"""The stored settings of a contract matrix, which `--resume` compares."""

from collections.abc import Sequence
from dataclasses import MISSING, asdict, fields
from typing import Any

from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.scenario import Scenario, step_json
from harness.core.workload import Move
from harness.journals.run_dir import SCHEMA
from kafka_chaos.campaigns.shared.resume import Settings, plain
from kafka_chaos.configuration.descriptions import parse_step


def matrix_settings(first: Scenario, plan: Settings, cells: Sequence[Settings]) -> dict[str, Any]:
    """Return the settings to store, given the scenario of the first cell."""
    workload: Any = first.workload
    values = {entry.name: getattr(workload, entry.name) for entry in fields(workload)}
    settings: dict[str, Any] = plain(
        {
            "schema": SCHEMA,
            "damage": plan,
            "cluster": {**asdict(first.cluster), "kafka": None},
            "workload": {"class": type(workload).__name__, "fields": values},
            "client": None if first.client is None else str(first.client),
            "cells": cells,
        }
    )
    return settings


def comparable(stored: Settings, *, workload: type) -> Settings:
    """Return stored settings with the default of every field that they lack.

    Settings that this version cannot read are returned as they are.
    """
    try:
        plan = stored["damage"]
        return {
            **stored,
            "damage": {
                **plan,
                "steps": [plain(step_json(parse_step(step))) for step in plan["steps"]],
                "moves": [_with_defaults(Move, move) for move in plan.get("moves", ())],
            },
            "cluster": {**_with_defaults(ClusterSpec, stored["cluster"]), "kafka": None},
            "workload": {
                **stored["workload"],
                "fields": _with_defaults(workload, stored["workload"]["fields"]),
            },
            "cells": [_with_defaults(Contract, cell) for cell in stored["cells"]],
        }
    except (KeyError, TypeError, ValueError, UsageError):
        return stored


def _with_defaults(kind: type, stored: Settings) -> dict[str, Any]:
    defaults = {
        entry.name: entry.default if entry.default_factory is MISSING else entry.default_factory()
        for entry in fields(kind)
        if entry.default is not MISSING or entry.default_factory is not MISSING
    }
    return {**plain(defaults), **stored}
