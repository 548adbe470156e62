"""Watchers receive only what their permissions allow, and only while they hold them."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import grpc
import pytest

from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import KV, Certificate
from testing.waiting import TIMEOUT_S
from tests.integration.auth import files
from tests.integration.auth.files import subject
from tests.integration.daemon.watches import Watch
from tests.integration.workers.processes import Node

pytestmark = pytest.mark.long
OTHER_KEYS = [{"rights": "read", "table": "orders", "key-prefix": "us/"}]
ALLOWED = {"key": b"eu/", "range_end": b"eu0"}
READER = [("authorization", "Bearer reader")]
OPERATOR = [("authorization", "Bearer operator")]


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return files.write_all(tmp_path / "access.yaml")


@pytest.fixture
def channels(tmp_path: Path, file: Path, certificate: Certificate) -> Iterator[list[grpc.Channel]]:
    """Channels to a node that has the table. Some are served by its reader process."""
    flags = f"--api.access-filename={file}", "--api.workers=1"
    with Node(tmp_path, certificate, *flags) as node, ExitStack() as stack:
        node.wait_for_workers(1)
        channels = [stack.enter_context(node.channel()) for _ in range(8)]
        put(channels[0], b"eu/a")
        yield channels


def put(channel: grpc.Channel, key: bytes) -> int:
    request = PutRequest(table=b"orders", key=key, value=b"value")
    revision: int = KV(channel).put(request, timeout=TIMEOUT_S, metadata=OPERATOR).header.revision
    return revision


def test_watch_is_limited_to_permitted_keys(channels: list[grpc.Channel]) -> None:
    """The reader may read the keys with the prefix eu/."""
    for channel in channels:
        for denied in (
            {},
            {"key": b"\0", "range_end": b"\0"},
            {"key": b"eu/a", "range_end": b"\0"},
            {"key": b"eu/", "range_end": b"eu1"},
            {"key": b"eu"},
            {"key": b"us/a"},
        ):
            with Watch(channel, b"orders", **denied, state=True, metadata=READER) as watch:
                assert watch.first_error()[0] == "PERMISSION_DENIED", denied
        with Watch(channel, b"orders") as watch:
            assert watch.first_error()[0] == "UNAUTHENTICATED"
        with Watch(channel, b"orders", **ALLOWED, metadata=READER) as watch:
            watch.next()
            put(channel, b"us/a")
            last = put(channel, b"eu/b")
            assert watch.changes(last) == [(last, b"eu/b", b"value")]


@pytest.mark.parametrize(
    ("later", "code"),
    [
        ({"reader": subject(OTHER_KEYS, "reader")}, "PERMISSION_DENIED"),
        ({}, "UNAUTHENTICATED"),
    ],
    ids=["other keys", "unknown"],
)
def test_revoking_permissions_ends_watch(
    channels: list[grpc.Channel], file: Path, later: dict[str, dict[str, object]], code: str
) -> None:
    """A watch ends immediately, or, if it has a timeout, before its next response."""
    with ExitStack() as stack:
        watches, others = (
            [
                stack.enter_context(
                    Watch(channel, b"orders", **ALLOWED, metadata=READER, timeout=timeout)
                )
                for channel in channels
            ]
            for timeout in (None, 200)
        )
        for watch in (*watches, *others):
            watch.next()
        files.write(file, {"operator": subject(files.GRANTS["operator"], "operator"), **later})
        assert {watch.end()[0] for watch in watches} == {code}
        put(channels[0], b"eu/secret")
        assert {watch.first_error()[0] for watch in others} == {code}
