"""The benchmark client, connected to a server Session without a socket."""

import random

import pytest

from regatta.base.errors import Code
from regatta.base.http2 import Call, Session
from regatta.cli.client._load_session import BusyClient, Tally, Template
from regatta_client.address import parse_address
from regatta_client.dialer import headers_for
from testing.h2peer import exchange

NUMBER = b"0" * 12
STREAMS = 8
HEADERS = headers_for(parse_address("localhost:1"), None)


class Server:
    """A server for one client, with a fake clock; it responds only when the test says so."""

    def __init__(self, *messages: tuple[float, bytes], key_count: int = 1000) -> None:
        self.calls: list[Call] = []
        self.tally = Tally()
        self.now_ns = 0
        self.session = Session(None, self.calls.append, lambda: None)
        self.client = BusyClient(
            HEADERS,
            self.tally,
            [
                Template(below, "/test/Call", message, message.index(NUMBER))
                for below, message in messages
            ],
            key_count=key_count,
            seed=1,
            clock_ns=lambda: self.now_ns,
        )
        self.client.start(STREAMS)
        self.move()

    def move(self) -> None:
        """Exchange bytes until neither side has any to send."""
        exchange(self.client, self.session)

    def respond(self, code: Code = Code.OK, text: str = "") -> list[bytes]:
        """Finish all requests in flight, and return their messages."""
        calls, self.calls[:] = self.calls[:], []
        asked = [call.take_messages() for call in calls]
        for call in calls:
            if code == Code.OK:
                call.send_message(b"")
            call.finish(code, text)
        self.move()
        return asked

    def close(self) -> None:
        self.session.close()
        self.client.close()


def test_each_response_triggers_request_with_new_key() -> None:
    server = Server((1.0, b"key-" + NUMBER + b"!"))
    seen = set()
    for _ in range(50):
        asked = server.respond()
        assert len(asked) == STREAMS
        for message in asked:
            assert len(message) == 5 + 4 + 12 + 1
            assert message[5:9] + message[21:] == b"key-!"
            seen.add(int(message[9:21]))
    assert server.tally.responded == 50 * STREAMS
    assert max(seen) < 1000
    assert len(seen) > 250
    server.close()
    assert server.client.finished
    assert server.client.output(1 << 20) == b""


@pytest.mark.parametrize("before", [16384 - 5 - n for n in range(14)])
def test_key_number_may_span_two_frames(before: int) -> None:
    server = Server((1.0, b"x" * before + NUMBER + b"y" * 20000), key_count=10**12)
    for message in server.respond():
        assert message[5:].strip(b"xy").isdigit()
        assert len(message[5:].strip(b"xy")) == 12
    server.close()


def test_requests_are_mixed_by_share() -> None:
    server = Server((0.1, b"a" + NUMBER), (1.0, b"b" + NUMBER))
    asked = b"".join(message[5:6] for _ in range(250) for message in server.respond())
    assert 130 < asked.count(b"a") < 270
    server.close()


def test_failures_are_counted_by_server_message() -> None:
    server = Server((1.0, NUMBER))
    server.respond(Code.NOT_FOUND, "table not found: grün")
    server.respond(Code.NOT_FOUND)
    server.respond()
    assert server.tally.failures == {"table not found: grün": STREAMS, "status 5": STREAMS}
    for number in range(100):
        server.respond(Code.INTERNAL, f"problem {number}")
    assert len(server.tally.failures) == 21
    assert server.tally.failures["other reasons"] == 82 * STREAMS
    assert server.tally.responded == STREAMS
    server.close()


def test_reset_streams_are_not_replaced() -> None:
    server = Server((1.0, NUMBER))
    for call in server.calls:
        call.send_head(200, [])
        call.end_response(complete=False)
    server.calls.clear()
    server.move()
    assert server.calls == []
    assert sum(server.tally.failures.values()) == STREAMS
    server.close()


def test_latencies_are_accurate_to_one_32nd() -> None:
    server, chance = Server((1.0, NUMBER)), random.Random(7)
    steps_ns = sorted(int(10 ** chance.uniform(0, 12)) for _ in range(300))
    for step_ns in steps_ns:
        server.now_ns += step_ns
        server.respond()
    for share in (0.01, 0.5, 0.9, 0.99, 1.0):
        exact_s = steps_ns[int(len(steps_ns) * share) - 1] / 1e9
        assert exact_s < server.tally.latency_s(share) <= exact_s * 33 / 32 + 2e-9
    server.close()


def test_invalid_templates_are_rejected() -> None:
    for digits_at in 1, 13, 2**64 - 1:
        with pytest.raises(ValueError, match="too short"):
            Template(1.0, "/", NUMBER, digits_at)
    for templates, key_count in ([], 1), ([Template(1.0, "/", NUMBER, 0)], 0):
        with pytest.raises(ValueError, match="are required"):
            BusyClient(HEADERS, Tally(), templates, key_count=key_count, seed=0, clock_ns=int)
