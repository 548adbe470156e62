"""`regatta migrate-etcd`: copies a running etcd into a table."""

import argparse
import os
import re
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from typing import TYPE_CHECKING

from regatta.base import clock, limits
from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import EXIT_CODES, connected
from regatta.cli.client.factory import load_messages
from regatta.cli.client.undo_guard import UndoGuard, warn_of_dropped_table
from regatta.cli.exits import FAILED, SUCCESS, WRONG_USAGE, CommandError
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.output import progress_bar, results
from regatta.cli.output.confirmation import add_yes_flag, can_confirm, is_confirmed
from regatta.cli.output.text import counted, print_dry_run_warning, print_notice

if TYPE_CHECKING:  # these load gRPC and the storage engine, which the help does not need
    from regatta.etcd.migration.records import EtcdCopy
    from regatta.etcd.migration.source import EtcdSource
    from regatta_client import Client
    from regatta_client.settings import Settings

PASSWORD_VARIABLE = "ETCDCTL_PASSWORD"
UNCHANGED = "No keys were changed."
USAGE = "ETCD_URL [--table TABLE] [--dry-run] [--allow-writes] [--yes] [flags]"
DESCRIPTION = """\
Copy all keys and leases of a running etcd into a table, as of one revision. Keys keep their
revisions and versions, and each lease starts again with its whole TTL. The copy replaces the table
atomically once it is complete, so a run that fails or is interrupted leaves its keys unchanged.
The table is then read back, and compared with the copy.

Stop etcd's clients first: the command fails if they write during the copy. It asks for confirmation
if the table has keys; without a terminal, it then requires --yes."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    if not options.table:
        raise CommandError("--table: the name is empty", "Name a table.", exit_code=WRONG_USAGE)
    found = target.find(options)
    settings, password = etcd_settings(options, found.timeout_s), read_password(options)
    load_messages()
    os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # gRPC would also print the errors it raises
    from regatta.etcd.migration.errors import MigrationError
    from regatta.etcd.migration.source import EtcdSource, Login

    login = Login(options.etcd_user, password) if options.etcd_user else None
    try:
        with closing(EtcdSource(settings, login)) as source:
            source.log_in()
            if options.dry_run:
                check(source, options, found)
                return SUCCESS
            source.revision()  # report a problem with etcd before asking for confirmation
            with connected(options, found) as client:
                guard = UndoGuard(client.table(options.table.encode()))
                guard.protect(dry_run=True)
                if may_proceed(client, options):
                    guard.protect()
                    migrate(source, client, options)
    except MigrationError as error:
        remedy = error.remedy if options.dry_run else f"{UNCHANGED} {error.remedy}"
        exit_code = EXIT_CODES.get(error.code, FAILED)
        raise CommandError(str(error), remedy.strip(), exit_code=exit_code) from None
    return SUCCESS


def etcd_settings(options: argparse.Namespace, timeout_s: float) -> "Settings":
    """Return the settings for the connection to etcd. Raises CommandError."""
    from regatta_client.address import parse_address
    from regatta_client.credentials import CERTIFICATE, KEY, read
    from regatta_client.settings import Settings

    try:
        address = parse_address(options.etcd_url)
    except ValueError:
        remedy = "Give the client URL of one member, such as http://127.0.0.1:2379."
        raise CommandError("the URL of etcd is invalid", remedy, exit_code=WRONG_USAGE) from None
    try:
        if (options.etcd_cert is None) != (options.etcd_key is None):
            raise ValueError("--etcd-cert and --etcd-key must be used together")
        if (options.etcd_ca or options.etcd_cert) and not address.encrypted:
            raise ValueError(f"{address.url} does not use TLS, but a certificate is given")
        return Settings(
            (address,),
            ca=read(options.etcd_ca, "ca", CERTIFICATE),
            cert=read(options.etcd_cert, "cert", CERTIFICATE),
            key=read(options.etcd_key, "key", KEY),
            timeout_s=timeout_s,
        )
    except OSError as error:
        problem = f"cannot read {error.filename}: {error.strerror}"
    except (ValueError, TypeError) as error:
        problem = re.sub(r"^`(ca|cert|key)`", r"--etcd-\1", str(error))
    raise CommandError(problem, exit_code=WRONG_USAGE)


def read_password(options: argparse.Namespace) -> str:
    """Return the password of --etcd-user, or "" without a user. Raises StartError."""
    remedy = f"Put the password in {PASSWORD_VARIABLE}, or in the file of --etcd-password-file."
    if not options.etcd_user:
        if options.etcd_password_file is not None:
            raise CommandError("--etcd-password-file requires --etcd-user", exit_code=WRONG_USAGE)
        return ""
    if ":" in options.etcd_user:
        raise CommandError("--etcd-user takes only a name", remedy, exit_code=WRONG_USAGE)
    if options.etcd_password_file is not None:
        return target.content(options.etcd_password_file).rstrip("\r\n")
    if PASSWORD_VARIABLE in os.environ:
        password = os.environ[PASSWORD_VARIABLE]
        if password.encode(errors="replace").decode() != password:
            raise CommandError(f"{PASSWORD_VARIABLE} is not valid UTF-8", exit_code=WRONG_USAGE)
        return password
    if sys.stdin.isatty():
        from getpass import getpass

        with suppress(EOFError):
            return getpass(f"Password of {printable(options.etcd_user)} in etcd: ")
    raise CommandError("--etcd-user requires a password", remedy, exit_code=WRONG_USAGE)


def may_proceed(client: "Client", options: argparse.Namespace) -> bool:
    """Ask before keys are lost, unless --yes is given. Return false if the user declines."""
    from regatta_client import RegattaError

    with suppress(RegattaError):  # the migration itself reports the error
        if check_table(client, options.table) and not options.yes and can_confirm():
            return is_confirmed(f"Migrate, and drop the deleted keys of {options.table}?")
    return options.yes or may_replace(client, options.table)


def check_table(client: "Client", table: str) -> bool:
    """Warn and return true if a deleted table would be dropped. Raises the cluster's refusal."""
    from regatta.etcd.migration.upload import check_support
    from regatta_client.blocking.restore import dry_run

    check_support(client._nodes)
    if is_dropped := dry_run(client._nodes, table.encode()).drops_history:
        warn_of_dropped_table(table.encode())
    return is_dropped


def may_replace(client: "Client", table: str) -> bool:
    """Return whether the table is empty, or the user agrees to lose its keys."""
    from regatta_client import NotFound, PermissionDenied

    try:
        if not list(client.table(table.encode()).scan(limit=1, keys_only=True)):
            return True
        print_notice(f"regatta: table {printable(table)} is not empty")
    except NotFound:
        return True
    except PermissionDenied:
        print_notice(f"regatta: no permission to check whether table {printable(table)} is empty")
    return is_confirmed(f"Replace all keys of {table} with those of etcd?")


def check_cluster(options: argparse.Namespace, found: target.Target, copy: "EtcdCopy") -> None:
    """Raise an error if the cluster would reject the table, and warn of its limits.

    It is only a warning if the cluster cannot be asked: a dry run may precede its installation.
    """
    try:
        with connected(options, found) as client:
            check_table(client, options.table)
            warnings = limit_warnings(client, options.table, copy)
    except CommandError as error:
        if error.exit_code == FAILED:
            raise
        print_dry_run_warning(str(error))
        warnings = size_warnings(copy, limits.etcd_request_bytes_default)
    print_warnings(warnings)


def print_warnings(warnings: Sequence[str]) -> None:
    """Print problems that do not prevent the copy."""
    for warning in warnings:
        print_notice(f"regatta: warning: {printable(warning)}")


def limit_warnings(client: "Client", table: str, copy: "EtcdCopy") -> list[str]:
    """Return the limits of the cluster that programs would meet when they write again."""
    from regatta.etcd.migration.upload import write_bytes_max
    from regatta_client import RegattaError

    bytes_max, warnings = limits.etcd_request_bytes_default, []
    with suppress(RegattaError):
        bytes_max = write_bytes_max(client._nodes)
        for quota in client.tables.quotas(table):
            for size, most, unit in (
                (copy.charged_bytes, quota.max_bytes, "byte"),
                (copy.record_count, quota.max_keys, "key"),
            ):
                if most and size > most:
                    warnings.append(
                        f"the copy needs up to {counted(size, unit)}, but the table's quota is "
                        f"{most:,}: raise it with `regatta tables set-quota`"
                    )
    return [*warnings, *size_warnings(copy, bytes_max)]


def size_warnings(copy: "EtcdCopy", bytes_max: int) -> list[str]:
    """Return a line for each key that can be copied, but not written again."""
    from regatta.etcd.migration.errors import about_key

    return [
        about_key(key, f"can only be written again with --etcd.max-request-bytes={size} or more")
        for key, size in copy.large_puts.items()
        if size > bytes_max
    ]


def check(source: "EtcdSource", options: argparse.Namespace, found: target.Target) -> None:
    """Check everything in etcd and the cluster, and print what would be copied."""
    from regatta.etcd.migration.errors import MigrationError
    from regatta.etcd.migration.records import EtcdCopy

    misfits: list[str] = []
    begun_s, copy = clock.monotonic(), EtcdCopy(source, misfits.append)
    with progress_bar.shown("checking", copy.key_count) as progress:
        for _ in copy.blocks(lambda count: progress(count, count)):
            pass
    took_s = clock.monotonic() - begun_s
    if not options.allow_writes and copy.later_revision():
        print_dry_run_warning("etcd is being written to: stop its clients first")
    for problem in misfits:
        print_notice(f"regatta: {printable(problem)}")
    check_cluster(options, found, copy)
    if misfits:
        problem = f"cannot copy etcd: found {counted(len(misfits), 'problem')}"
        raise MigrationError(problem, "Change or delete these keys in etcd.")
    text = f"can copy {summary(copy)}, read in {took_s:.1f} s"
    results.print_result(options, json_fields(copy, 0, took_s), text)


def migrate(source: "EtcdSource", client: "Client", options: argparse.Namespace) -> None:
    """Replace a table with the contents of etcd, and print the result."""
    from regatta.etcd.migration.errors import MigrationError
    from regatta.etcd.migration.records import EtcdCopy
    from regatta.etcd.migration.upload import EtcdUpload
    from regatta_client import DeadlineExceeded, Unavailable

    begun_s, copy = clock.monotonic(), EtcdCopy(source)
    table, warning = options.table, ""

    def blocks() -> Iterator[bytes]:
        nonlocal warning
        yield from copy.blocks(lambda count: progress(count, count))
        if later := copy.later_revision():
            warning = f"etcd was written to during the copy: it is at revision {later}"
            if not options.allow_writes:
                raise MigrationError(
                    f"{warning}, but the copy is of revision {copy.revision}",
                    "Stop etcd's clients and try again, or add --allow-writes.",
                )
        yield copy.final_record()

    upload = EtcdUpload(client, table.encode(), copy, blocks)
    with progress_bar.shown("copying", copy.key_count) as progress:
        try:
            revision = upload.run()
        except (Unavailable, DeadlineExceeded) as error:
            state = "The table may have been replaced." if upload.is_sent else UNCHANGED
            error.remedy = f"{state} {error.remedy or 'Run the command again.'}"
            raise
    verify(client, table, revision, copy)
    took_s = clock.monotonic() - begun_s
    results.print_result(
        options,
        json_fields(copy, revision, took_s),
        f"copied {summary(copy)} in {took_s:.1f} s\n"
        f"table {printable(table)} is now at revision {revision}",
    )
    if copy.omitted_count:
        print_notice(f"regatta: left out {counted(copy.omitted_count, 'key')} of ended leases")
    if warning:
        print_notice(f"regatta: {warning}; the table lacks the changes after {copy.revision}")
    print_warnings(limit_warnings(client, table, copy))


def verify(client: "Client", table: str, revision: int, copy: "EtcdCopy") -> None:
    """Read the table back. Raises CommandError if it differs from the copy."""
    from regatta.etcd.migration.verification import stored_content
    from regatta_client import RegattaError

    try:
        with progress_bar.shown("verifying", copy.content.key_count) as progress:
            stored = stored_content(
                client.table(table.encode()), revision, lambda count: progress(count, count)
            )
    except RegattaError as error:
        print_notice(
            f"regatta: only the number of keys and leases is verified: {printable(error.text)}"
        )
        return
    if not stored.equals(copy.content):
        raise CommandError(
            f"the table differs from etcd: it has {counted(stored.key_count, 'key')} at revision "
            f"{revision}, and {copy.content.key_count:,} were copied",
            "Keep using etcd, and run the command again.",
        )


def summary(copy: "EtcdCopy") -> str:
    """Describe the contents of a copy that has been read."""
    keys = counted(copy.key_count - copy.omitted_count, "key")
    return f"{keys} and {counted(copy.lease_count, 'lease')} of etcd's revision {copy.revision}"


def json_fields(copy: "EtcdCopy", revision: int, took_s: float) -> dict[str, object]:
    """Return the JSON fields of a copy that has been read. *revision* is 0 in a dry run."""
    return {
        "revision": revision,
        "etcd_revision": copy.revision,
        "key_count": copy.key_count - copy.omitted_count,
        "lease_count": copy.lease_count,
        "duration_ms": round(took_s * 1000),
    }


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta migrate-etcd", USAGE, description=DESCRIPTION)
    found.add_argument(
        "etcd_url",
        metavar="ETCD_URL",
        help="client URL of a member of etcd; host:port implies https",
    )
    found.add_argument(
        "--table",
        type=as_utf8,
        default="etcd",
        metavar="TABLE",
        help="table to replace (default etcd)",
    )
    found.add_argument(
        "--dry-run",
        action="store_true",
        help="only read etcd, and list all keys that the table cannot store",
    )
    found.add_argument(
        "--allow-writes",
        action="store_true",
        help="replace the table even if the copy lacks writes that etcd received meanwhile",
    )
    add_yes_flag(found)
    results.add_flag(found)
    group = found.add_argument_group("etcd options")
    group.add_argument("--etcd-ca", metavar="FILE", help="CA certificate used to verify etcd")
    group.add_argument("--etcd-cert", metavar="FILE", help="client certificate, if etcd needs one")
    group.add_argument("--etcd-key", metavar="FILE", help="private key of the client certificate")
    group.add_argument("--etcd-user", type=as_utf8, metavar="NAME", help="log in as this user")
    group.add_argument(
        "--etcd-password-file",
        metavar="FILE",
        help=f"file with the user's password (default: {PASSWORD_VARIABLE}, or a prompt)",
    )
    target.add_flags(found)
    return found
