"""Connections between nodes: which peers are accepted, and how messages are delivered."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Coroutine, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from regatta.base import clock, limits
from regatta.cluster.peer import Identity, KnownPeers, Transport
from regatta.cluster.peer._frames import HEAD, frame, join
from regatta.pb.members_pb2 import Member, Members
from regatta.pb.peer_pb2 import Handshake
from regatta.raft import Message, MessageType, encode_message
from regatta.server.net.listener import bind
from testing import virtual_time
from testing.daemon import free_port
from testing.waiting import TIMEOUT_S, wait_until_async

CLUSTER, GROUP = 7, 10001
QUEUE_BYTES_MAX = 100_000


def identity(node: int) -> Identity:
    return Identity(CLUSTER, node, b"directories of %d" % node, b"a first run of %d" % node)


def beat(sender: int, to: int, context: bytes = b"") -> Message:
    return Message(MessageType.HEARTBEAT, to=to, sender=sender, term=1, context=context)


class Node:
    """A transport that records received and lost messages."""

    def __init__(self, own: Identity, port: int, others: dict[int, int], place: Path) -> None:
        place.mkdir(exist_ok=True)
        self.heard: list[tuple[int, Message]] = []
        self.lost: list[Message] = []
        self.missed: list[int] = []
        self.greeted: dict[int, str] = {}
        self.dismissals: list[str] = []
        self.port = port
        self.known = KnownPeers(place, others)
        self.transport = Transport(
            own,
            {node: [("127.0.0.1", other)] for node, other in others.items()},
            self.known,
            self,
            queue_bytes_max=QUEUE_BYTES_MAX,
        )

    def on_messages(self, messages: list[tuple[int, Message]]) -> None:
        self.heard += messages

    def on_lost_message(self, group: int, message: Message) -> None:
        self.lost.append(message)

    def on_connected(self, node: int) -> None:
        pass

    def on_handshake(self, handshake: Handshake) -> None:
        self.greeted[handshake.node_id] = handshake.address

    def on_excluded(self, reason: str, *, is_removed: bool) -> None:
        self.dismissals.append(reason)

    def on_down(self, node: int) -> None:
        self.missed.append(node)

    async def respond(self, question: bytes) -> bytes:
        return question[::-1]


@contextlib.asynccontextmanager
async def nodes(place: Path, *owns: Identity, calls: bool = True) -> AsyncIterator[list[Node]]:
    """Run nodes that know each other under the ids 1, 2 and so on, by position."""
    ports = [free_port() for _ in owns]
    made = []
    for own, port in zip(owns, ports, strict=True):
        others = {n: other for n, other in enumerate(ports, 1) if other != port and calls}
        made.append(Node(own, port, others, place / str(port)))
        await made[-1].transport.listen(await bind("127.0.0.1", port))
    try:
        yield made
    finally:
        for node in made:
            await node.transport.close()


def run(scenario: Coroutine[None, None, None]) -> None:
    virtual_time.run(asyncio.wait_for(scenario, TIMEOUT_S))


def test_messages_of_all_groups_arrive_in_order(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            await wait_until_async(lambda: one.transport.links[2].is_open)
            sent = [(group, beat(1, 2, b"%d" % group)) for group in range(1000, 1100)]
            for group, message in sent:
                one.transport.send(group, message)
            await wait_until_async(lambda: len(two.heard) == len(sent))
            assert two.heard == sent
            assert not one.lost

    run(scenario())


def test_peer_reconnects_if_transport_is_replaced_during_handshake(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            handshakes, is_replaced = [], asyncio.Event()

            async def persist_slowly(node: int, _: bytes) -> None:
                handshakes.append(node)
                await is_replaced.wait()

            two.known.persist = persist_slowly
            await wait_until_async(lambda: len(handshakes) >= 2)  # one in each direction
            await two.transport.close()
            is_replaced.set()
            again = Node(identity(2), two.port, {1: one.port}, tmp_path / str(two.port))
            await again.transport.listen(await bind("127.0.0.1", two.port))
            await wait_until_async(lambda: one.transport.send(GROUP, beat(1, 2)) or again.heard)
            await again.transport.close()

    run(scenario())


@pytest.mark.parametrize(
    ("second", "reason"),
    [
        (replace(identity(2), cluster_id=8), "expected cluster 7, got 8"),
        (identity(3), "node 3 is no member, and the others are 2"),
        (identity(1), "both nodes have id 1"),
    ],
)
def test_wrong_peer_is_rejected_and_reason_is_logged(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, second: Identity, reason: str
) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), second) as (one, _two):
            await wait_until_async(lambda: reason in caplog.text)
            await wait_until_async(lambda: "rejected a connection from 127.0.0.1: " in caplog.text)
            await wait_until_async(lambda: one.transport.links[2].failed_count > 2)
            assert not one.transport.links[2].is_open
            one.transport.send(GROUP, beat(1, 2))
            assert len(one.lost) == 1

    with caplog.at_level("INFO"):
        run(scenario())


@pytest.mark.parametrize("is_restarted", [False, True])
def test_changed_directory_id_is_rejected_even_after_restart(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, *, is_restarted: bool
) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            await wait_until_async(lambda: one.transport.links[2].is_open)
            await two.transport.close()
            wiped = replace(
                identity(2), directory_id=b"wiped since then", boot_id=b"the second run 2"
            )
            if is_restarted:
                await one.transport.close()
                one = Node(identity(1), one.port, {2: two.port}, tmp_path / str(one.port))
                await one.transport.listen(await bind("127.0.0.1", one.port))
            again = Node(wiped, two.port, {1: one.port}, tmp_path / "wiped")
            await again.transport.listen(await bind("127.0.0.1", two.port))
            await wait_until_async(
                lambda: "node 2 has other directories than before" in caplog.text
            )
            assert not again.transport.links[1].is_open
            await again.transport.close()
            await one.transport.close()

    run(scenario())


def test_older_of_two_processes_with_same_identity_is_rejected(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """A second process was started on a copy of the node's directories."""

    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            await wait_until_async(lambda: two.transport.links[1].is_open)
            copy = replace(identity(2), boot_id=b"the second run 2")
            other = Node(copy, free_port(), {1: one.port}, tmp_path / "copy")
            await wait_until_async(lambda: other.transport.links[1].is_open)
            await wait_until_async(
                lambda: "another process has since started as node 2" in caplog.text
            )
            assert not two.transport.links[1].is_open
            await other.transport.close()

    run(scenario())


def test_requests_use_separate_connection_and_reconnect(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            await wait_until_async(lambda: one.transport.links[2].is_open)
            assert await one.transport.ask(2, b"abc") == b"cba"
            one.transport.send(GROUP, beat(1, 2))
            for hearer in list(two.transport._inbound_requests.values()):
                hearer.end()
            with pytest.raises(ConnectionResetError):
                await one.transport.ask(2, b"abc")
            assert await one.transport.ask(2, b"abcd") == b"dcba"
            await wait_until_async(lambda: two.heard)
            with pytest.raises(OSError, match="node 7 is not a peer"):
                await one.transport.ask(7, b"abc")

    run(scenario())


def test_request_does_not_use_connection_that_is_known_to_be_closed(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            assert await one.transport.ask(2, b"abc") == b"cba"
            for hearer in list(two.transport._inbound_requests.values()):
                hearer.end()
            await asyncio.sleep(1)  # virtual time passes once both sides have seen the close
            assert await one.transport.ask(2, b"abc") == b"cba"

    run(scenario())


def test_request_handler_is_cancelled_when_requester_gives_up(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            begun, given_up = asyncio.Event(), asyncio.Event()

            async def respond(question: bytes) -> bytes:
                begun.set()
                try:
                    await asyncio.sleep(60)
                finally:
                    given_up.set()
                return question

            two.respond = respond
            asking = asyncio.create_task(one.transport.ask(2, b"abc"))
            await begun.wait()
            asking.cancel()
            begun_s = clock.monotonic()
            await given_up.wait()
            assert clock.monotonic() == begun_s

    run(scenario())


def test_request_fails_at_once_if_handler_raises(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):

            async def respond(question: bytes) -> bytes:
                raise RuntimeError("injected bug")

            two.respond = respond
            begun_s = clock.monotonic()
            with pytest.raises(ConnectionResetError):
                await one.transport.ask(2, b"abc")
            assert clock.monotonic() == begun_s
        assert "cannot handle a request from node 1" in caplog.text

    run(scenario())


def test_link_keeps_retrying_after_invalid_host_name(tmp_path: Path) -> None:
    """An operator may mistype a new node's address. The node later announces the right one."""

    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            one.transport.set_addresses({})
            one.transport.set_addresses({2: [("node-2..example", two.port)]})
            await wait_until_async(lambda: one.transport.links[2].failed_count)
            one.transport.set_addresses({2: [("127.0.0.1", two.port)]})
            await wait_until_async(lambda: one.transport.links[2].is_open)

    run(scenario())


def test_link_keeps_retrying_after_unexpected_exception(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, _two):
            met = []

            def on_connected(node: int) -> None:
                met.append(node)
                if len(met) == 1:
                    raise RuntimeError("injected bug")

            one.on_connected = on_connected
            await wait_until_async(lambda: len(met) == 2 and one.transport.links[2].is_open)

    run(scenario())


def test_node_reports_failure_to_store_peer_identity(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2), calls=False) as (one, two):
            one.known.directories[2] = two.known.directories[1] = b""
            # Block the temporary file that is written first.
            (tmp_path / str(two.port) / "regatta.peers.new").mkdir()
            one.transport.set_addresses({2: [("127.0.0.1", two.port)]})
            reason = "rejected by node 2: node 2 cannot store the peer's identity: Is a directory"
            await wait_until_async(lambda: reason in caplog.text)

    run(scenario())


def test_failure_counters_of_removed_member_are_kept(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            await two.transport.close()
            with pytest.raises(OSError, match="Connect call failed"):
                await one.transport.ask(2, b"abc")
            one.transport.set_addresses({})
            assert [link.failed_ask_count for link in one.transport.closed_links] == [1]

    run(scenario())


def test_exited_peer_is_reported_down_at_once(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            await wait_until_async(lambda: one.transport.links[2].is_open)
            await two.transport.close()
            await wait_until_async(lambda: one.missed == [2])

    run(scenario())


def test_frames_replayed_from_earlier_connection_are_dropped(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), calls=False) as (one,):
            one.known.directories[2] = b""

            async def call() -> tuple[asyncio.StreamWriter, int]:
                reader, writer = await asyncio.open_connection("127.0.0.1", one.port)
                writer.write(frame(0, identity(2).handshake(1, 5)))
                response = await reader.read(limits.peer_handshake_bytes_max)
                return writer, Handshake.FromString(response[HEAD.size :]).epoch

            first, old_epoch = await call()
            late = frame(old_epoch, join([(GROUP, encode_message(beat(2, 1, b"late")))]))
            first.close()
            second, epoch = await call()
            second.write(late + frame(epoch, join([(GROUP, encode_message(beat(2, 1, b"now")))])))
            await wait_until_async(lambda: one.heard)
            assert [message.context for _, message in one.heard] == [b"now"]
            second.close()

    run(scenario())


def test_forwarded_read_index_request_is_not_counted_as_invalid(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2), identity(3)) as (one, two, _):
            await wait_until_async(lambda: one.transport.links[2].is_open)
            question = Message(MessageType.READ_INDEX, to=2, sender=3, context=b"read")
            one.transport.send(GROUP, question)
            one.transport.send(GROUP, beat(1, 2))
            await wait_until_async(lambda: two.heard)
            assert [message.sender for _, message in two.heard] == [1]
            assert two.transport.dropped_count == 0

    run(scenario())


def test_messages_with_wrong_sender_are_dropped(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2), identity(3)) as (one, two, _):
            await wait_until_async(lambda: one.transport.links[2].is_open)
            one.transport.send(GROUP, beat(3, 2))
            one.transport.send(GROUP, beat(1, 2))
            await wait_until_async(lambda: two.heard)
            assert [message.sender for _, message in two.heard] == [1]
            assert two.transport.dropped_count == 1

    run(scenario())


def test_full_queue_drops_messages_but_keeps_connection(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            link = one.transport.links[2]
            await wait_until_async(lambda: link.is_open)
            for number in range(100):
                large = Message(
                    MessageType.APP, to=2, sender=1, term=1, context=bytes(10_000), index=number
                )
                one.transport.send(GROUP, large)
            one.transport.send(GROUP, beat(1, 2, b"urgent"))
            assert 80 < len(one.lost) < 95
            assert link.is_open
            await wait_until_async(lambda: len(two.heard) == 101 - len(one.lost))
            assert two.heard[0][1].context == b"urgent"

    run(scenario())


@contextlib.contextmanager
def silent_port() -> Iterator[int]:
    """Listen on a port and never respond, like a machine that was cut off."""
    with socket.create_server(("127.0.0.1", free_port())) as server:
        yield server.getsockname()[1]


@pytest.mark.parametrize("by_itself", [True, False])
def test_moved_member_is_dialed_at_new_address_at_once(tmp_path: Path, *, by_itself: bool) -> None:
    """The new address comes from the member itself or from the catalogue."""

    async def scenario() -> None:
        with silent_port() as old:
            port = free_port()
            one = Node(identity(1), free_port(), {2: old}, tmp_path / "one")
            await one.transport.listen(await bind("127.0.0.1", one.port))
            await asyncio.sleep(0.1)  # node 1 is now waiting for a response
            own = replace(identity(2), address=f"127.0.0.1:{port}")
            two = Node(own, port, {1: one.port} if by_itself else {}, tmp_path / "two")
            two.known.directories[1] = b""
            await two.transport.listen(await bind("127.0.0.1", port))
            if not by_itself:
                one.transport.set_addresses({2: [("127.0.0.1", port), ("127.0.0.1", old)]})
            await asyncio.sleep(0.001)
            assert one.transport.links[2].is_open
            for node in (one, two):
                await node.transport.close()

    run(scenario())


def test_connection_to_old_address_of_moved_member_is_closed(tmp_path: Path) -> None:
    """No process is left at the old address to close it."""

    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            link = one.transport.links[2]
            await wait_until_async(lambda: link.is_open)
            link.set_announced_address(f"127.0.0.1:{two.port}")
            link.set_announced_address("nowhere")  # an invalid address
            await asyncio.sleep(0.05)
            assert link.is_open
            two.missed.clear()
            link.set_announced_address(f"127.0.0.1:{free_port()}")
            assert not link.is_open
            link.set_announced_address(f"127.0.0.1:{two.port}")
            await wait_until_async(lambda: link.is_open)

    run(scenario())


def test_unreachable_announced_address_does_not_replace_working_one(tmp_path: Path) -> None:
    async def scenario() -> None:
        with silent_port() as elsewhere:
            two = replace(identity(2), address=f"127.0.0.1:{elsewhere}")
            async with nodes(tmp_path, identity(1), two) as (one, _):
                await wait_until_async(lambda: one.transport.links[2].is_open)
                await asyncio.sleep(0.1)
                assert one.transport.links[2].is_open

    run(scenario())


def test_unknown_peer_with_newer_members_triggers_member_fetch(tmp_path: Path) -> None:
    """Node 2 was cut off from the leader while node 3 joined."""

    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (one, two):
            await wait_until_async(lambda: two.transport.links[1].is_open)
            known = [Member(id=n, directory_id=identity(n).directory_id) for n in (1, 2, 3)]
            one.known.update_members(one.transport.own, 9, Members(members=known))
            late = replace(identity(3), members_as_of=9)
            three = Node(late, free_port(), {2: two.port}, tmp_path / "three")
            await wait_until_async(lambda: three.transport.links[2].is_open)
            assert two.known.directories.keys() == {1, 3}
            await three.transport.close()

    run(scenario())


def test_node_logs_remedy_if_no_member_has_newer_list(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def scenario() -> None:
        async with nodes(tmp_path, identity(1), identity(2)) as (_, two):
            late = replace(identity(3), members_as_of=9, address="10.0.0.3:5012")
            three = Node(late, free_port(), {2: two.port}, tmp_path / "three")
            reason = "node 3 at 10.0.0.3:5012 has a newer member list"
            await wait_until_async(lambda: reason in caplog.text)
            await wait_until_async(lambda: three.transport.links[2].failed_count > 3)
            assert caplog.text.count(reason) == 1
            assert not three.transport.links[2].is_open
            await three.transport.close()

    run(scenario())
