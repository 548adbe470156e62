"""The admin client is kept between requests, so that it does not fetch a token for each."""

import base64
import json
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from regatta.kafka import client
from regatta.kafka.client import BrokerAdmin, TopicSearch
from regatta.kafka.descriptions import describe
from testing.daemon import free_port
from testing.waiting import wait_until


class TokenEndpoint(HTTPServer):
    """Issues unsigned tokens that are valid for an hour, and counts them."""

    token_count = 0

    def properties(self) -> dict[str, str]:
        """Return the properties of a client that uses this endpoint and reaches no broker."""
        return {
            "bootstrap.servers": f"127.0.0.1:{free_port()}",
            "security.protocol": "sasl_plaintext",
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.client.id": "regatta",
            "sasl.oauthbearer.client.secret": "secret",
            "sasl.oauthbearer.token.endpoint.url": f"http://127.0.0.1:{self.server_port}/token",
        }


class TokenHandler(BaseHTTPRequestHandler):
    server: TokenEndpoint

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        parts = {"alg": "none"}, {"sub": "regatta", "exp": int(time.time()) + 3_600}
        encoded = [base64.urlsafe_b64encode(json.dumps(part).encode()).decode() for part in parts]
        token = ".".join([*(one.rstrip("=") for one in encoded), "unsigned"])
        body = json.dumps({"access_token": token}).encode()
        self.server.token_count += 1
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def endpoint(monkeypatch: pytest.MonkeyPatch) -> Iterator[TokenEndpoint]:
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with TokenEndpoint(("127.0.0.1", 0), TokenHandler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def test_descriptions_share_one_token(endpoint: TokenEndpoint) -> None:
    admin = BrokerAdmin(endpoint.properties())
    for _ in range(4):
        describe(admin, ["orders"], 0.5)
        wait_until(lambda: endpoint.token_count > 0)
    assert endpoint.token_count == 1


def test_topic_search_requests_share_one_token(
    endpoint: TokenEndpoint, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "ask_timeout_s_min", 0.2)
    search = TopicSearch(endpoint.properties(), ["orders"])
    for _ in range(3):
        search.ask()
        wait_until(lambda: endpoint.token_count > 0)
    assert endpoint.token_count == 1


def test_client_without_brokers_is_replaced() -> None:
    admin = BrokerAdmin({})
    first = admin.client()
    wait_until(lambda: admin.client() is not first)


def test_client_without_responses_is_replaced(monkeypatch: pytest.MonkeyPatch) -> None:
    admin = BrokerAdmin({"bootstrap.servers": f"127.0.0.1:{free_port()}"})
    first = admin.client()
    assert admin.client() is first
    monkeypatch.setattr(client, "silent_s_max", 0.0)
    assert admin.client() is not first
