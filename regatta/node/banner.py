"""Announces that a node is ready: with a banner in dev mode, otherwise with log lines."""

import logging
import shlex
import textwrap
from collections.abc import Sequence
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import quote

from regatta.config import FLAGS, Settings, default_cert_filename
from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address, parse_address
from regatta.storage._page_cache import can_check_pages

volatile_directories = tuple(map(Path, ("/tmp", "/run", "/dev/shm")))  # emptied by a reboot
example_client = Path("docs/examples/client.py")  # exists in a checkout
width = 98  # columns of a note
label_width = 14


def announce(
    settings: Settings, endpoint: Endpoint, hosts: Sequence[str], log: logging.Logger
) -> None:
    """Report the address and the directories of the node, and warn of their risks.

    *endpoint* is the address that it listens on, and *hosts* are the IP addresses of its host.
    """
    is_open = settings.api.ca_filename is None  # to clients without a certificate
    if is_open and not all(ip_address(host).is_loopback for host in hosts):
        warn_of_open_access(endpoint, log, is_guarded=settings.api.access_filename is not None)
    if not can_check_pages():
        log.warning(
            "a read of data that is not in memory will stop all other clients: the system call "
            "mincore is forbidden. Allow it, or install this version's regatta.service"
        )
    if settings.dev_mode:
        try:
            print(banner(settings, endpoint), flush=True)
            return
        except OSError:
            pass  # standard output is closed
    log.info("serving gRPC and REST on %s", endpoint)
    log.info("data in %s, Raft log in %s", settings.raft.data_dir, settings.raft.log_dir)
    if risk := reboot_risk(settings):
        log.warning("%s", risk)


def warn_of_open_access(endpoint: Endpoint, log: logging.Logger, *, is_guarded: bool) -> None:
    """Warn if clients need no authorization, or if tokens are sent in plaintext."""
    if not is_guarded:
        missing = "" if endpoint.encrypted else ", and TLS is off"
        log.warning(
            "anyone who can reach %s can read, change and delete all data: "
            "--api.access-filename is not set%s. Restrict the port to a trusted network",
            *(endpoint, missing),
        )
    elif not endpoint.encrypted:
        log.warning(
            "anyone who can see the traffic to %s can steal its tokens: TLS is off. Restrict "
            "the port to a trusted network",
            endpoint,
        )


def reboot_risk(settings: Settings) -> str:
    """Return a warning if a reboot may delete the node's data, otherwise ""."""
    directories = {
        "--raft.state-machine-dir": settings.raft.data_dir,
        settings.raft.log_flag: settings.raft.log_dir,
    }
    volatile = {flag: path for flag, path in directories.items() if is_volatile(path)}
    if not volatile:
        return ""
    kept = [path for flag, path in directories.items() if flag not in volatile]
    useless = f", without which {kept[0]} is unusable" if kept else ""
    return (
        f"a reboot may delete {' and '.join(map(str, volatile.values()))}{useless}; "
        f"choose a persistent location with {' and '.join(volatile)}"
    )


def is_volatile(directory: Path) -> bool:
    """Return whether a reboot may delete *directory*."""
    return any(directory.resolve().is_relative_to(above) for above in volatile_directories)


def banner(settings: Settings, endpoint: Endpoint) -> str:
    """Return the banner for dev mode."""
    facts = {"data": str(settings.raft.data_dir), "Raft log": str(settings.raft.log_dir)}
    if endpoint.encrypted:
        facts["certificate"] = str(settings.api.cert_filename)
    if settings.admin_port.address:
        listening = Endpoint(settings.admin_port.address, settings.admin_port.encrypted)
        admin_port = f"{listening.scheme}://{reachable(listening)}"
        facts["console"] = f"{admin_port}/console"
        facts["metrics"] = f"{admin_port}/metrics"
    facts["to stop"] = "Ctrl-C"
    lines = ["", f"Regatta is ready: gRPC and REST on {endpoint}", ""]
    lines += [f"{label:<{label_width}}{text}" for label, text in facts.items()]
    if risk := reboot_risk(settings):
        lines += ["", *textwrap.wrap(f"Note: {risk}.", width, break_on_hyphens=False)]
    how = ", with -H 'authorization: Bearer <token>'" if settings.api.access_filename else ""
    lines += ["", f"Try this in another terminal{how}:"]
    for command, effect in examples(settings, endpoint).items():
        lines += [f"  # {effect}", f"  {with_certificate(command, settings)}"]
    return "\n".join([*(f"  {line}".rstrip() for line in lines), ""])


def examples(settings: Settings, endpoint: Endpoint) -> dict[str, str]:
    """Return commands that work on this node, each with what it does."""
    found = {}
    if settings.kafka.topics:  # clients cannot write to tables that topics fill
        table = settings.kafka.tables[0]
        found[read_command(endpoint, table)] = f"reads the first ten keys of {table}"
    else:
        found[write_command(endpoint)] = "writes key_1 = table_1value_1 to table_1"
        if example_client.exists() and settings.api.ca_filename is None:
            found[client_command(settings, endpoint)] = "writes four keys and reads them"
    if settings.api.reflection_api:
        found[grpcurl_command(endpoint)] = "lists the gRPC services"
    return found


def with_certificate(command: str, settings: Settings) -> str:
    """Add a client certificate to a command if the node requires one."""
    if settings.api.ca_filename is None:
        return command
    command = command.replace("curl -k ", "curl -k --cert client.crt --key client.key ")
    return command.replace("-insecure ", "-insecure -cert client.crt -key client.key ")


def write_command(endpoint: Endpoint) -> str:
    """Return a command that writes a key."""
    return f"{curl_command(endpoint, 'table_1/keys/key_1')} -X PUT -d table_1value_1"


def read_command(endpoint: Endpoint, table: str) -> str:
    """Return a command that reads the first keys of *table*."""
    return curl_command(endpoint, f"{quote(table, safe='')}/keys?limit=10")


def curl_command(endpoint: Endpoint, resource: str) -> str:
    """Return a curl command for a percent-encoded *resource* below /v1/tables."""
    options = "-k " if endpoint.encrypted else ""
    if isinstance(endpoint.where, Path):
        options += f"--unix-socket {shlex.quote(str(endpoint.where))} "
    scheme = "https" if endpoint.encrypted else "http"
    url = f"{scheme}://{reachable(endpoint)}/v1/tables/{resource}"
    return f"curl {options}{shlex.quote(url)}"


def client_command(settings: Settings, endpoint: Endpoint) -> str:
    """Return the command that runs the example client of a checkout."""
    where = endpoint
    if not isinstance(endpoint.where, Path):
        where = Endpoint(parse_address(reachable(endpoint)), endpoint.encrypted)
    arguments = [str(where)]
    if endpoint.encrypted and settings.api.cert_filename != Path(default_cert_filename):
        arguments.append(str(settings.api.cert_filename))
    if arguments == [f"https://{FLAGS.by_name['api.address'].default}"]:
        return "make run-client"
    return f"make run-client ARGS={shlex.quote(' '.join(arguments))}"


def grpcurl_command(endpoint: Endpoint) -> str:
    """Return a command that lists the services, for nodes with reflection."""
    security = "-insecure" if endpoint.encrypted else "-plaintext"
    if isinstance(endpoint.where, Path):  # before grpcurl 1.9.3 it was -unix PATH
        return f"grpcurl {security} {shlex.quote(f'unix://{endpoint.where}')} list"
    return f"grpcurl {security} {reachable(endpoint)} list"


def reachable(endpoint: Endpoint) -> str:
    """Return the host and port for a local client; any host name works for a Unix socket."""
    if isinstance(endpoint.where, Path):
        return "localhost"
    host, port = endpoint.where
    return str(Address("localhost" if host in ("", "0.0.0.0", "::") else host, port))
