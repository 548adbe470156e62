"""`regatta cert`: makes a certificate authority, and certificates for nodes and clients."""

import argparse
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser
from regatta.cli.output.text import print_text
from regatta.server.node.certificate_authority import (
    FOR_CLIENTS,
    FOR_SERVERS,
    Issued,
    issue,
    make_authority,
)

ca_days, days = 3650, 365
days_max = 36500
common_name_length_max = 64  # X.520's bound

DESCRIPTION = """\
Make certificates, with an authority of your own that signs them. No file is ever written over."""

MADE_CA = """\
Made in {place}, valid until {end}:
  ca.crt, ca.key               sign what clients and the clients' port show
  nodes-ca.crt, nodes-ca.key   sign what nodes show each other

Keep the keys here, off the nodes: who has them can pass for any client and any node. Go on with
  regatta cert node HOST ...   all names and addresses by which clients reach the node
  regatta cert client NAME"""

MADE_NODE = """\
Made in {place}, valid until {end}:
  server.crt, server.key   for clients
  node.crt, node.key       for other nodes
  ca.crt, nodes-ca.crt     whom the node trusts

Copy all to a directory of the node, such as /etc/regatta/tls, that its user can read. The flags:
  --api.cert-filename=/etc/regatta/tls/server.crt
  --api.key-filename=/etc/regatta/tls/server.key
  --api.ca-filename=/etc/regatta/tls/ca.crt   to refuse clients without a certificate
and in a cluster:
  --raft.tls.cert-filename=/etc/regatta/tls/node.crt
  --raft.tls.key-filename=/etc/regatta/tls/node.key
  --raft.tls.ca-filename=/etc/regatta/tls/nodes-ca.crt"""

MADE_CLIENT = """\
Made in {place}, valid until {end}:
  client.crt, client.key   what the client shows
  ca.crt                   whom it trusts

Copy all to the client. To try them:
  curl --cacert ca.crt --cert client.crt --key client.key https://HOST:8443/v1/tables/list -d ''"""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    directory = Path(options.directory)
    try:
        if options.kind == "ca":
            make_ca(directory, options.days)
        elif options.kind == "node":
            make_node(directory, options.hosts, options.days)
        else:
            make_client(directory, options.name, options.hosts, options.days)
    except ValueError as error:
        raise StartError(f"no certificate can have such a name: {error}", usage=True) from None
    return 0


def parser() -> Parser:
    """Return what reads the command line."""
    root = Parser("regatta cert", description=DESCRIPTION)
    kinds = root.add_subparsers(dest="kind", required=True, metavar="KIND")

    def kind(name: str, text: str, valid_days: int) -> argparse.ArgumentParser:
        added = kinds.add_parser(name, help=text, description=text)
        added.add_argument(
            "--directory", default=".", help="where the authority is (default: the current one)"
        )
        added.add_argument(
            "--days", type=day_count, default=valid_days, help="of validity (default %(default)s)"
        )
        return added

    kind("ca", "make the authority that signs the others", ca_days)
    node = kind("node", "make the certificates of a node", days)
    node.add_argument("hosts", nargs="+", metavar="HOST", help="a name or address of the node")
    client = kind("client", "make the certificate of a client", days)
    client.add_argument("name", metavar="NAME", help="who it is, for --api.allowed-cn")
    client.add_argument(
        "hosts", nargs="*", metavar="HOST", help="where it runs, for --api.allowed-hostname"
    )
    return root


def day_count(text: str) -> int:
    """Return a number of days. Raises ValueError."""
    if not 1 <= int(text) <= days_max:
        raise ValueError(text)
    return int(text)


def make_ca(directory: Path, valid_days: int) -> None:
    """Make two authorities: one certificate can't then pass for a client's and a node's."""
    clients = make_authority("Regatta CA", valid_days)
    nodes = make_authority("Regatta CA of nodes", valid_days)
    write_new(directory, {**pair("ca", clients), **pair("nodes-ca", nodes)})
    print_made(MADE_CA, directory, clients)


def make_node(directory: Path, hosts: Sequence[str], valid_days: int) -> None:
    """Make what a node shows to clients, and to other nodes."""
    clients_ca, nodes_ca = authority(directory, "ca"), authority(directory, "nodes-ca")
    name = hosts[0][:common_name_length_max]  # no client checks it
    server = issue(name, hosts, [FOR_SERVERS], valid_days, clients_ca)
    node = issue(name, hosts, [FOR_SERVERS, FOR_CLIENTS], valid_days, nodes_ca)
    trusted = {"ca.crt": clients_ca.certificate_pem, "nodes-ca.crt": nodes_ca.certificate_pem}
    place = own_place(directory, hosts[0])
    write_new(place, {**pair("server", server), **pair("node", node), **trusted})
    print_made(MADE_NODE, place, server)


def make_client(directory: Path, name: str, hosts: Sequence[str], valid_days: int) -> None:
    """Make what a client shows."""
    signer = authority(directory, "ca")
    client = issue(name, hosts, [FOR_CLIENTS], valid_days, signer)
    place = own_place(directory, name)
    write_new(place, {**pair("client", client), "ca.crt": signer.certificate_pem})
    print_made(MADE_CLIENT, place, client)


def authority(directory: Path, name: str) -> Issued:
    """Return one of the authorities that are in a directory. Raises StartError."""
    return Issued.read(directory / f"{name}.crt", directory / f"{name}.key")


def pair(name: str, issued: Issued) -> dict[str, bytes]:
    """Return the two files of a certificate by their names."""
    return {f"{name}.crt": issued.certificate_pem, f"{name}.key": issued.key_pem}


def own_place(directory: Path, name: str) -> Path:
    """Return the directory for whom a certificate is for. Raises StartError if it can't be one."""
    if "/" in name or name.startswith(".") or not name.isprintable():
        raise StartError(f"{name!r} can't be the name of a directory", "Use letters.", usage=True)
    return directory / name


def write_new(directory: Path, files: Mapping[str, bytes]) -> None:
    """Write *files*, of which none may be there yet. Raises StartError."""
    try:
        directory.mkdir(parents=True, exist_ok=True)
        for name in files:
            if os.path.lexists(directory / name):
                raise FileExistsError(0, "there is such a file", str(directory / name))
        for name, data in files.items():
            write_one(directory / name, data, 0o600 if name.endswith(".key") else 0o644)
    except FileExistsError as error:
        raise StartError(
            f"{error.filename} is there already, and is never written over",
            "Move it away, or name another directory with --directory.",
        ) from None
    except OSError as error:
        raise StartError(f"can't write to {directory}: {error.strerror}") from None


def write_one(path: Path, data: bytes, mode: int) -> None:
    """Write a new file. Raises OSError."""
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
        file.write(data)


def print_made(text: str, place: Path, issued: Issued) -> None:
    """Print what was made, and what to do with it."""
    end = issued.certificate.not_valid_after_utc
    print_text(text.format(place=place.absolute(), end=f"{end:%Y-%m-%d}"))
