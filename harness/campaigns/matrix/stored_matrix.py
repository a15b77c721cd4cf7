"""The stored settings of a contract matrix, which `--resume` compares."""

import ast
from collections.abc import Mapping, Sequence
from dataclasses import asdict, fields
from typing import Any

from harness.campaigns.shared.resume import Settings, plain, with_defaults
from harness.configuration.descriptions import parse_step
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.workload import Move
from harness.journals.run_dir import SCHEMA
from harness.run.nemesis import step_json


def matrix_settings(first: Scenario, plan: Settings, cells: Sequence[Settings]) -> dict[str, Any]:
    """Return the settings to store, given the scenario of the first cell."""
    workload: Any = first.workload
    values = {entry.name: getattr(workload, entry.name) for entry in fields(workload)}
    settings: dict[str, Any] = plain(
        {
            "schema": SCHEMA,
            "damage": plan,
            "cluster": {**asdict(first.cluster), "kafka": None},
            "workload": {
                "what": repr(workload),
                "class": type(workload).__name__,
                "fields": values,
            },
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
                "moves": [with_defaults(Move, move) for move in plan.get("moves", ())],
            },
            "cluster": {**with_defaults(ClusterSpec, stored["cluster"]), "kafka": None},
            "workload": _workload(stored["workload"], workload),
            "cells": [with_defaults(Contract, cell) for cell in stored["cells"]],
        }
    except (KeyError, TypeError, ValueError, SyntaxError, UsageError):
        return stored


def _workload(stored: Mapping[str, Any], kind: type) -> dict[str, Any]:
    if "fields" in stored:
        return {"class": stored["class"], "fields": with_defaults(kind, stored["fields"])}
    # Earlier releases stored only the repr, such as "SendPoll(topic='orders', partitions=1)".
    call = ast.parse(stored["what"], mode="eval").body
    if not isinstance(call, ast.Call):
        raise TypeError(f"{stored['what']} is not a dataclass")
    values = {keyword.arg: ast.literal_eval(keyword.value) for keyword in call.keywords}
    return {"class": ast.unparse(call.func), "fields": with_defaults(kind, plain(values))}
