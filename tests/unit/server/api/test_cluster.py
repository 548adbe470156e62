"""How Cluster/Status reports failed tables and unreadable storage."""

import pytest

from regatta.base.errors import (
    DataLoss,
    FailedPrecondition,
    RegattaError,
    ResourceExhausted,
    Unavailable,
)
from regatta.pb.members_pb2 import Member
from regatta.pb.regatta_pb2 import StatusRequest
from regatta.server.api.call_context import Context
from regatta.server.api.cluster import ClusterService
from regatta.tables.engine import TableFigures


class Tables:
    """A fake engine whose status has one failed table, or raises an error."""

    node = 1

    def __init__(self, error: RegattaError | None = None) -> None:
        self.error = error
        self.status = self

    def tables(self) -> list[TableFigures]:
        if self.error is not None:
            raise self.error
        return [
            TableFigures(b"fine", 10, 20, 5, 18, 12, 1, 2, 4, 3, ""),
            TableFigures(b"\xff", 0, 0, 0, 0, 0, 0, 0, 0, 0, "a part of its data is damaged"),
        ]


async def test_failed_table_is_listed_with_error_line():
    response = await ClusterService(Tables(), Member(id=1), {}).status(
        StatusRequest(), Context([], "", None)
    )
    assert list(response.errors) == ["table \\xff: a part of its data is damaged"]
    assert response.tables["\\xff"].leader == "0"
    fine = response.tables["fine"]
    assert (fine.logSize, fine.dbSize, fine.leader) == (10, 20, "1")
    assert (fine.raftTerm, fine.raftIndex, fine.raftAppliedIndex) == (2, 4, 3)


@pytest.mark.parametrize(
    ("error", "expected"),
    [(ResourceExhausted("busy"), Unavailable), (DataLoss("damaged"), FailedPrecondition)],
)
async def test_error_code_tells_client_whether_to_retry(error, expected):
    with pytest.raises(expected, match=str(error)):
        await ClusterService(Tables(error), Member(id=1), {}).status(
            StatusRequest(config=True), Context([], "", None)
        )
