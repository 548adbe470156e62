"""Readers that apply a stream of changes: watches, mirrors, and Go Regatta's followers."""

from contextlib import closing
from typing import ClassVar

import grpc

from regatta.etcd.pb.kv_pb2 import Event
from regatta.pb.regatta_pb2 import WatchRequest, WatchResponse
from regatta_client import OutOfRange
from regatta_client.errors import error_of
from regatta_client.reasons import Reason
from testing.etcd import Client as EtcdClient, etcd_client
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.positions.contents import TABLE, Pairs
from tests.integration.positions.readers import NOT_OFFERED, Ending, Reader, Resumed
from tests.integration.positions.scene import Trait
from tests.integration.replication.go_regatta import GoRegattaFollower, selected

BARE_REVISION = {
    Trait.REUSES_REVISIONS: "its protocol names a position by a bare revision, which a node that "
    "went back to old directories uses again",
}
EVERYTHING = {"key": b"\0", "range_end": b"\0"}


def delete(pairs: Pairs, key: bytes, range_end: bytes | None) -> None:
    for one in selected(pairs, key, range_end or b""):
        del pairs[one]


class ClientWatch(Reader):
    """A watch of the Python client, resumed from the text of its position."""

    name = "client_watch"

    def pause(self) -> None:
        self._pairs: Pairs = {}
        self._position = self._read(state=True)

    def finish(self) -> Ending:
        try:
            self._read(since=self._position)
        except OutOfRange:
            self.pause()
            return Ending(self._pairs, has_started_over=True)
        return Ending(self._pairs, has_started_over=False)

    def _read(self, **start: object) -> str:
        """Apply changes up to the last write, and return the position."""
        scene = self.scene
        with scene.client(scene.serving).table(TABLE).watch(**start) as watch:

            def apply_update() -> str | None:
                if (update := watch.next_update(1)) is None:
                    return None
                for change in update.changes:
                    if change.value is None:
                        delete(self._pairs, change.key, change.range_end)
                    else:
                        self._pairs[change.key] = change.value
                is_whole = update.kind in ("changes", "state-end")
                is_done = is_whole and scene.contents.has_last_change(self._pairs)
                return str(update.position) if is_done else None

            return wait_until(apply_update, "the last write")


class TokenWatch(Reader):
    """A gRPC watch that is resumed with its resume_token, and accepts a new state."""

    name = "token_watch"
    left_out = BARE_REVISION

    def pause(self) -> None:
        self._pairs: Pairs = {}
        self._request = WatchRequest(table=TABLE.encode(), state=True)
        assert self._read()

    def finish(self) -> Ending:
        return wait_until(self._resume, "a node that knows whether it is behind")

    def _resume(self) -> Ending | None:
        try:
            has_started_over = self._read()
        except grpc.RpcError as error:
            if error_of(error, "").reason != Reason.STALE_NODE:
                raise
            return None  # a follower has not heard from its leader in time, and asks for a retry
        return Ending(self._pairs, has_started_over)

    def _read(self) -> bool:
        """Apply responses up to the last write, and return whether they had a state."""
        has_state = is_in_state = False
        with self.scene.serving.channel() as channel:
            watch = channel.unary_stream("/regatta.v1.Watch/Watch", None, WatchResponse.FromString)
            for response in watch(self._request.SerializeToString(), timeout=TIMEOUT_S):
                if response.state_begin:
                    self._pairs, has_state, is_in_state = {}, True, True
                for change in response.changes:
                    if change.HasField("put"):
                        self._pairs[change.put.key] = change.put.value
                    else:
                        delete(self._pairs, change.deleted, change.range_end)
                self._pairs |= {pair.key: pair.value for pair in response.pairs}
                self._request.resume_token = response.resume_token
                is_in_state &= not response.state_end
                is_whole = not (is_in_state or response.more)
                if is_whole and self.scene.contents.has_last_change(self._pairs):
                    return has_state
        raise AssertionError("the watch ended without an error")


class EtcdWatch(Reader):
    """A client of etcd's API that lists the keys, and watches from the revision of that list."""

    name = "etcd_watch"
    left_out: ClassVar = BARE_REVISION | {
        Trait.NEEDS_NO_ETCD: "a table that is served through etcd's API is always rewound by a copy"
    }

    def pause(self) -> None:
        with etcd_client(self.scene.serving) as etcd:
            listed = etcd.range(**EVERYTHING, serializable=True)
        self._pairs = {pair.key: pair.value for pair in listed.kvs}
        self._revision = listed.header.revision

    def finish(self) -> Ending:
        with etcd_client(self.scene.serving) as etcd:
            is_compacted = not self._watch(etcd)
        if is_compacted:
            self.pause()
        return Ending(self._pairs, is_compacted)

    def _watch(self, etcd: EtcdClient) -> bool:
        """Apply events up to the last write. Return False if the revision is compacted."""
        with etcd.watch() as stream:
            stream.create(**EVERYTHING, start_revision=self._revision + 1)
            while not self.scene.contents.has_last_change(self._pairs):
                response = stream.receive()
                if response.canceled:
                    assert response.compact_revision, response
                    return False
                for event in response.events:
                    if event.type == Event.DELETE:
                        self._pairs.pop(event.kv.key, None)
                    else:
                        self._pairs[event.kv.key] = event.kv.value
        return True


class Mirror(Reader):
    """A running mirror that loses its connection, and reconnects after the operation."""

    name = "mirror"
    stays_connected = False

    def pause(self) -> None:
        scene = self.scene
        self._gate = scene.gate(scene.serving.port)
        self._mirror = scene.site.client(self._gate).table(TABLE).mirror(timeout_s=TIMEOUT_S)
        self._wait_for_last_write()
        if self.stays_connected:
            self._resumed = Resumed(self._gate)
        else:
            self._gate.shut()

    def finish(self) -> Ending:
        resumed = self._resumed if self.stays_connected else Resumed(self._gate)
        with closing(self._mirror):
            self._wait_for_last_write()
            return Ending(dict(self._mirror.items()), resumed.has_read_whole_table)

    def _wait_for_last_write(self) -> None:
        wait_until(
            lambda: self.scene.contents.has_last_change(self._mirror),
            lambda: f"the last write; the mirror's error is {self._mirror.error!r}",
        )


class ConnectedMirror(Mirror):
    """A mirror that never pauses, so the node holds its position during the operation."""

    name = "connected_mirror"
    stays_connected = True


class GoFollower(Reader):
    """A follower that polls replication.v1.Log/Replicate, as Go Regatta does."""

    name = "go_follower"
    left_out = BARE_REVISION | NOT_OFFERED

    def pause(self) -> None:
        self._paused = GoRegattaFollower(self.scene.serving, self.scene.site.stack)
        assert self.scene.contents.has_last_change(self._paused.follow())

    def finish(self) -> Ending:
        # A new connection, since the node may have restarted.
        follower = GoRegattaFollower(self.scene.serving, self.scene.site.stack)
        follower.pairs, follower.index = self._paused.pairs, self._paused.index
        wait_until(lambda: self.scene.contents.has_last_change(follower.follow()), "the last write")
        return Ending(follower.pairs, follower.snapshot_count > 0)
