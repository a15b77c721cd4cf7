"""The rule for which outputs of a program must have each input."""

import pytest

from harness.core.app_outputs import DUMP, bits_of, infer_rule, parse_rule, rule_text

OUTPUTS = ("a", "b", "c")


def unquoted(rule):
    return rule_text(rule).replace("'", "")


@pytest.mark.parametrize(
    ("routes", "expected"),
    [
        pytest.param(["abc"], "a and b and c", id="every output gets every input"),
        pytest.param(["a"], "a or b or c", id="unused outputs are alternatives"),
        pytest.param(["ab"], "(a or c) and (b or c)", id="a dual write, no dead letters yet"),
        pytest.param(["ab", "c"], "(a or c) and (b or c)", id="a dual write with dead letters"),
        pytest.param(["a", "b", "c"], "a or b or c", id="a router"),
        pytest.param(["ab", "ac"], "(b or c) and (a or b or c)", id="a store and a router"),
        pytest.param(["a", "ab"], "a or b or c", id="one output gets a sample"),
        pytest.param(["ab", "bc", "ac"], "a or b or c", id="no pattern"),
        pytest.param(["abc", ""], "a and b and c", id="an input that has not arrived"),
        pytest.param([], "a or b or c", id="no inputs"),
    ],
)
def test_the_rule_is_inferred_from_the_first_inputs(routes, expected):
    assert unquoted(infer_rule({bits_of(each, OUTPUTS) for each in routes}, OUTPUTS)) == expected


@pytest.mark.parametrize(
    ("text", "outputs", "expected"),
    [
        ("all", ("a", DUMP), "a and the dump"),
        ("any", ("a", DUMP), "a or the dump"),
        ("dump, a|b", ("a", "b", DUMP), "the dump and (a or b)"),
        ("all", ("all", "b"), "all"),
        ("dump,(dump)", ("dump", DUMP), "dump and the dump"),
    ],
)
def test_the_flag_states_the_rule(text, outputs, expected):
    assert unquoted(parse_rule(text, outputs)) == expected
