"""The pytest options and markers that the first release offered.

They are kept apart from `harness.deprecated`, because the plugin must not import `harness`.
"""

from collections.abc import Generator

import pytest

_OPTIONS = {"--kafka-version": "--chaos-kafka", "--keep-cluster": "--chaos-keep-cluster"}
MARKERS = (
    "docker: deprecated by kafka-chaos, which ignores it; its fixtures check for a Docker engine",
    "nightly: deprecated by kafka-chaos, which ignores it; deselect with -m 'not nightly'",
)


@pytest.hookimpl(wrapper=True)
def pytest_load_initial_conftests(
    early_config: pytest.Config, parser: pytest.Parser, args: list[str]
) -> Generator[None, object, object]:
    """Replace an old option with its new name, unless the user's project defines it."""
    result = yield
    for position, argument in enumerate(args):
        old, equals, value = argument.partition("=")
        if old in _OPTIONS and argument in parser.parse_known_and_unknown_args(args)[1]:
            args[position] = f"{_OPTIONS[old]}{equals}{value}"
            warning = DeprecationWarning(f"{old} is deprecated: use {_OPTIONS[old]}.")
            early_config.issue_config_time_warning(warning, stacklevel=2)
    return result
