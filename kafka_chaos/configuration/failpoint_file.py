"""Read a user's YAML file of failpoints."""

from collections.abc import Mapping
from os import PathLike
from pathlib import Path
from typing import Any

from faults.failpoints.catalog import built_in_failpoints
from faults.failpoints.definition import InvalidDefinition, parse_failpoint
from harness.core.errors import UsageError
from kafka_chaos.configuration.yaml_file import nearest, read_yaml, reject


def read_failpoints(path: str | PathLike[str]) -> dict[str, Mapping[str, Any]]:
    """Return the definitions in a YAML file by name, for the `definition` of a failpoint fault.

    Raises:
        UsageError: with the line and column of the first mistake in each definition.
    """
    file = read_yaml(Path(path), what="failpoint file")
    if not isinstance(file.document, dict) or not file.document:
        message = "A failpoint file must map the name of each point to its definition."
        reject(file.path, [file.mistake((), message)])
    mistakes = []
    for name, definition in file.document.items():
        if name in built_in_failpoints():
            mistakes.append(file.mistake((name,), f"{name} is built in: choose another name."))
        try:
            parse_failpoint(name, definition)
        except InvalidDefinition as error:
            mistakes.append(file.mistake(error.place, str(error)))
    reject(file.path, mistakes)
    return dict(file.document)


def with_definition(parameters: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a failpoint fault's parameters with the definition from `file`, if it lacks one."""
    path, point = parameters["file"], str(parameters.get("point") or "")
    if parameters.get("definition") is not None:
        return parameters
    definitions = read_failpoints(path)
    if point not in definitions:
        problem = (
            f"has no failpoint {point!r}.{nearest(point, definitions)}"
            if point
            else "needs point=."
        )
        raise UsageError(f"The file {path} {problem} It defines {', '.join(definitions)}.")
    return {**parameters, "definition": definitions[point]}
