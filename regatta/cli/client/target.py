"""The nodes that a command connects to, and how: one set of flags for all commands."""

import argparse
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from regatta.base.errors import StartError
from regatta.cli.arguments.times import seconds
from regatta.cli.client import context_file
from regatta.cli.client.addresses import PLAINTEXT, urls_in
from regatta.cli.client.context_file import Context
from regatta.cli.output.text import print_notice
from regatta_client.address import parse_address

default_address = "https://localhost:8443"
default_timeout_s = 30.0
development_certificate = Path("hack/server.crt")
loopback = ("localhost", "127.0.0.1", "[::1]")
TRUE = ("1", "t", "true", "yes")

# Flags that belong together: all of a group are taken from the first place that has one of them.
GROUPS = (
    ("address",),
    ("ca", "insecure"),
    ("cert", "key"),
    ("token", "token_file"),
    ("timeout",),
    ("serializable",),
)
TLS = ("ca", "insecure", "cert", "key")
NAMES = tuple(name for group in GROUPS for name in group)


class Target(NamedTuple):
    """One or more nodes of a cluster, and what a connection to them needs."""

    address: str  # of the first node
    ca: str | None
    insecure: bool  # any certificate of the node is accepted
    cert: str | None
    key: str | None
    token: str
    timeout_s: float  # of a call
    serializable: bool  # a node may answer from its own copy, which may be some milliseconds old
    others: tuple[str, ...] = ()  # the addresses of the other nodes

    @property
    def addresses(self) -> tuple[str, ...]:
        """The addresses of all nodes."""
        return self.address, *self.others

    def at(self, address: str, *others: str) -> "Target":
        """Return the same settings for other addresses."""
        return self._replace(address=address, others=others)


def add_flags(parser: argparse.ArgumentParser, *, reads: bool = False) -> None:
    """Add the flags that say which node is asked, and how; find() knows what to do without them."""
    group = add_connection_flags(parser, reads=reads)
    group.add_argument("--context", metavar="NAME", help="see `regatta context`")


def add_connection_flags(
    parser: argparse.ArgumentParser, *, reads: bool
) -> "argparse._ArgumentGroup":
    """Add the flags that a context can store."""
    group = parser.add_argument_group(
        "the node that is asked",
        "Each flag may also be a variable, as REGATTA_CLIENT_ADDRESS, or stand in a context.",
    )
    group.add_argument(
        "--address",
        metavar="URL",
        help="https, http, unix or unixs://…, or several nodes with commas between them; "
        f"host:port is https (default {default_address})",
    )
    group.add_argument("--ca", metavar="FILE", help="certificate of who has signed the node's")
    group.add_argument(
        "--insecure", action="store_true", default=None, help="take any certificate of the node"
    )
    group.add_argument("--cert", metavar="FILE", help="own certificate, if the node asks for one")
    group.add_argument("--key", metavar="FILE", help="its private key")
    group.add_argument("--token", metavar="TOKEN", help="by which the node knows you")
    group.add_argument("--token-file", metavar="FILE", help="file that holds it")
    group.add_argument(
        "--timeout",
        type=seconds,
        metavar="SECONDS",
        help=f"for each answer, like 5 or 300ms (default {default_timeout_s:.0f})",
    )
    if reads:
        group.add_argument(
            "--serializable",
            action="store_true",
            default=None,
            help="read the node's own copy: faster, but in a cluster perhaps a little old",
        )
    return group


def add_max_age(parser: argparse.ArgumentParser) -> None:
    """Add the flag of commands that can do with data of some age."""
    parser.add_argument(
        "--max-age",
        type=seconds,
        metavar="SECONDS",
        help="read the node's own copy if it lacks nothing that is older, like 5 or 300ms",
    )


def find(options: argparse.Namespace) -> Target:
    """Return the node by flags, variables, context and defaults, in this order of precedence.

    Raises StartError for values that are wrong or don't fit together.
    """
    given, variables = given_in(options), from_environment()
    if options.context:  # a flag, so that it precedes the variables
        return target_of(merge(given, context_file.read().find(options.context), variables))
    saved = context_file.read().find(os.environ.get("REGATTA_CLIENT_CONTEXT", ""))
    address = (variables | given).get("address")
    if address and not set(urls_in(address)) <= set(urls_in(saved.get("address", ""))):
        saved = {}  # its token must not be sent to another node
    return target_of(merge(given, variables, saved))


def given_in(options: argparse.Namespace) -> Context:
    """Return the flags of the command line. A token is hidden from the list of processes."""
    if options.token:
        from regatta.server.node.secret_arguments import hide

        hide([options.token])
    values = {name: getattr(options, name, None) for name in NAMES}
    return {name: value for name, value in values.items() if value is not None}


def from_environment() -> Context:
    """Return the values of the variables. Raises StartError for a wrong timeout."""
    found: Context = {}
    for name in NAMES:
        variable = f"REGATTA_CLIENT_{name.upper()}"
        if text := os.environ.get(variable):
            found[name] = text
    for name in {"insecure", "serializable"} & found.keys():
        found[name] = found[name].lower() in TRUE
    if "timeout" in found:
        try:
            found["timeout"] = seconds(found["timeout"])
        except ValueError:
            remedy = "Write it like 5 or 300ms."
            raise StartError("REGATTA_CLIENT_TIMEOUT is no time", remedy, usage=True) from None
    return found


def merge(*sources: Mapping[str, Any]) -> Context:
    """Return each group of settings from the first source that has a part of it."""
    found: Context = {}
    for group in GROUPS:
        for source in sources:
            if part := {name: source[name] for name in group if name in source}:
                found |= part
                break
    return found


def target_of(settings: Context) -> Target:
    """Return the nodes that these settings mean. Raises StartError."""
    urls = urls_in(settings.get("address", default_address))
    try:
        for url in urls:
            parse_address(url)
    except ValueError as error:
        raise StartError(str(error), usage=True) from None
    token = settings.get("token", "")
    if "token_file" in settings:
        token = content(settings["token_file"]).strip()
    if token and any(url.startswith("http://") for url in urls):
        remedy = "Name an address that begins with https:// or unix://."
        raise StartError("a token is not sent without TLS", remedy, usage=True)
    if ("cert" in settings) != ("key" in settings):
        raise StartError("--cert and --key go together", "Give both, or neither.", usage=True)
    plaintext = [url for url in urls if url.startswith(PLAINTEXT)]
    if plaintext == urls:  # certificates are for other nodes
        settings = {name: settings[name] for name in settings if name not in TLS}
    elif plaintext and (settings.get("ca") or settings.get("cert")):
        # Otherwise the failure of one node would switch off the checks that were asked for.
        problem = f"{plaintext[0]} has no TLS, but --ca or --cert is given for the list"
        raise StartError(problem, "List only https:// and unixs:// addresses.", usage=True)
    insecure = settings.get("insecure", False)
    return Target(
        address=urls[0],
        others=tuple(urls[1:]),
        ca=settings.get("ca") or (None if insecure else development_ca(urls)),
        insecure=insecure,
        cert=settings.get("cert"),
        key=settings.get("key"),
        token=token,
        timeout_s=settings.get("timeout", default_timeout_s),
        serializable=settings.get("serializable", False),
    )


def content(path: str) -> str:
    """Return the text of a file that a flag names. Raises StartError."""
    from regatta.base.saved_text import decode  # few commands need it

    try:
        return decode(Path(path).read_bytes())
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise StartError(f"can't read {path}: {reason}", usage=True) from None


def is_local_tls(url: str) -> bool:
    """Return whether *url* is an address with TLS on this machine."""
    scheme, _, place = url.partition("://")
    return scheme == "unixs" or (scheme == "https" and place.rpartition(":")[0] in loopback)


def development_ca(urls: list[str]) -> str | None:
    """Return the certificate that `make run` makes, if it is here and so are all nodes."""
    if not all(map(is_local_tls, urls)) or not development_certificate.exists():
        return None
    path = str(development_certificate.absolute())
    print_notice_once(f"trusting the development certificate {path}")
    return path


def print_notice_once(text: str) -> None:
    """Print *text* on standard error, unless it is the last notice that was printed."""
    last_notice = context_file.own_directory("XDG_STATE_HOME", "~/.local/state") / "told"
    try:
        if last_notice.exists() and last_notice.read_text() == text:
            return
        if last_notice.is_absolute():
            last_notice.parent.mkdir(parents=True, exist_ok=True)
            last_notice.write_text(text)
    except OSError:
        pass  # then it is printed again
    print_notice(f"regatta: {text}")
