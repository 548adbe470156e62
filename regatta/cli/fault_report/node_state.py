"""What a running node answers about itself and its cluster."""

import argparse
import http.client
import os
import ssl
from dataclasses import dataclass
from functools import cached_property

from regatta.cli.client import health, target
from regatta.cli.client.connection import connected, one_node
from regatta.cli.client.target import Target
from regatta.cli.fault_report.machine import NotAvailable
from regatta.cli.formats.json_lines import to_json
from regatta.cli.output import status
from regatta.config import Settings
from regatta.config.flags import Address

answer_s_max = 10.0  # unless --timeout is given
answer_bytes_max = 32 << 20


@dataclass(frozen=True)
class ReportedNode:
    """A node by its own settings, and the command line's flags for connecting to it."""

    settings: Settings
    options: argparse.Namespace

    def operators(self, path: str) -> str:
        """Return what the operators' port answers. Raises OSError or NotAvailable."""
        port = self.settings.operators
        if port.address is None:
            raise NotAvailable("there is no such port: --rest.address is empty")
        host = reached_at(port.address)
        connection = http.client.HTTPConnection(host, port.address.port, timeout=answer_s_max)
        if port.encrypted:
            connection = http.client.HTTPSConnection(
                *(host, port.address.port), timeout=answer_s_max, context=self._tls()
            )
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            body = answer.read(answer_bytes_max).decode(errors="replace")
        except http.client.HTTPException as error:
            raise OSError(f"its answer is no HTTP: {error}") from None
        finally:
            connection.close()
        return f"{answer.status} {answer.reason}\n{body}"

    def _tls(self) -> ssl.SSLContext:
        """Return what shows the certificate of --cert, and takes that of the node."""
        context = ssl.create_default_context(cafile=str(self.settings.api.cert_filename))
        context.check_hostname = False  # it is this machine's
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        if self.options.cert:
            context.load_cert_chain(self.options.cert, self.options.key)
        return context

    def status(self) -> str:
        """Return how the node and its tables are. Raises CommandError."""
        with connected(self.options, self._target) as client:
            return status.as_text(client.status())

    def cluster(self) -> str:
        """Return how all nodes are, as `regatta status --all` does. Raises CommandError."""
        found = self._target
        with connected(self.options, found) as client:
            return health.as_text(health.check_all(client, found))

    def members(self) -> str:
        """Return all that is known of each member, a line for each. Raises CommandError."""
        with connected(self.options, self._target) as client:
            return "\n".join(to_json(one._asdict()) for one in client.membership.list())

    @cached_property
    def _target(self) -> Target:
        """Return the address for clients, from flags and variables, else from the settings."""
        options, api = argparse.Namespace(**vars(self.options)), self.settings.api
        options.timeout = options.timeout or answer_s_max
        if options.address or options.context or os.environ.get("REGATTA_CLIENT_ADDRESS"):
            return one_node(target.find(options))
        where = api.address.where
        if isinstance(where, Address):
            where = Address(reached_at(where), where.port)
        options.address = f"{api.address.scheme}://{where}"
        if api.address.encrypted and not (options.ca or options.insecure):
            options.ca = str(api.cert_filename)
        found = target.find(options)
        if not found.token and api.address.scheme != "http":
            found = found._replace(token=self.settings.maintenance.token)
        return found


def reached_at(address: Address) -> str:
    """Return the host by which this machine reaches a port of its own."""
    return "localhost" if address.host in ("", "0.0.0.0", "::") else address.host
