"""Reads night.yaml, a nightly campaign's matrix. Its keys are named after the flags of `run`."""

import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness.campaigns.nightly.run_titles import flag_text
from harness.campaigns.nightly.user_matrix import Choice, NightMatrix
from harness.cli.file_kinds import reject_other_kind
from harness.cli.scenario_file import is_scenario_file, read_scenario_file
from harness.cli.settings import (
    BY_NAME,
    Flags,
    as_given,
    is_text_setting,
    scenario_of,
    setting_name,
)
from harness.cli.single_values import (
    COMMANDS,
    QUOTE_RECORD,
    are_templates,
    cannot_be_commands,
)
from harness.configuration.gaps import gap_lines
from harness.configuration.secret_flags import hidden
from harness.configuration.stated_contract import source_lines
from harness.configuration.versions import reject_misspelt_versions
from harness.configuration.yaml_file import (
    Mistake,
    Place,
    YamlFile,
    as_pairs,
    nearest,
    read_yaml,
    reject,
)
from harness.core.errors import UsageError
from harness.core.scenario import SCENARIOS, Scenario
from harness.parsers.spellings import registered_spelling

TEMPLATE = Path(__file__).with_name("night.yaml")
_EXCLUDE, _SCENARIO = "exclude", "scenario"


def read_night(path: Path, *, below: Flags, seed: int | None) -> NightMatrix:
    """Read a campaign file, with defaults from `below`; raise UsageError for mistakes."""
    reject_other_kind(path, expected="night file", advice="name it there as `compose: FILE`")
    file = read_yaml(path, what="nightly campaign file", is_text=is_text_setting)
    if not isinstance(file.document, dict):
        reject(path, [file.mistake((), "The file must be a mapping of settings.")])
    mistakes: list[Mistake] = []
    common, choices = dict[str, Any](), dict[str, tuple[Choice, ...]]()
    for name, written in file.document.items():
        if name == _EXCLUDE:
            continue
        value = _with_pairs(name, written)
        parsed = _choices(file, name, value)
        if isinstance(parsed, Mistake):
            mistakes.append(parsed)
        elif _varies(name, value):
            choices[setting_name(name)] = parsed
        else:
            common[setting_name(name)] = parsed[0].value
    values = {name: [value] for name, value in common.items()}
    values |= {name: [choice.value for choice in each] for name, each in choices.items()}
    exclude, wrong = _excluded(file, values)
    reject(path, [*mistakes, *wrong])
    scenarios = [common.get(_SCENARIO, ""), *(each.value for each in choices.get(_SCENARIO, ()))]
    return NightMatrix(
        make=scenario_of,
        below=below,
        files={name: _settings_in(name) for name in filter(is_scenario_file, scenarios)},
        common=common,
        choices=choices,
        exclude=exclude,
        seed=seed,
    )


def describe_night(night: NightMatrix) -> tuple[int, list[str], bool]:
    """Return how many combinations can be run, notes on them, and whether one cannot be VALID.

    Raises UsageError for a misspelt version.
    """
    scenarios: list[Scenario] = []

    def make(flags: Flags, topic: str) -> Scenario:
        scenarios.append(night.make(flags, topic))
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


def _choices(file: YamlFile, name: object, value: Any) -> tuple[Choice, ...] | Mistake:  # noqa: ANN401 (what the file holds)
    """Return the values of a setting with their weights, or what is wrong with it."""
    known = [setting.flag.removeprefix("--") for setting in BY_NAME.values()]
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
            given = _given(str(name), each)
            _check(str(name), given)
            choices.append(Choice(value=given, weight=number))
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
    if not _takes_pairs(str(name)):
        return value
    if isinstance(value, list):
        return [as_pairs(each) if isinstance(each, dict) else each for each in value]
    if isinstance(value, dict) and not any("=" in str(key) for key in value):
        return as_pairs(value)
    return value


def _check(name: str, given: Any) -> None:  # noqa: ANN401 (any flag's)
    """Raise UsageError if the value is invalid for the setting."""
    if name == _SCENARIO:
        # A scenario file is checked when it is read.
        if not is_scenario_file(given):
            SCENARIOS[registered_spelling(given, SCENARIOS)]
        return
    BY_NAME[setting_name(name)].check(given)


def _excluded(
    file: YamlFile, values: Mapping[str, list[Any]]
) -> tuple[tuple[Flags, ...], list[Mistake]]:
    """Return the combinations that are not run, and what is wrong with them."""
    given = file.document.get(_EXCLUDE) or []
    if not isinstance(given, list) or not all(isinstance(each, dict) and each for each in given):
        words = "exclude must be a list of mappings from settings to values."
        return (), [file.mistake((_EXCLUDE,), words)]
    mistakes = list[Mistake]()
    entries = list[Flags]()
    for number, entry in enumerate(given):
        read = dict[str, Any]()
        for name, value in entry.items():
            place: Place = (_EXCLUDE, number, name)
            if setting_name(str(name)) not in values:
                words = f"The file sets no {name}, so it excludes nothing."
                mistakes.append(file.mistake(place, words))
                continue
            try:
                given_value = _given(str(name), _with_pairs(name, value))
                read[setting_name(name)] = _matching(name, given_value, values[setting_name(name)])
            except UsageError as error:
                mistakes.append(file.mistake(place, str(error)))
        entries.append(read)
    return tuple(entries), mistakes


def _matching(name: str, excluded: Any, values: list[Any]) -> Any:  # noqa: ANN401 (any flag's)
    """Return the file's value that an exclusion names, or raise UsageError."""
    for value in values:
        if _comparable(name, value) == _comparable(name, excluded):
            return value
    text, texts = flag_text(excluded), [flag_text(value) for value in values]
    hint = nearest(text, texts) or f" It has {'; '.join(texts)}."
    raise UsageError(f"The file has no {name} {text}, so it excludes nothing.{hint}")


def _comparable(name: str, value: Any) -> object:  # noqa: ANN401 (any flag's)
    """Return a form in which spellings of one value are equal, such as 90s and 1m30s."""
    setting = BY_NAME.get(setting_name(name))
    if setting is None:
        return value
    parsed = setting.parse(value)
    return sorted(parsed) if setting.syntax in ("pairs", "calls") else parsed


def _settings_in(path: str) -> Flags:
    """Return a scenario file's settings and steps, except the seed, which the campaign draws."""
    file = read_scenario_file(Path(path))

    def check(name: str, value: Any) -> None:  # noqa: ANN401 (what the file holds)
        if name == "seed":
            return
        if not _is_known(name) or (name == _SCENARIO and is_scenario_file(value)):
            raise UsageError(f"A nightly campaign does not support {name}: remove it.")
        _check(name, _given(name, value))

    file.reject(check)
    read = {name: _given(name, value) for name, value in file.settings.items() if name != "seed"}
    return read if file.steps is None else {**read, "steps": file.steps}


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


def _given(name: str, value: Any) -> Any:  # noqa: ANN401 (what the file holds)
    """Return a scalar or a list of scalars in its command-line form."""
    plain = value if isinstance(value, list) else [value]
    if not all(isinstance(each, (str, bool, int, float)) for each in plain):
        raise UsageError(f"{value!r} must be a plain value.")
    is_one_file = name == "compose" and len(plain) == 1
    given = as_given(value, repeatable=_is_repeatable(name) and not is_one_file, name=name)
    given = hidden(setting_name(name), given)
    # The campaign compares workloads by name. Other values are stored as they were written.
    return BY_NAME[name].spell(given) if name == "workload" else given


def _is_known(name: object) -> bool:
    return isinstance(name, str) and (name == _SCENARIO or setting_name(name) in BY_NAME)


def _takes_pairs(name: str) -> bool:
    setting = BY_NAME.get(setting_name(name))
    return setting is not None and setting.syntax == "pairs"


def _is_repeatable(name: str) -> bool:
    setting = BY_NAME.get(setting_name(name))
    return setting is not None and setting.is_repeatable
