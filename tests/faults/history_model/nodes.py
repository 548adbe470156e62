"""The nodes under test: their RPCs, and how much history each may have dropped."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import grpc
from google.protobuf.message_factory import GetMessageClass

from regatta.pb import maintenance_pb2, regatta_pb2
from testing.daemon import Daemon
from testing.nodes import make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.replication.clusters import Site

OPERATIONS_MAX = 20  # larger rollbacks are staged
LOG_ENTRIES = 60  # that a node of the cluster keeps at least
FLAGS = f"--txn.max-operations={OPERATIONS_MAX}", "--log-level=INFO"
SHORT_LOG = (
    "--raft.log-kept-bytes=1",
    f"--raft.snapshot-entries={LOG_ENTRIES}",
    f"--raft.compaction-overhead={LOG_ENTRIES}",
)
SMALL_BUDGET = "--history.max-bytes=1048576"
SETUPS = "single", "small-budget", "cluster"
METHODS = {
    f"{service.name}/{method.name}": method
    for service in (
        *regatta_pb2.DESCRIPTOR.services_by_name.values(),
        *maintenance_pb2.DESCRIPTOR.services_by_name.values(),
    )
    for method in service.methods
    if method.full_name != "maintenance.v1.Maintenance.Reset"
}


class Node:
    """A daemon and a channel to it."""

    def __init__(self, daemon: Daemon, *, is_follower: bool = False) -> None:
        self.daemon, self.is_follower = daemon, is_follower
        self.has_small_budget = SMALL_BUDGET in daemon.flags
        self.channel = daemon.channel()
        self.floor = 0  # the oldest revision that it has last reported
        self.floor_max = 0  # the newest revision that it had a reason to trim to
        self.log_floor = 0  # its log has the changes after this revision
        # A follower cluster may lack the revisions between these pairs: it copied the table.
        self.gaps: list[tuple[int, int]] = []

    def __repr__(self) -> str:
        return self.daemon.directory.name

    def stub(self, name: str) -> Any:
        """Return the callable of a method, such as "KV/Put"."""
        method = METHODS[name]
        sides = method.client_streaming, method.server_streaming
        make = getattr(self.channel, "_".join("stream" if one else "unary" for one in sides))
        return make(
            f"/{method.containing_service.full_name}/{method.name}",
            request_serializer=lambda message: message.SerializeToString(),
            response_deserializer=GetMessageClass(method.output_type).FromString,
        )

    def call(self, method: str, /, **fields: Any) -> Any:
        """Call a method once."""
        return self.stub(method)(request_of(method, **fields), timeout=TIMEOUT_S)

    def read(self, method: str, /, **fields: Any) -> Any:
        """Call a method that may be repeated, until the node is available."""

        def attempt() -> list[Any]:
            try:
                response = self.call(method, **fields)
                return [list(response) if METHODS[method].server_streaming else response]
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.UNAVAILABLE:
                    raise
                return []

        return wait_until(attempt, f"{method} on {self}")[0]

    def gap_end(self, revision: int) -> int:
        """Return the end of the gap that has a revision, or else the revision."""
        for after, end in self.gaps:
            if after < revision < end:
                revision = end
        return revision

    def start(self) -> None:
        self.daemon.start()
        self.channel.close()  # it would back off
        self.channel = self.daemon.channel()
        self.floor = 0  # trimming is not in the log, so a crash can undo it


def request_of(method: str, /, **fields: Any) -> Any:
    return GetMessageClass(METHODS[method].input_type)(**fields)


@contextmanager
def started(setup: str, directory: Path) -> Iterator[list[Node]]:
    """Run the nodes of one of SETUPS. "cluster" has three nodes, and a follower cluster of one."""
    flags = {"single": (), "small-budget": (SMALL_BUDGET,), "cluster": SHORT_LOG}[setup]
    count = 3 if setup == "cluster" else 1
    daemons = make_nodes(directory, count, *FLAGS, *flags, short_elections=False)
    with ExitStack() as stack:
        if setup == "cluster":
            site = Site(directory, daemons[0].certificate, stack)
            daemons.append(site.node("follower", *FLAGS, leaders=tuple(daemons)))
        stack.enter_context(running(daemons))
        nodes = [Node(one, is_follower=number >= count) for number, one in enumerate(daemons)]
        try:
            yield nodes
        finally:
            for node in nodes:
                node.channel.close()
