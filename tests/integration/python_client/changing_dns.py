"""Changes the addresses that a server's name resolves to. Needs mount and network namespaces.

The gRPC library has its own resolver, so a test cannot replace name resolution in-process.
"""

import asyncio
import fcntl
import os
import socket
import struct
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

from regatta_client import AsyncClient, Unavailable
from regatta_client.proxies import PROXIES
from testing.waiting import TIMEOUT_S
from tests.integration.python_client.scripted_server import ScriptedServer

PORT = 8443
SIOCSIFFLAGS, IFF_UP = 0x8914, 1


async def works(db: AsyncClient) -> bool:
    """Return whether requests succeed both on a link and through the gRPC library."""
    with suppress(Unavailable):
        await db.table("table").put("key", "value")
        return not [pair async for pair in db.table("table").scan()]
    return False


async def move(hosts: Path) -> None:
    async with AsyncClient(f"http://node.test:{PORT}", timeout_s=TIMEOUT_S) as db:
        for address in "127.0.0.2", "127.0.0.3":
            hosts.write_text(f"{address} node.test\n")
            with ScriptedServer(place=(address, PORT)):
                until_s = time.monotonic() + TIMEOUT_S
                while not await works(db):
                    assert time.monotonic() < until_s
                    await asyncio.sleep(0.1)
            hosts.write_text("")  # as for a pod that is being replaced
            first = db._nodes._nodes[0].connection
            while db._nodes._nodes[0].connection is first:  # its lookups would back off
                with suppress(Unavailable):
                    await anext(db.table("table").scan(), None)
                assert time.monotonic() < until_s


def main(directory: Path) -> None:
    for name in PROXIES:
        os.environ.pop(name, None)
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    for name, content in {"hosts": "", "resolv.conf": "nameserver 127.0.0.1\n"}.items():
        (directory / name).write_text(content)
        subprocess.run(["mount", "--bind", directory / name, f"/etc/{name}"], check=True)
    asyncio.run(move(directory / "hosts"))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
