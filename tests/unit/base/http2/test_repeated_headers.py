"""Cached header blocks, which are not decoded or encoded again, still follow HPACK's rules."""

import pytest
from hypothesis import HealthCheck, given, settings, strategies as st

from regatta.base.http2 import Session
from testing.h2peer import frame, peer, request_headers
from tests.fuzz.frames import DATA, END_HEADERS, HEADERS, Frame, encode, parse_frames

RST_STREAM, SETTINGS, GOAWAY, END_STREAM = 3, 4, 7, 1
HEADER_TABLE_SIZE, INITIAL_WINDOW_SIZE = 1, 4
NEWEST, EMPTY_TABLE = b"\xbe", b"\x20"  # the dynamic table's first entry; a table size update to 0


def literal(name: bytes, value: bytes, *, is_added: bool = False) -> bytes:
    return bytes([0x40 * is_added, len(name)]) + name + bytes([len(value)]) + value


PLAIN = b"".join(literal(*pair) for pair in request_headers(b"/test/Echo"))


def added(token: bytes) -> bytes:
    return PLAIN + literal(b"authorization", token, is_added=True)


def callers(echo, *blocks: bytes) -> list[bytes | str]:
    """Return for each call the authorization header that the handler saw, or how it ended."""
    frames, left = [Frame(SETTINGS, 0, 0, b"")], []
    for number, block in enumerate(blocks):
        frames.append(Frame(HEADERS, END_HEADERS, 2 * number + 1, block))
        frames.append(Frame(DATA, END_STREAM, 2 * number + 1, frame(b"!who")))
    session = Session(echo.Echo(), left.append, lambda: None)
    session.receive(encode(frames[:1]))
    found: list[bytes | str] = []
    for head, body in zip(frames[1::2], frames[2::2], strict=True):
        session.receive(head.encode() + body.encode())
        for parse_frame in parse_frames(b"".join(iter(lambda: session.output(1 << 20), b"")))[0]:
            reported = {DATA: parse_frame.payload[5:], RST_STREAM: "reset", GOAWAY: "closed"}
            found += [reported[parse_frame.kind]] if parse_frame.kind in reported else []
        found += ["Python" for _ in left]
        left.clear()
    session.close()
    return found


def test_same_block_decodes_differently_after_table_change(echo) -> None:
    again = [PLAIN + NEWEST] * 3
    found = callers(echo, added(b"ada"), *again, added(b"bob"), *again, PLAIN, PLAIN)
    assert found == [b"ada"] * 4 + [b"bob"] * 4 + [b""] * 2


def test_block_that_adds_table_entry_does_so_each_time(echo) -> None:
    third_newest = PLAIN + b"\xc0"
    assert callers(echo, added(b"ada"), *[added(b"bob")] * 2, third_newest)[-1] == b"ada"


def test_block_is_invalid_once_its_table_entry_is_evicted(echo) -> None:
    again = [PLAIN + NEWEST] * 2
    found = callers(echo, added(b"ada"), *again, EMPTY_TABLE + PLAIN, again[0])
    assert (found[:4], found[-1]) == ([b"ada"] * 3 + [b""], "closed")


@pytest.mark.parametrize(
    ("header", "outcome"),
    [
        ((b"content-length", b"10"), "reset"),
        ((b"connection", b"close"), "reset"),
        ((b"regatta-min-revision", b"1"), "Python"),
        ((b"regatta-max-age", b"1"), "Python"),
        ((b"origin", b"https://example.com"), "Python"),
        ((b"priority", b"u=1"), b""),
    ],
)
def test_each_call_is_checked_like_the_first(echo, header: tuple, outcome: bytes | str) -> None:
    assert callers(echo, *[PLAIN + literal(*header)] * 3, PLAIN) == [outcome] * 3 + [b""]


steps = st.one_of(
    st.tuples(st.just("calls"), st.lists(st.sampled_from([0, 10, 16_379, 16_380]), max_size=5)),
    st.tuples(st.just("error"), st.integers(0, 99)),
    st.tuples(st.just("table"), st.sampled_from([0, 60, 110, 4096])),
    st.tuples(st.just("window"), st.sampled_from([5, 65_535])),
)


@settings(deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.lists(st.lists(steps, max_size=3), max_size=8), st.sampled_from([1, 1 << 20]))
def test_responses_stay_intact_when_hpack_table_changes(echo, batches: list, bytes_max: int):
    def fail(call) -> None:
        call.finish(5, dict(call.headers)[b"text"].decode())

    expected = {}
    with peer(echo.Echo(), fail) as made:
        for batch in batches:
            for kind, detail in batch:
                if kind == "calls":
                    for size in detail:
                        headers = request_headers(b"/test/Echo")
                        stream = made.send(frame(b"!r" + size.to_bytes(4, "little")), headers)
                        expected[stream] = (0, b"", [b"r" * size])
                elif kind == "error":
                    headers = request_headers(b"/test/Other", (b"text", b"%d" % detail))
                    expected[made.send(frame(b""), headers)] = (5, b"%d" % detail, [])
                else:
                    name = HEADER_TABLE_SIZE if kind == "table" else INITIAL_WINDOW_SIZE
                    made.client.update_settings({name: detail * (1 if kind == "table" else 100)})
            made.exchange(bytes_max)
        for stream, response in made.responses.items():
            assert (response.status, response.message, response.messages) == expected[stream]
            assert response.headers[b"content-type"] == b"application/grpc"
        assert made.session.call_count == made.session.held_bytes == 0
