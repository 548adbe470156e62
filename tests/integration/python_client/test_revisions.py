"""The client's record of written revisions, also when a table goes back to an earlier one."""

from collections.abc import Iterator

import pytest

from regatta_client import Table
from regatta_client.revisions import Revisions
from testing.daemon import Certificate
from testing.waiting import TIMEOUT_S
from tests.integration.python_client.recreated_table import READS, TABLE, recreated_tables


@pytest.fixture(scope="module")
def tables(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate, way: None
) -> Iterator[dict[str, Table]]:
    with recreated_tables(tmp_path_factory.mktemp("node"), certificate, TIMEOUT_S) as found:
        yield found


@pytest.mark.long
@pytest.mark.parametrize("name", READS)
def test_recreated_table_is_readable(tables: dict[str, Table], name: str) -> None:
    table = tables[name]
    assert READS[name](table) == b"new"
    # Later reads do not wait for the lost revision.
    assert table._revisions.newest(TABLE) <= table.revision
    assert table["key"] == b"new"


def test_newest_revision_wins_regardless_of_response_order() -> None:
    revisions = Revisions()
    revisions.note(TABLE, 5, known=0)
    revisions.note(TABLE, 4, known=0)
    revisions.note(TABLE, 0, known=5)  # a read-only transaction
    assert revisions.newest(TABLE) == 5


def test_write_with_lower_revision_resets_newest_revision() -> None:
    revisions = Revisions()
    revisions.note(TABLE, 20, known=0)
    revisions.note(TABLE, 4, known=20)
    assert revisions.newest(TABLE) == 4
    revisions.note(TABLE, 6, known=20)  # started before the reset was noticed
    revisions.note(TABLE, 5, known=20)
    assert revisions.newest(TABLE) == 6
    revisions.forget(TABLE, 4)
    assert revisions.newest(TABLE) == 6
    revisions.forget(TABLE, 6)
    assert revisions.newest(TABLE) == 0
