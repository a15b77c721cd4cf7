"""The rule for which outputs of a program must have each input."""

import pytest

from harness.core.app.outputs import DUMP, bits_of, infer_rule, least_rule, parse_rule, rule_text

OUTPUTS = ("a", "b", "c")


def unquoted(rule):
    return rule_text(rule).replace("'", "")


def routes_of(routes, outputs=OUTPUTS):
    return {bits_of((outputs["abc".index(c)] for c in each), outputs) for each in routes}


@pytest.mark.parametrize(
    ("routes", "expected"),
    [
        pytest.param(["abc"], "a and b and c", id="every output gets every input"),
        pytest.param(["ab", "c"], "(a or c) and (b or c)", id="a dual write with dead letters"),
        pytest.param(["a", "b", "c"], "a or b or c", id="a router"),
        pytest.param(["ab", "ac"], "a and (b or c)", id="a table and a router"),
        pytest.param(["abc", ""], "a and b and c", id="an input that has not arrived"),
    ],
)
def test_the_rule_is_inferred_from_the_control(routes, expected):
    assert unquoted(infer_rule(routes_of(routes), OUTPUTS)) == expected


@pytest.mark.parametrize(
    ("routes", "least"),
    [
        pytest.param(["ab"], "(a or c) and (b or c)", id="an output gets nothing"),
        pytest.param(["abc", "ab"], "(a or c) and (b or c)", id="an output lacks some inputs"),
        pytest.param(["ab", "bc", "ac"], "a or b or c", id="no pattern"),
        pytest.param([], "a or b or c", id="no inputs"),
    ],
)
def test_no_rule_is_inferred_if_an_output_may_have_lost_inputs(routes, least):
    assert infer_rule(routes_of(routes), OUTPUTS) is None
    assert unquoted(least_rule(routes_of(routes), OUTPUTS)) == least


@pytest.mark.parametrize("name", ["orders.DLT", "dead", "billing-errors"])
def test_a_dead_letter_topic_is_an_alternative_while_it_is_unused(name):
    outputs = ("a", "b", name)

    rule = infer_rule(routes_of(["ab"], outputs), outputs)

    assert rule == (("a", name), ("b", name))
    assert infer_rule(routes_of(["ab", "abc"], outputs), outputs) is None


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
