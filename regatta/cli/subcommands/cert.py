"""`regatta cert`: creates a certificate authority (CA), and certificates for nodes and clients."""

import argparse
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser
from regatta.cli.output import results
from regatta.node.certificate_authority import (
    FOR_CLIENTS,
    FOR_SERVERS,
    Issued,
    issue,
    make_authority,
)

ca_days, days = 3650, 365
days_max = 36500
common_name_length_max = 64  # the X.520 limit

DESCRIPTION = """\
Create a private CA, and certificates signed by it. Existing files are never overwritten."""

CA_CREATED = """\
Created in {place}, valid until {end}:
  ca.crt, ca.key               CA for clients and the API port
  nodes-ca.crt, nodes-ca.key   CA for traffic between nodes

Do not copy the CA keys to the nodes: anyone who has them can impersonate any client or node. Next:
  regatta cert node HOST ...   list all names and addresses that clients use for the node
  regatta cert client NAME"""

NODE_CREATED = """\
Created in {place}, valid until {end}:
  server.crt, server.key   server certificate for the API port
  node.crt, node.key       certificate for traffic between nodes
  ca.crt, nodes-ca.crt     CAs that the node trusts

Copy these files to a directory that the node's user can read, such as /etc/regatta/tls, and set:
  --api.cert-filename=/etc/regatta/tls/server.crt
  --api.key-filename=/etc/regatta/tls/server.key
  --api.ca-filename=/etc/regatta/tls/ca.crt   to reject clients without a certificate
and in a cluster:
  --raft.tls.cert-filename=/etc/regatta/tls/node.crt
  --raft.tls.key-filename=/etc/regatta/tls/node.key
  --raft.tls.ca-filename=/etc/regatta/tls/nodes-ca.crt"""

CLIENT_CREATED = """\
Created in {place}, valid until {end}:
  client.crt, client.key   client certificate
  ca.crt                   CA that the client trusts

Copy these files to the client. To test them:
  curl --cacert ca.crt --cert client.crt --key client.key https://HOST:8443/v1/tables/list -d ''"""


class CreatedFiles(NamedTuple):
    """The files that an action has written, and its main certificate."""

    directory: Path
    files: list[str]
    issued: Issued


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    directory = Path(options.dir)
    try:
        if options.action == "ca":
            text, created = CA_CREATED, make_ca(directory, options.days)
        elif options.action == "node":
            text, created = NODE_CREATED, make_node(directory, options.hosts, options.days)
        else:
            text = CLIENT_CREATED
            created = make_client(directory, options.name, options.hosts, options.days)
    except ValueError as error:
        raise StartError(f"invalid name for a certificate: {error}", usage=True) from None
    print_created(text, created, options)
    return 0


def parser() -> Parser:
    """Build the argument parser."""
    root = Parser("regatta cert", description=DESCRIPTION)

    def kind(name: str, usage: str, text: str, valid_days: int) -> Parser:
        added = root.add_action(name, text, usage)
        added.add_argument(
            "--dir",
            default=".",
            metavar="DIRECTORY",
            help="directory of the CA (default: current directory)",
        )
        added.add_alias("--directory", "--dir")
        added.add_argument(
            "--days",
            type=day_count,
            default=valid_days,
            metavar="N",
            help=f"validity in days (default {valid_days})",
        )
        results.add_flag(added)
        return added

    kind("ca", "[flags]", "create the CA that signs the other certificates", ca_days)
    node = kind("node", "HOST... [flags]", "create the certificates of a node", days)
    node.add_argument("hosts", nargs="+", metavar="HOST", help="host name or address of the node")
    client = kind("client", "NAME [HOST...] [flags]", "create a client certificate", days)
    client.add_argument("name", metavar="NAME", help="common name, checked by --api.allowed-cn")
    client.add_argument(
        "hosts", nargs="*", metavar="HOST", help="client host, checked by --api.allowed-hostname"
    )
    return root


def day_count(text: str) -> int:
    """Parse a number of days. Raises ValueError."""
    if not 1 <= int(text) <= days_max:
        raise ValueError(text)
    return int(text)


def make_ca(directory: Path, valid_days: int) -> CreatedFiles:
    """Create separate CAs for clients and nodes, so that a client cannot impersonate a node."""
    clients = make_authority("Regatta CA", valid_days)
    nodes = make_authority("Regatta CA of nodes", valid_days)
    files = {**pair("ca", clients), **pair("nodes-ca", nodes)}
    write_new(directory, files)
    return CreatedFiles(directory, list(files), clients)


def make_node(directory: Path, hosts: Sequence[str], valid_days: int) -> CreatedFiles:
    """Create a node's certificates: one for the API port and one for its peers."""
    clients_ca, nodes_ca = load_ca(directory, "ca"), load_ca(directory, "nodes-ca")
    name = hosts[0][:common_name_length_max]  # no client checks it
    server = issue(name, hosts, [FOR_SERVERS], valid_days, clients_ca)
    node = issue(name, hosts, [FOR_SERVERS, FOR_CLIENTS], valid_days, nodes_ca)
    trusted = {"ca.crt": clients_ca.certificate_pem, "nodes-ca.crt": nodes_ca.certificate_pem}
    place = output_directory(directory, hosts[0])
    files = {**pair("server", server), **pair("node", node), **trusted}
    write_new(place, files)
    return CreatedFiles(place, list(files), server)


def make_client(directory: Path, name: str, hosts: Sequence[str], valid_days: int) -> CreatedFiles:
    """Create a client certificate."""
    signer = load_ca(directory, "ca")
    client = issue(name, hosts, [FOR_CLIENTS], valid_days, signer)
    place = output_directory(directory, name)
    files = {**pair("client", client), "ca.crt": signer.certificate_pem}
    write_new(place, files)
    return CreatedFiles(place, list(files), client)


def load_ca(directory: Path, name: str) -> Issued:
    """Load the CA called *name* from a directory. Raises StartError."""
    return Issued.read(directory / f"{name}.crt", directory / f"{name}.key")


def pair(name: str, issued: Issued) -> dict[str, bytes]:
    """Return the certificate and key file contents, keyed by file name."""
    return {f"{name}.crt": issued.certificate_pem, f"{name}.key": issued.key_pem}


def output_directory(directory: Path, name: str) -> Path:
    """Return the output directory for a node or client. Raises StartError for an unusable name."""
    if "/" in name or name.startswith(".") or not name.isprintable():
        raise StartError(f"{name!r} is not a valid directory name", "Use letters.", usage=True)
    return directory / name


def write_new(directory: Path, files: Mapping[str, bytes]) -> None:
    """Write *files*, none of which may exist yet. Raises StartError."""
    try:
        directory.mkdir(parents=True, exist_ok=True)
        for name in files:
            if os.path.lexists(directory / name):
                raise FileExistsError(0, "file exists", str(directory / name))
        for name, data in files.items():
            write_one(directory / name, data, 0o600 if name.endswith(".key") else 0o644)
    except FileExistsError as error:
        raise StartError(
            f"{error.filename} already exists and will not be overwritten",
            "Move it away, or choose another directory with --dir.",
        ) from None
    except OSError as error:
        raise StartError(f"cannot write to {directory}: {error.strerror}") from None


def write_one(path: Path, data: bytes, mode: int) -> None:
    """Write a new file. Raises OSError."""
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
        file.write(data)


def print_created(text: str, created: CreatedFiles, options: argparse.Namespace) -> None:
    """Print the created files and the next steps."""
    end, place = created.issued.certificate.not_valid_after_utc, created.directory.absolute()
    fields = {"directory": str(place), "files": created.files}
    results.print_result(
        options,
        fields | {"deadline_ms": int(end.timestamp()) * 1000},
        text.format(place=place, end=f"{end:%Y-%m-%d}"),
    )
