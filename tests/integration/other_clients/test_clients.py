"""Clients as people have them: Go and Java, with the official clients' settings, on three nodes.

The nodes ask for a certificate and a token. With REGATTA_IDLE=100s the clients say nothing for so
long, to see whether they stay connected.
"""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from testing.authority import Authority, Identified
from testing.nodes import make_nodes, running
from tests.integration.other_clients.programs import call_nodes, go_client, java_client

# While they are silent, nothing but their own PINGs may happen to a connection.
AGES = () if "REGATTA_IDLE" in os.environ else ("--api.max-connection-age=1s",)
TOKEN = "a secret"


@pytest.mark.parametrize("client", [go_client, java_client])
@pytest.mark.long
def test_every_case_holds(tmp_path: Path, client: Callable[[], list[str]]) -> None:
    command = client()
    authority = Authority(tmp_path / "authority")
    own, caller = authority.node("localhost", "127.0.0.1"), authority.client("alice")
    asking = f"--api.ca-filename={own / 'ca.crt'}", "--api.allowed-cn=alice"
    nodes = make_nodes(tmp_path, 3, *AGES, *asking, f"--tables.token={TOKEN}")
    for node in nodes:
        node.certificate = Identified(own / "server.crt", own / "server.key", caller)
    with running(nodes):
        said = call_nodes(
            *(command, nodes),
            ca=own / "ca.crt",
            token=TOKEN,
            certificate=caller / "client.crt",
            key=caller / "client.key",
        )
    print(said)
    assert "too_many_pings" not in said
    assert not any("Traceback" in node.stderr for node in nodes)
