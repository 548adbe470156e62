"""The connection flags shared by all commands, and the target nodes that they resolve to."""

import argparse
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import pairwise, takewhile
from pathlib import Path
from typing import Any, NamedTuple

from regatta.base.errors import StartError
from regatta.cli.arguments.times import seconds
from regatta.cli.client import context_file
from regatta.cli.client.addresses import PLAINTEXT, urls_in
from regatta.cli.client.connection_flags import flags_for
from regatta.cli.client.context_file import Context
from regatta.cli.output import commands
from regatta.cli.output.text import print_notice
from regatta_client.address import parse_address

default_address = "https://localhost:8443"
default_timeout_s = 30.0
development_certificate = Path("hack/server.crt")
loopback = ("localhost", "127.0.0.1", "[::1]")
TRUE = ("1", "t", "true", "yes")

# Related flags: a whole group is taken from the first source that sets any flag in it.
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
    """One or more nodes of a cluster, with their connection settings."""

    address: str  # the first node
    ca: str | None
    insecure: bool  # accept any server certificate
    cert: str | None
    key: str | None
    token: str
    timeout_s: float  # per request
    serializable: bool  # allow reads from the local replica, which may be milliseconds stale
    others: tuple[str, ...] = ()  # the addresses of the other nodes

    @property
    def addresses(self) -> tuple[str, ...]:
        """The addresses of all nodes."""
        return self.address, *self.others

    def at(self, address: str, *others: str) -> "Target":
        """Return the same settings for other addresses."""
        return self._replace(address=address, others=others)


def add_flags(parser: argparse.ArgumentParser, *, reads: bool = False) -> None:
    """Add the connection flags and --context. Defaults are applied later, by find()."""
    group = add_connection_flags(parser, reads=reads)
    group.add_argument("--context", metavar="NAME", help="context to use; see `regatta context`")


def add_connection_flags(
    parser: argparse.ArgumentParser, *, reads: bool
) -> "argparse._ArgumentGroup":
    """Add the flags that a context can store."""
    group = parser.add_argument_group(
        "connection options",
        "These flags can also be set in a context, or in variables such as REGATTA_CLIENT_ADDRESS.",
    )
    group.add_argument(
        "--address",
        metavar="URL",
        help="node URL (https://…, http://…, unix://… or unixs://…), or a comma-separated list; "
        f"host:port implies https (default {default_address})",
    )
    group.add_argument("--ca", metavar="FILE", help="CA certificate used to verify the server")
    group.add_argument(
        "--insecure", action="store_true", default=None, help="accept any server certificate"
    )
    group.add_argument("--cert", metavar="FILE", help="client certificate, if the node needs one")
    group.add_argument("--key", metavar="FILE", help="private key of the client certificate")
    group.add_argument("--token", metavar="TOKEN", help="authentication token")
    group.add_argument("--token-file", metavar="FILE", help="read the token from this file")
    group.add_argument(
        "--timeout",
        type=seconds,
        metavar="DURATION",
        help=f"timeout for each request, such as 5s or 300ms (default {default_timeout_s:.0f}s)",
    )
    if reads:
        group.add_argument(
            "--serializable",
            action="store_true",
            default=None,
            help="read from the node's local replica: faster, but may be slightly stale",
        )
    return group


def add_max_age(parser: argparse.ArgumentParser) -> None:
    """Add --max-age and --end-to-end, for commands that can tolerate bounded staleness."""
    parser.add_argument(
        "--max-age",
        type=seconds,
        metavar="DURATION",
        help="read from the node's local replica if it is at most this stale, such as 5s",
    )
    parser.add_argument(
        "--end-to-end",
        action="store_true",
        help="at a follower cluster, count --max-age from the leader cluster",
    )


def max_age_of(options: argparse.Namespace) -> dict[str, Any]:
    """Return the arguments of a read for --max-age and --end-to-end. Raises StartError."""
    if options.end_to_end and options.max_age is None:
        remedy = "For example: --max-age=5s --end-to-end"
        raise StartError("--end-to-end needs --max-age", remedy, usage=True)
    return {"max_age_s": options.max_age, "end_to_end": options.end_to_end}


def find(options: argparse.Namespace) -> Target:
    """Resolve the target from flags, variables, context and defaults, in order of precedence.

    Raises StartError for invalid or conflicting values.
    """
    return target_of(choose(options))


def choose(options: argparse.Namespace) -> Context:
    """Return the unvalidated settings, and make suggested commands use them. Raises StartError."""
    settings, flags = resolve(options)
    table = getattr(options, "table", "")
    commands.running.set(commands.Invocation(flags, table if isinstance(table, str) else ""))
    return settings


def choose_for_hint(typed: Sequence[str], hint: str) -> None:
    """Call choose() for a command line that cannot be parsed, and that *hint* may correct."""
    given: dict[str, Any] = {"context": None}
    for words in typed, commands.arguments_in(hint):
        for word, following in pairwise([*takewhile("--".__ne__, words), ""]):
            flag, equals, value = word.partition("=")
            name = flag.removeprefix("--").replace("-", "_")
            if flag == "--insecure":
                given[name] = not equals or value.lower() in TRUE
            elif flag.startswith("--") and name in (*NAMES, "context"):
                given[name] = value if equals else following
    given["token"] = "" if "token" in given else None  # it overrides a token file
    with suppress(StartError):  # the corrected command reports it
        choose(argparse.Namespace(**given))


def resolve(options: argparse.Namespace) -> tuple[Context, list[str]]:
    """Return the settings, and the flags that select them in a later command. Raises StartError.

    The flags also stand for variables and for the current context, which may differ by then.
    """
    given, variables, contexts = given_in(options), from_environment(), context_file.read()
    name = options.context or os.environ.get("REGATTA_CLIENT_CONTEXT") or contexts.used
    saved = contexts.find(name)
    if options.context:  # given as a flag, so it takes precedence over the variables
        settings = merge(given, saved, variables)
    else:
        address = (variables | given).get("address")
        if address and not set(urls_in(address)) <= set(urls_in(saved.get("address", ""))):
            name, saved = "", {}  # its token must not be sent to another node
        settings = merge(given, variables, saved)
        if "token" in variables and saved.keys() & {"token", "token_file"}:
            name, saved = "", {}  # --context would override the variable
    repeated = {
        key: settings[key]
        for group in GROUPS
        if any(settings.get(name) != saved.get(name) for name in group)
        for key in settings.keys() & group
    }
    return settings, flags_for(repeated, name)


def has_default_address() -> bool:
    """Return whether a variable or the current context names a cluster. Raises StartError."""
    saved = context_file.read().find(os.environ.get("REGATTA_CLIENT_CONTEXT", ""))
    return "address" in from_environment() or "address" in saved


def given_in(options: argparse.Namespace) -> Context:
    """Return the connection flags on the command line, and hide any token from `ps`."""
    if options.token:
        from regatta.node.secret_arguments import hide

        hide([options.token])
    values = {name: getattr(options, name, None) for name in NAMES}
    return {name: value for name, value in values.items() if value is not None}


def from_environment() -> Context:
    """Return the settings from environment variables. Raises StartError for an invalid timeout."""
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
            remedy = "Use a value such as 5 or 300ms."
            raise StartError(
                "REGATTA_CLIENT_TIMEOUT is not a duration above 0 and up to 11d", remedy, usage=True
            ) from None
    return found


def merge(*sources: Mapping[str, Any]) -> Context:
    """Take each group of settings from the first source that sets any part of it."""
    found: Context = {}
    for group in GROUPS:
        for source in sources:
            if part := {name: source[name] for name in group if name in source}:
                found |= part
                break
    return found


def target_of(settings: Context) -> Target:
    """Validate the settings and build a Target from them. Raises StartError."""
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
        remedy = "Use an https:// or unix:// address."
        raise StartError("cannot send a token without TLS", remedy, usage=True)
    if ("cert" in settings) != ("key" in settings):
        raise StartError(
            "--cert and --key must be used together", "Give both or neither.", usage=True
        )
    plaintext = [url for url in urls if url.startswith(PLAINTEXT)]
    if plaintext == urls:  # any TLS settings are meant for other nodes
        settings = {name: settings[name] for name in settings if name not in TLS}
    elif plaintext and (settings.get("ca") or settings.get("cert")):
        # Otherwise a failover would silently bypass the requested certificate checks.
        problem = f"{plaintext[0]} does not use TLS, but --ca or --cert is given"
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
    """Read a text file named by a flag. Raises StartError."""
    from regatta.base.saved_text import decode  # few commands need it

    try:
        return decode(Path(path).read_bytes())
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise StartError(f"cannot read {path}: {reason}", usage=True) from None


def is_local_tls(url: str) -> bool:
    """Return whether *url* is a TLS address on this machine."""
    scheme, _, place = url.partition("://")
    return scheme == "unixs" or (scheme == "https" and place.rpartition(":")[0] in loopback)


def development_ca(urls: list[str]) -> str | None:
    """Return the certificate created by `make run`, if it exists and all nodes are local."""
    if not all(map(is_local_tls, urls)) or not development_certificate.exists():
        return None
    path = str(development_certificate.absolute())
    print_notice_once(f"trusting the development certificate {path}")
    return path


def print_notice_once(text: str) -> None:
    """Print *text* on standard error, unless it repeats the last notice, even of another run."""
    last_notice = context_file.own_directory("XDG_STATE_HOME", "~/.local/state") / "told"
    try:
        if last_notice.exists() and last_notice.read_text() == text:
            return
        if last_notice.is_absolute():
            last_notice.parent.mkdir(parents=True, exist_ok=True)
            last_notice.write_text(text)
    except OSError:
        pass  # the notice will just be printed again next time
    print_notice(f"regatta: {text}")
