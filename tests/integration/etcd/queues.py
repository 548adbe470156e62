"""Calls the services Lock and Election."""

from typing import Any

from regatta.etcd.pb import election_pb2, lock_pb2
from regatta.etcd.pb.election_pb2 import LeaderRequest, LeaderResponse
from testing.daemon import unary
from testing.etcd import Client
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.etcd.calls import get


class Queue:
    """The lock, or the election, with one name."""

    def __init__(self, client: Client, name: bytes) -> None:
        self.client, self.name = client, name

    def start(self, method: str, **fields: Any) -> Any:
        """Start a call, and return its future."""
        is_lock = method in ("Lock", "Unlock")
        messages = lock_pb2 if is_lock else election_pb2
        service = "v3lockpb.Lock" if is_lock else "v3electionpb.Election"
        call = unary(self.client.channel, service, method, getattr(messages, f"{method}Response"))
        return call.future(getattr(messages, f"{method}Request")(**fields), timeout=TIMEOUT_S)

    def call(self, method: str, **fields: Any) -> Any:
        return self.start(method, **fields).result()

    def key_of(self, lease: int) -> bytes:
        return b"%b/%x" % (self.name, lease)

    def join(self, method: str, lease: int, **fields: Any) -> Any:
        """Start a call of Lock or Campaign, and return its future once it is in the queue."""
        future = self.start(method, name=self.name, lease=lease, **fields)
        wait_until(lambda: future.done() or get(self.client, self.key_of(lease)), "the key")
        return future

    def observe(self) -> Any:
        call = self.client.channel.unary_stream(
            "/v3electionpb.Election/Observe",
            request_serializer=LeaderRequest.SerializeToString,
            response_deserializer=LeaderResponse.FromString,
        )
        return call(LeaderRequest(name=self.name), timeout=TIMEOUT_S)
