"""Finds out why a node can't be reached, where the error of gRPC is incomplete.

If a name has several addresses, as localhost has, gRPC reports the fault at the last one alone.
So "nobody listens there" may be true of ::1, while the node is at 127.0.0.1 and has another fault.
"""

import socket
import ssl
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from regatta.base.printable import printable
from regatta.cli.client.target import Target
from regatta.config.flags import Address
from regatta_client.address import parse_address
from regatta_client.errors import OTHER_NAMES

if TYPE_CHECKING:
    from regatta_client import RegattaError

attempt_s_max = 2.0  # for each address
addresses_max = 4
LOCALHOST = ("127.0.0.1", "::1")  # gRPC tries both, even if the system lists only one


def diagnose(error: "RegattaError", found: Target) -> "RegattaError":
    """Return the *error* of a call to the node that was *found*, or a more precise one."""
    address = parse_address(found.address)
    if address.is_socket:
        return error
    host, port = address.host, address.port
    error = fault_where_one_listens(found, host, port) or error
    if OTHER_NAMES in error.text and (names := certificate_names(found, host, port)):
        text = f"no connection to {found.address}: its certificate is for {', '.join(names)}"
        remedy = f"Call it by one of them, as with --address=https://{Address(names[0], int(port))}"
        return type(error)(text, found.address, remedy)
    return error


def fault_where_one_listens(found: Target, host: str, port: str) -> "RegattaError | None":
    """Return what is wrong at the addresses of a name at which a process listens.

    None if none does, or if one answers now.
    """
    from regatta_client import NoConnection

    scheme, _, _ = found.address.partition("://")
    faults: dict[str, RegattaError] = {}  # by what is said of them
    places: dict[str, str] = {}
    for address in addresses_of(host)[:addresses_max]:
        if not listens(address, port):
            continue
        url = f"{scheme}://{Address(address, int(port))}"
        fault = fault_at(found._replace(address=url, timeout_s=attempt_s_max))
        if fault is None:
            return None
        reason = fault.text.removeprefix(f"no connection to {url}: ")
        if reason != fault.text:
            text = f"no connection to {found.address}: {reason}"
            fault = type(fault)(text, found.address, fault.remedy)
        faults[reason], places[reason] = fault, address
    if len(faults) < 2:
        return next(iter(faults.values()), None)
    reasons = " and ".join(f"{reason} ({address})" for reason, address in places.items())
    first = Address(next(iter(places.values())), int(port))
    remedy = f"Name the one that is meant, as with --address={scheme}://{first}"
    return NoConnection(f"no connection to {found.address}: {reasons}", found.address, remedy)


def fault_at(found: Target) -> "RegattaError | None":
    """Return why there is no connection to a node, None if there is one."""
    from regatta.cli.client.connection import client_of, load_messages
    from regatta_client import NoConnection, RegattaError, Unauthenticated

    load_messages()
    try:
        with client_of(found) as client:
            client.status()
    except (NoConnection, Unauthenticated) as error:
        return error
    except RegattaError:
        pass
    return None


def listens(address: str, port: str) -> bool:
    """Tell whether a process listens there."""
    try:
        socket.create_connection((address, int(port)), attempt_s_max).close()
    except OSError:
        return False
    return True


def addresses_of(host: str) -> list[str]:
    """Return the IP addresses of a host that is given by its name."""
    try:
        known = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError:
        return []
    addresses = [str(name[0]) for *_, name in known]
    if addresses == [host]:
        return []
    return list(dict.fromkeys([*addresses, *(LOCALHOST if host == "localhost" else ())]))


def certificate_names(found: Target, host: str, port: str) -> list[str]:
    """Return the names in the certificate that is shown there; none if it is not trusted."""
    try:
        context = ssl.create_default_context(cafile=found.ca)
        context.check_hostname = False
        with (
            socket.create_connection((host, int(port)), attempt_s_max) as plain,
            context.wrap_socket(plain) as encrypted,
        ):
            shown: Mapping[str, Any] = encrypted.getpeercert() or {}
    except OSError:
        return []
    return [printable(str(name)) for _, name in shown.get("subjectAltName", ())]
