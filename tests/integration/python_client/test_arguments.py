"""An argument of the wrong type is rejected by name, before anything is sent."""

from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from regatta_client import Client, Scan, Table


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ({"timeout_s": None}, "`timeout_s` must be a number of seconds, not None: use math.inf"),
        ({"timeout_s": "5"}, "`timeout_s` must be a number of seconds, not str"),
        ({"timeout_s": timedelta(seconds=5)}, r"not timedelta: write timeout_s\.total_seconds\(\)"),
        ({"token": b"secret"}, "`token` must be text, not bytes"),
        ({"address": Path("/run/api.sock")}, "`address` must be a URL or a list of URLs, not"),
        ({"address": ("localhost", 8443)}, "`address` must be a URL or a list of URLs, not int"),
        ({"ca": "-----BEGIN CERTIFICATE-----"}, "`ca` must be the path of a file, not its content"),
        ({"ca": b"-----BEGIN CERTIFICATE-----"}, "`ca` must be the path of a file, not its"),
    ],
)
def test_client_type_error_names_argument(options: dict[str, Any], said: str) -> None:
    with pytest.raises(TypeError, match=said):
        Client(**options)


def test_table_type_error_names_argument(table: Table) -> None:
    wrong: Any = "5"
    for name, call in {
        "max_age_s": lambda: table.get("a", max_age_s=wrong),
        "timeout_s": lambda: table.delete_range(prefix="a", timeout_s=wrong),
        "limit": lambda: (list(table.scan(limit=wrong)), Scan(limit=wrong)),
        "max_pending": lambda: table.batch(max_pending=wrong),
    }.items():
        with pytest.raises(TypeError, match=f"`{name}` must be (a number.*|an integer), not str"):
            call()
    assert len(table) == 3


def test_backup_and_restore_accept_single_table_name(
    db: Client, table: Table, tmp_path: Path
) -> None:
    name = table.name.decode()
    assert [copied.name for copied in db.backup(tmp_path, tables=name)] == [name]
    assert [copied.name for copied in db.restore(tmp_path, tables=name)] == [name]
