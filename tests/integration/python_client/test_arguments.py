"""A wrong type is refused by the name of the argument, before anything is sent."""

from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from regatta_client import Client, Scan, Table


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ({"timeout_s": None}, "`timeout_s` takes a number of seconds, and not None: math.inf is"),
        ({"timeout_s": "5"}, "`timeout_s` takes a number of seconds, and not str"),
        ({"timeout_s": timedelta(seconds=5)}, r"not timedelta: write timeout_s\.total_seconds\(\)"),
        ({"token": b"secret"}, "`token` takes text, and not bytes"),
        ({"address": Path("/run/api.sock")}, "`address` takes a URL, or a list of them, and not"),
        ({"address": ("localhost", 8443)}, "`address` takes a URL, or a list of them, and not int"),
        ({"ca": "-----BEGIN CERTIFICATE-----"}, "`ca` takes the path of a file, and not what is"),
        ({"ca": b"-----BEGIN CERTIFICATE-----"}, "`ca` takes the path of a file, and not what is"),
    ],
)
def test_a_client_names_what_it_can_not_take(options: dict[str, Any], said: str) -> None:
    with pytest.raises(TypeError, match=said):
        Client(**options)


def test_a_table_names_what_it_can_not_take(table: Table) -> None:
    wrong: Any = "5"
    for name, call in {
        "max_age_s": lambda: table.get("a", max_age_s=wrong),
        "timeout_s": lambda: table.delete_range(prefix="a", timeout_s=wrong),
        "limit": lambda: (list(table.scan(limit=wrong)), Scan(limit=wrong)),
        "max_pending": lambda: table.batch(max_pending=wrong),
    }.items():
        with pytest.raises(TypeError, match=f"`{name}` takes a .*number.*, and not str"):
            call()
    assert len(table) == 3


def test_one_table_is_backed_up_and_restored_by_its_name(
    db: Client, table: Table, tmp_path: Path
) -> None:
    name = table.name.decode()
    assert [copied.name for copied in db.backup(tmp_path, tables=name)] == [name]
    assert [copied.name for copied in db.restore(tmp_path, tables=name)] == [name]
