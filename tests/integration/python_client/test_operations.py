"""Transaction conditions: none is silently dropped, and no other object is accepted as one."""

import operator
from collections.abc import Callable
from typing import Any

import pytest

from regatta_client import Condition, Delete, Get, Key, Put, Table

ADA, ALAN = Key("ada"), Key("alan")
JOINED: dict[str, Callable[[], Any]] = {
    "and": lambda: ADA == "1" and ALAN == "2",
    "or": lambda: ADA == "1" or ALAN == "2",
    "not": lambda: not ADA.exists(),
    "chained": lambda: "1" < ADA < "5",
    "in": lambda: ADA in ("1", "2"),
    "if": lambda: "yes" if ADA == "1" else "no",
    "all": lambda: all([ADA == "1", ALAN == "2"]),
    "a key alone": lambda: ADA and ALAN == "2",
    "exists without parentheses": lambda: ADA.exists and ALAN == "2",
    "&": lambda: operator.and_(ADA == "1", ALAN == "2"),
    "|": lambda: operator.or_(ADA == "1", ALAN == "2"),
    "~": lambda: ~ADA.exists(),
}
NOT_COMPARED: dict[str, Callable[[], Any]] = {
    "<=": lambda: ADA <= "1",
    ">=": lambda: ADA >= "1",
    "in a key": lambda: "1" in ADA,
    "None": lambda: ADA == None,  # noqa: E711
}


@pytest.mark.parametrize("join", JOINED.values(), ids=JOINED)
def test_combined_conditions_are_rejected_with_remedy(join: Callable[[], Any]) -> None:
    with pytest.raises(TypeError, match=r"list the conditions, as in when=\["):
        join()


@pytest.mark.parametrize("compare", NOT_COMPARED.values(), ids=NOT_COMPARED)
def test_unsupported_comparison_is_rejected_with_alternatives(compare: Callable[[], Any]) -> None:
    with pytest.raises(TypeError, match=r"exists\(\)"):
        compare()


def test_single_condition_or_operation_needs_no_list(table: Table) -> None:
    done = table.txn(when=Key("a") == "value of a", then=Put("a", "1"), otherwise=Get("a"))
    assert (done.succeeded, table["a"]) == (True, b"1")
    assert table.txn(when=[Key("a").exists, Key("b").exists()]).succeeded
    assert not table.txn(when=Key("none").exists, then=Delete("a")).succeeded


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"when": [None]}, "`when` must be a list of conditions .*, not None"),
        ({"when": ["a"]}, "`when` .* not str"),
        ({"when": "a"}, "`when` .* not str"),
        ({"then": None}, "`then` must be a list of Get, .*, not None"),
        ({"then": [Key("a").exists()]}, "`then` .* not Existence"),
        ({"otherwise": {"a": "1"}}, "`otherwise` .* not str"),
    ],
)
@pytest.mark.quick_cases(1)
def test_txn_type_error_names_argument(table: Table, wrong: dict[str, Any], said: str) -> None:
    with pytest.raises(TypeError, match=said):
        table.txn(**wrong)


def test_conditions_support_equality() -> None:
    assert (Key("a") == "1") == Condition(b"a", "EQUAL", b"1")
