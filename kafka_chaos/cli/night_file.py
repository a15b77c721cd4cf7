"""Reads night.yaml, a nightly campaign's matrix. Its keys are named after the flags of `run`."""

import json
import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError
from harness.core.scenario import SCENARIOS, Scenario
from harness.core.settings.record import RunSettings
from harness.parsers.spellings import registered_spelling
from kafka_chaos.campaigns.nightly.run_titles import flag_text
from kafka_chaos.campaigns.nightly.user_matrix import Choice, NightMatrix, Written
from kafka_chaos.cli.file_kinds import reject_other_kind
from kafka_chaos.cli.scenario_file import STAGES, is_scenario_file, read_scenario_file
from kafka_chaos.cli.settings import as_given, is_text_setting, setting_for
from kafka_chaos.cli.single_values import COMMANDS, QUOTE_RECORD, are_templates, cannot_be_commands
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.gaps import gap_lines
from kafka_chaos.configuration.secret_flags import hidden
from kafka_chaos.configuration.setting_text import BY_NAME, read_flags, spelled
from kafka_chaos.configuration.stated_contract import source_lines
from kafka_chaos.configuration.upgrade import setting_name
from kafka_chaos.configuration.versions import reject_misspelt_versions
from kafka_chaos.configuration.yaml_file import (
    Mistake,
    Place,
    YamlFile,
    as_pairs,
    nearest,
    read_yaml,
    reject,
)

TEMPLATE = Path(__file__).with_name("night.yaml")
_EXCLUDE, _SCENARIO = "exclude", "scenario"
_Choices = tuple[Choice, ...]


def read_night(path: Path, *, below: RunSettings, seed: int | None) -> NightMatrix:
    """Read a campaign file, with defaults from `below`; raise UsageError for mistakes."""
    reject_other_kind(path, expected="night file", advice="name it there as `compose: FILE`")
    file = read_yaml(path, what="nightly campaign file", is_text=is_text_setting)
    if not isinstance(file.document, dict):
        reject(path, [file.mistake((), "The file must be a mapping of settings.")])
    mistakes: list[Mistake] = []
    common, values, choices = RunSettings(), dict[str, _Choices](), dict[str, _Choices]()
    for key, written in file.document.items():
        if key == _EXCLUDE:
            continue
        name, value = setting_name(str(key)), _with_pairs(key, written)
        parsed = _choices(file, key, value)
        if isinstance(parsed, Mistake):
            mistakes.append(parsed)
            continue
        values[name] = parsed
        if _varies(key, value):
            choices[name] = parsed
        else:
            common |= parsed[0].settings
    exclude, wrong = _excluded(file, values)
    reject(path, [*mistakes, *wrong])
    scenarios = (str(each.settings.scenario) for each in values.get(_SCENARIO, ()))
    files = {name: _settings_in(name) for name in filter(is_scenario_file, scenarios)}
    return NightMatrix(
        below=below, files=files, common=common, choices=choices, exclude=exclude, seed=seed
    )


def describe_night(night: NightMatrix) -> tuple[int, list[str], bool]:
    """Return how many combinations can be run, notes on them, and whether one cannot be VALID.

    Raises UsageError for a misspelt version.
    """
    scenarios: list[Scenario] = []

    def make(settings: RunSettings) -> Scenario:
        scenarios.append(configure(settings))
        return scenarios[-1]

    runnable, left_out = replace(night, make=make).combinations()
    lines = [line for s in scenarios for line in (*reject_misspelt_versions(s), *source_lines(s))]
    gaps = [line for each in scenarios for line in gap_lines(each, in_campaign=True)]
    skipped = night.left_out_lines() if left_out else ()
    return len(runnable), [*skipped, *dict.fromkeys([*lines, *gaps])], bool(gaps)


def write_template(path: Path, text: str) -> None:
    """Write a new file. Never overwrites one."""
    try:
        with path.open("x", encoding="utf-8") as file:
            file.write(text)
    except FileExistsError as error:
        raise UsageError(f"{path} already exists: name another file.") from error
    except OSError as error:
        raise UsageError(f"{path} cannot be written ({error.strerror}): name another.") from error


def _choices(file: YamlFile, name: object, value: Any) -> _Choices | Mistake:  # noqa: ANN401 (what the file holds)
    """Return the values of a setting with their weights, or what is wrong with it."""
    known = [setting.key for setting in BY_NAME.values()]
    if not _is_known(name):
        words = f"There is no setting {name}.{nearest(str(name), [*known, _SCENARIO, _EXCLUDE])}"
        return file.mistake((name,) if isinstance(name, str) else (), words)
    place: Place = (str(name),)
    if (
        setting_name(str(name)) == "app_record"
        and _varies(name, value)
        and not are_templates(value)
    ):
        return file.mistake(place, QUOTE_RECORD)
    weighted: list[tuple[Any, Any]]
    if isinstance(value, dict):
        weighted = list(value.items())
    else:
        weighted = [(each, 1.0) for each in (value if _varies(name, value) else [value])]
    if not weighted or any(each is None for each, _ in weighted):
        return file.mistake(place, f"{name} has no value.")
    choices = []
    for each, weight in weighted:
        if (number := _weight(weight)) is None:
            return file.mistake((*place, str(each)), f"The weight of {each} must be a number.")
        try:
            choices.append(_choice(str(name), each, number))
        except UsageError as error:
            at = (*place, str(each)) if isinstance(value, dict) else place
            return file.mistake(at, str(error))
    return tuple(choices)


def _weight(value: object) -> float | None:
    with suppress(ValueError):
        if math.isfinite(number := float(str(value))):
            return number
    return None


def _with_pairs(name: object, value: Any) -> Any:  # noqa: ANN401 (what the file holds)
    """Rewrite the mappings of a KEY=VALUE setting as lists. Keys with = have weights instead."""
    if name == STAGES:
        return json.dumps(value, default=str) if isinstance(value, dict) else value
    if not _takes_pairs(str(name)):
        return value
    if isinstance(value, list):
        return [as_pairs(each) if isinstance(each, dict) else each for each in value]
    if isinstance(value, dict) and not any("=" in str(key) for key in value):
        return as_pairs(value)
    return value


def _choice(key: str, value: Any, weight: float = 1.0) -> Choice:  # noqa: ANN401 (what the file holds)
    """Read a scalar or a list of scalars. Raises UsageError if it is invalid for the setting."""
    name, plain = setting_name(key), value if isinstance(value, list) else [value]
    if not all(isinstance(each, (str, bool, int, float)) for each in plain):
        raise UsageError(f"{value!r} must be a plain value.")
    is_one_file = name == "compose" and len(plain) == 1
    given = hidden(
        name, as_given(value, repeatable=_is_repeatable(name) and not is_one_file, name=name)
    )
    # A scenario file is checked when it is read.
    if name == _SCENARIO and not is_scenario_file(given):
        SCENARIOS[registered_spelling(given, SCENARIOS)]
    # The campaign compares workloads by name. Other values are stored as they were written.
    return Choice.read(name, spelled(BY_NAME[name], given) if name == "workload" else given, weight)


def _excluded(
    file: YamlFile, values: Mapping[str, _Choices]
) -> tuple[tuple[Written, ...], list[Mistake]]:
    """Return the combinations that are not run, and what is wrong with them."""
    given = file.document.get(_EXCLUDE) or []
    if not isinstance(given, list) or not all(isinstance(each, dict) and each for each in given):
        words = "exclude must be a list of mappings from settings to values."
        return (), [file.mistake((_EXCLUDE,), words)]
    mistakes = list[Mistake]()
    entries = list[Written]()
    for number, entry in enumerate(given):
        read = dict[str, Any]()
        for name, value in entry.items():
            place: Place = (_EXCLUDE, number, name)
            if setting_name(str(name)) not in values:
                words = f"The file sets no {name}, so it excludes nothing."
                mistakes.append(file.mistake(place, words))
                continue
            try:
                excluded = _choice(str(name), _with_pairs(name, value))
                read |= _matching(name, excluded, values[setting_name(name)]).written
            except UsageError as error:
                mistakes.append(file.mistake(place, str(error)))
        entries.append(read)
    return tuple(entries), mistakes


def _matching(key: str, excluded: Choice, choices: _Choices) -> Choice:
    """Return the file's value that an exclusion names, or raise UsageError."""
    for choice in choices:
        if _comparable(choice) == _comparable(excluded):
            return choice
    text, *texts = (flag_text(*each.written.values()) for each in (excluded, *choices))
    hint = nearest(text, texts) or f" It has {'; '.join(texts)}."
    raise UsageError(f"The file has no {key} {text}, so it excludes nothing.{hint}")


def _comparable(choice: Choice) -> list[object]:
    """Return a form in which spellings of one value are equal, as are lists in another order."""
    values = choice.settings.given().values()
    return [sorted(map(repr, each)) if isinstance(each, tuple) else each for each in values]


def _settings_in(path: str) -> RunSettings:
    """Return a scenario file's settings and steps, except the seed, which the campaign draws."""
    file, settings = read_scenario_file(Path(path)), RunSettings()

    def add(name: str, value: Any) -> None:  # noqa: ANN401 (what the file holds)
        nonlocal settings
        if name == "seed":
            return
        if not _is_known(name) or (name == _SCENARIO and is_scenario_file(value)):
            raise UsageError(f"A nightly campaign does not support {name}: remove it.")
        settings |= _choice(name, value).settings

    file.reject(add)
    return settings | read_flags({"steps": file.steps})


def _varies(name: object, value: Any) -> bool:  # noqa: ANN401 (what the file holds)
    """Return whether the setting has several values to combine."""
    if (
        isinstance(value, list)
        and setting_name(str(name)) in COMMANDS
        and cannot_be_commands(value)
    ):
        return False
    # A flat list of Compose files names alternatives; files to merge are a nested list.
    is_one_list = name == "skip" or (_is_repeatable(str(name)) and name != "compose")
    if isinstance(value, list) and is_one_list:
        # A flat list of pairs or of skipped names is a single value that applies to every run.
        return any(isinstance(each, list) for each in value)
    return isinstance(value, (dict, list))


def _is_known(name: object) -> bool:
    return isinstance(name, str) and (name == _SCENARIO or setting_name(name) in BY_NAME)


def _takes_pairs(name: str) -> bool:
    setting = setting_for(name)
    return setting is not None and setting.syntax == "pairs"


def _is_repeatable(name: str) -> bool:
    setting = setting_for(name)
    return setting is not None and setting.is_repeatable
