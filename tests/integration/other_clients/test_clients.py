"""Go and Java clients with the official clients' settings, against three nodes.

The nodes require a certificate and a token. With REGATTA_IDLE=100s the clients stay idle for that
long, to check that they remain connected.
"""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from testing.authority import Authority, Identified
from testing.nodes import make_nodes, running
from tests.integration.other_clients.programs import call_nodes, go_client, java_client

# While the clients are idle, only their own PINGs may affect a connection.
AGES = () if "REGATTA_IDLE" in os.environ else ("--api.max-connection-age=1s",)
TOKEN = "a secret"


@pytest.mark.parametrize("client", [go_client, java_client])
@pytest.mark.long
def test_go_and_java_clients_pass_all_cases(
    tmp_path: Path, client: Callable[[], list[str]]
) -> None:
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
