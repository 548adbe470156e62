"""The resource routes behind real proxies."""

from contextlib import closing
from pathlib import Path

import pytest

from regatta.base.limits import value_bytes_max
from testing.daemon import Certificate, Daemon
from testing.reverse_proxies import HAProxy, Nginx, ReverseProxy, Traefik
from tests.integration.rest.connections import Http1, connected, wait_for_polls

pytestmark = pytest.mark.long
PROXIES = [
    pytest.param(kind, marks=pytest.mark.skipif(kind.path() is None, reason=f"needs {kind.name}"))
    for kind in (Nginx, HAProxy, Traefik)
]


def through(proxy: ReverseProxy) -> Http1:
    opened = proxy.connection()
    opened.connect()
    return Http1(opened.sock)


@pytest.mark.parametrize("kind", PROXIES)
def test_documented_configuration_passes_keys_values_and_long_polls(
    node: Daemon, tmp_path: Path, kind: type[ReverseProxy]
) -> None:
    keys = f"/v1/tables/{kind.name}/keys"
    with kind(tmp_path, [node]) as proxy, connected(node) as direct:
        http = through(proxy)
        with closing(http.socket):
            for key in ("a//b", "a/../b", "a/./b/", "a%2Fb", "a;b", "a+%20%25%FF"):
                tag = http.put(f"{keys}/{key}", key.encode()).tag
                assert direct.get(f"{keys}/{key}").tag == tag
            assert [one["value_text"] for one in http.get(f"{keys}?prefix=a;").json["kvs"]] == [
                "a;b"
            ]
            http.send("GET", f"{keys}/large?wait=5m", b"", {})
            wait_for_polls(node, 1)
            tag = direct.put(f"{keys}/large", bytes(value_bytes_max)).tag
            assert http.receive().body == bytes(value_bytes_max)
            assert (
                http.put(f"{keys}/large", bytes(value_bytes_max), {"If-Match": tag}).status == 200
            )


@pytest.mark.parametrize("kind", PROXIES[:1])
def test_page_behind_proxy_pass_needs_allowed_origin(
    tmp_path: Path, certificate: Certificate, kind: type[ReverseProxy]
) -> None:
    with Daemon(tmp_path, certificate, "--api.allowed-origins=https://app.example") as node:
        proxy = kind(tmp_path, [node])
        proxy.configuration = proxy.configuration.replace(
            "grpc_pass grpcs://regatta", f"proxy_pass https://127.0.0.1:{node.port}"
        )
        with proxy:
            http = through(proxy)
            with closing(http.socket):
                allowed, other = (
                    http.put(
                        "/v1/tables/t/keys/a",
                        b"1",
                        {"Origin": name, "Sec-Fetch-Site": "same-origin"},
                    )
                    for name in ("https://app.example", "https://localhost")
                )
    assert (allowed.status, other.status) == (200, 403)
    assert "--api.allowed-origins" in other.json["message"]
