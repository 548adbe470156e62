"""Writes, reads and health checks at one node of a cluster."""

from urllib.error import HTTPError, URLError
from urllib.request import urlopen

import grpc

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, ResponseHeader
from testing.daemon import KV, Daemon
from testing.waiting import TIMEOUT_S, wait_until

TABLE = b"table"
PUT_ATTEMPT_S = 10.0  # a put that times out is retried


def put(node: Daemon, key: bytes, value: bytes = b"value") -> ResponseHeader:
    """Write a key, retrying while there is no leader."""
    with node.channel() as channel:
        header: ResponseHeader | None = None

        def is_done() -> bool:
            nonlocal header
            try:
                request = PutRequest(table=TABLE, key=key, value=value)
                header = KV(channel).put(request, timeout=PUT_ATTEMPT_S).header
            except grpc.RpcError as error:
                if error.code() not in (
                    grpc.StatusCode.UNAVAILABLE,
                    grpc.StatusCode.DEADLINE_EXCEEDED,
                ):
                    raise
                return False
            return True

        wait_until(is_done, f"a Put of {key!r}")
        assert header is not None
        return header


def keys(node: Daemon, *, linearizable: bool = False, **metadata: str) -> list[bytes]:
    """Return all keys of the table, as read from *node*."""
    everything = RangeRequest(
        table=TABLE, key=b"\0", range_end=b"\0", linearizable=linearizable, keys_only=True
    )
    with node.channel() as channel:
        named = [(f"regatta-{name.replace('_', '-')}", value) for name, value in metadata.items()]
        response = KV(channel).range(everything, timeout=TIMEOUT_S, metadata=named)
    return [pair.key for pair in response.kvs]


def metrics(node: Daemon) -> dict[str, float]:
    """Return the metrics of a node, keyed by name including any labels."""
    with urlopen(f"http://127.0.0.1:{node.rest_port}/metrics", timeout=TIMEOUT_S) as response:
        lines = response.read().decode().splitlines()
    return {
        name: float(value)
        for name, _, value in (line.rpartition(" ") for line in lines if line[0] != "#")
    }


def readiness(node: Daemon) -> str:
    """Return the response body of /readyz."""
    try:
        with urlopen(f"http://127.0.0.1:{node.rest_port}/readyz", timeout=TIMEOUT_S) as response:
            return str(response.read().decode())
    except HTTPError as error:
        return error.read().decode()
    except URLError:
        return ""  # the node is still starting
