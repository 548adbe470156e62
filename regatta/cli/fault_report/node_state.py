"""Queries a running node for its own state and that of its cluster."""

import argparse
import http.client
import os
import ssl
from dataclasses import dataclass
from functools import cached_property

from regatta.cli.client import health, target
from regatta.cli.client.connection import connected, one_node
from regatta.cli.client.target import Target
from regatta.cli.client.tls import tls_context
from regatta.cli.fault_report.machine import NotAvailable
from regatta.cli.formats.json_lines import to_json
from regatta.cli.output import status
from regatta.config import Settings
from regatta.config.flags import Address

response_s_max = 10.0  # unless --timeout is given
response_bytes_max = 32 << 20


@dataclass(frozen=True)
class ReportedNode:
    """A node to report on: its settings, and the connection flags from the command line."""

    settings: Settings
    options: argparse.Namespace

    def admin_get(self, path: str) -> str:
        """Return the response to a GET on the admin port. Raises OSError or NotAvailable."""
        port = self.settings.admin_port
        if port.address is None:
            raise NotAvailable("the admin port is disabled: --rest.address is empty")
        host = local_host(port.address)
        connection = http.client.HTTPConnection(host, port.address.port, timeout=response_s_max)
        if port.encrypted:
            connection = http.client.HTTPSConnection(
                *(host, port.address.port), timeout=response_s_max, context=self._tls()
            )
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            body = response.read(response_bytes_max).decode(errors="replace")
        except http.client.HTTPException as error:
            raise OSError(f"invalid HTTP response: {error}") from None
        finally:
            connection.close()
        return f"{response.status} {response.reason}\n{body}"

    def _tls(self) -> ssl.SSLContext:
        """Return a TLS context that presents --cert and trusts the node's own certificate."""
        context = tls_context(self.settings.api.cert_filename, self.options.cert, self.options.key)
        context.check_hostname = False  # the node is on this machine
        return context

    def status(self) -> str:
        """Return the status of the node and its tables. Raises CommandError."""
        with connected(self.options, self._target) as client:
            return status.as_text(client.status())

    def cluster(self) -> str:
        """Return the output of `regatta status --all`. Raises CommandError."""
        found = self._target
        with connected(self.options, found) as client:
            return health.as_text(health.check_all(client, found))

    def members(self) -> str:
        """Return one JSON line for each member. Raises CommandError."""
        with connected(self.options, self._target) as client:
            return "\n".join(to_json(member._asdict()) for member in client.membership.list())

    @cached_property
    def _target(self) -> Target:
        """The node's API address: from flags and variables, or else from the node's settings."""
        options, api = argparse.Namespace(**vars(self.options)), self.settings.api
        options.timeout = options.timeout or response_s_max
        if options.address or options.context or os.environ.get("REGATTA_CLIENT_ADDRESS"):
            return one_node(target.find(options))
        where = api.address.where
        if isinstance(where, Address):
            where = Address(local_host(where), where.port)
        options.address = f"{api.address.scheme}://{where}"
        if api.address.encrypted and not (options.ca or options.insecure):
            options.ca = str(api.cert_filename)
        found = target.find(options)
        if not found.token and api.address.scheme != "http":
            found = found._replace(token=self.settings.maintenance.token)
        return found


def local_host(address: Address) -> str:
    """Return the host to connect to for a local listen address."""
    return "localhost" if address.host in ("", "0.0.0.0", "::") else address.host
