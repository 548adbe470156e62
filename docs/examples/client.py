"""An example client: puts four keys through gRPC, and reads them through gRPC and REST.

Usage: client.py [ADDRESS [CERTIFICATE]], by default localhost:8443 and hack/server.crt. ADDRESS is
host:port, or a URL like that of --api.address: https://host:port, http://host:port, unix:///path
or unixs:///path. The certificate is only needed for host:port, https and unixs.
"""

import http.client
import json
import socket
import ssl
import sys

from regatta_client import Client, NoConnection, RegattaError

timeout_s = 5.0
PAIRS = [
    ("table_1", "key_1", "table_1value_1"),
    ("table_1", "key_2", "table_1value_2"),
    ("table_2", "key_1", "table_2value_1"),
    ("table_2", "key_2", "table_2value_2"),
]


def main(address: str = "localhost:8443", certificate: str = "hack/server.crt") -> int:
    """Put and read the keys, print them, and return the exit code."""
    if "://" not in address:
        address = f"https://{address}"
    scheme, _, place = address.partition("://")
    try:
        through_grpc(address, certificate if scheme in ("https", "unixs") else None)
        through_rest(scheme, place, certificate)
    except NoConnection as error:
        return fail(f"{error}\n`make run` starts one.")
    except FileNotFoundError:
        return fail(f"{certificate} does not exist yet: `make run` starts Regatta and creates it")
    except (RegattaError, ValueError, OSError, http.client.HTTPException) as error:
        return fail(str(error))
    return 0


def fail(problem: str) -> int:
    """Print an error, and return the exit code."""
    print(f"client.py: {problem}", file=sys.stderr)
    return 1


def through_grpc(address: str, certificate: str | None) -> None:
    """Put every key, then read every key."""
    with Client(address, ca=certificate) as db:
        for table, key, value in PAIRS:
            written = db.table(table).put(key, value)
            show("gRPC Put", table, key, value, f"revision {written.revision}")
        for table, key, _ in PAIRS:
            if pair := db.table(table).get(key):
                value, revision = pair.value.decode(), pair.mod_revision
                show("gRPC Range", table, key, value, f"revision {revision}")


def through_rest(scheme: str, place: str, certificate: str) -> None:
    """Read every key as text. Binary data would be sent as base64."""
    connection = open_connection(scheme, place, certificate)
    for table, key, _ in PAIRS:
        body = json.dumps({"table_text": table, "key_text": key})
        connection.request("POST", "/v1/kv/range?text=1", body)
        response = connection.getresponse()
        answer = json.load(response)
        if response.status != 200:
            raise OSError(f"REST returned {response.status} {answer['message']}")
        for pair in answer["kvs"]:
            show("REST range", table, key, pair["value_text"], f"HTTP {response.status}")
    connection.close()


def open_connection(scheme: str, place: str, certificate: str) -> http.client.HTTPConnection:
    """Return an HTTP connection; over a Unix socket the host is localhost."""
    if scheme == "http":
        return http.client.HTTPConnection(place, timeout=timeout_s)
    if scheme == "https":
        context = ssl.create_default_context(cafile=certificate)
        return http.client.HTTPSConnection(place, context=context, timeout=timeout_s)
    connection = http.client.HTTPConnection("localhost", timeout=timeout_s)
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.connect(place)
    if scheme == "unixs":
        context = ssl.create_default_context(cafile=certificate)
        connection.sock = context.wrap_socket(connection.sock, server_hostname="localhost")
    return connection


def show(call: str, table: str, key: str, value: str, note: str) -> None:
    """Print one key and its value on a line."""
    print(f"{call:10}  {table}/{key} = {value}  ({note})")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:3]))
