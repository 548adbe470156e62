"""What a client has written, also if the node loses it: a restore takes a table back."""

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
def test_a_table_that_was_made_anew_is_read(tables: dict[str, Table], name: str) -> None:
    table = tables[name]
    assert READS[name](table) == b"new"
    # Later reads do not wait for the lost revision.
    assert table._revisions.newest(TABLE) <= table.revision
    assert table["key"] == b"new"


def test_the_newest_revision_counts_in_whichever_order_they_come() -> None:
    revisions = Revisions()
    revisions.note(TABLE, 5, known=0)
    revisions.note(TABLE, 4, known=0)
    revisions.note(TABLE, 0, known=5)  # has only read
    assert revisions.newest(TABLE) == 5


def test_a_write_with_an_earlier_revision_shows_that_the_table_went_back() -> None:
    revisions = Revisions()
    revisions.note(TABLE, 20, known=0)
    revisions.note(TABLE, 4, known=20)
    assert revisions.newest(TABLE) == 4
    revisions.note(TABLE, 6, known=20)  # began before that was known
    revisions.note(TABLE, 5, known=20)
    assert revisions.newest(TABLE) == 6
    revisions.forget(TABLE, 4)
    assert revisions.newest(TABLE) == 6
    revisions.forget(TABLE, 6)
    assert revisions.newest(TABLE) == 0
