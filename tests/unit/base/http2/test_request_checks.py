"""Clients that wait for `100 Continue` before they send a body (RFC 9110, 10.1.1)."""

import ngh2
import pytest

from testing.h2peer import http_headers, peer


@pytest.mark.parametrize("expected", [b"100-continue", b"100-Continue"])
def test_100_continue_is_sent_before_body(expected: bytes) -> None:
    with peer() as p:
        stream = p.send(b"", http_headers(b"POST", b"/put", (b"expect", expected)), end=False)
        p.exchange()
        (informed,) = [e for e in p.events if isinstance(e, ngh2.InformationalResponseReceived)]
        assert (b":status", b"100") in informed.headers
        p.client.send_data(stream, b"body", end_stream=True)
        p.exchange()
        (call,) = p.calls
        call.respond(200, [], call.take_body())
        p.exchange()
        assert p.responses[stream].headers[b":status"] == b"200"
        assert p.responses[stream].body == b"body"


def test_other_expectations_are_417() -> None:
    with peer() as p:
        stream = p.send(b"", http_headers(b"POST", b"/put", (b"expect", b"200-ok")), end=False)
        p.exchange()
        assert p.responses[stream].headers[b":status"] == b"417"
        assert p.calls == []
