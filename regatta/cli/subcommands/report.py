"""`regatta report`: collects diagnostics for a bug report in one archive."""

import io
import os
import platform
import tarfile
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.base.files import open_own
from regatta.base.printable import printable
from regatta.cli.arguments.node_settings import gather, raft_settings_of, secrets_in
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.exits import SUCCESS, WRONG_USAGE, CommandError
from regatta.cli.fault_report import machine
from regatta.cli.fault_report.machine import NotAvailable
from regatta.cli.fault_report.node_state import ReportedNode
from regatta.cli.output import results
from regatta.cli.output.text import counted
from regatta.config import FLAGS, Settings
from regatta.config.flags import Source, starred
from regatta.config.sources import find_sources
from regatta.node.secret_arguments import hide

USAGE = "[--save FILE] [--log FILE] [node flags] [flags]"
DESCRIPTION = """\
Collect diagnostics for a bug report in one archive: versions, settings, node and cluster status,
metrics, the log, directory listings and host information. The archive contains no tokens,
passwords, keys or values.

Run the command as the node's user, with the flags that the node is started with. If the node is
down, the archive contains whatever is available without it."""

WRITTEN = """\
{path}: {files}, {size}
Review the archive before sharing it: it contains table names, node names and addresses.
  tar -xzOf {path} | less"""

secret_length_min = 6  # for property values; shorter ones are words such as "true"


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options, others = parser().parse_known_args(arguments)
    given, words = FLAGS.read(others)
    hide(secrets_in(given))
    if words:
        raise StartError(f'unexpected argument: "{words[0].partition("=")[0]}"', usage=True)
    name = f"regatta-report-{platform.node()}-{time.strftime('%Y%m%d-%H%M%S')}"
    path = Path(options.save or f"{name}.tar.gz")
    report = Report(name)
    report.add("versions.txt", machine.versions)
    report.add("machine.txt", machine.machine)
    settings = add_settings(report, given)
    if settings is not None:
        add_responses(report, ReportedNode(settings, options))
    add_files(report, given, options.log)
    data = report.packed()
    write(path, data)
    size = f"{len(data):,} bytes"
    text = WRITTEN.format(path=path, files=counted(report.count, "file"), size=size)
    if report.missing:
        text = "\n".join([text, "Could not collect:", *report.missing])
    fields = {"file": str(path), "file_count": report.count, "bytes": len(data)}
    results.print_result(options, fields | {"missing": list(map(str.strip, report.missing))}, text)
    return SUCCESS


def parser() -> Parser:
    """Build the parser for the flags that are not node flags."""
    found = Parser("regatta report", USAGE, description=DESCRIPTION, others=FLAGS.by_name)
    found.add_argument(
        "--save", metavar="FILE", help="archive to write (default: a timestamped name)"
    )
    found.add_alias("--output", "--save")
    found.add_argument(
        "--log", metavar="FILE", help="the node's log file, if it does not log to the journal"
    )
    results.add_flag(found)
    target.add_flags(found)
    return found


class Report:
    """The files of a report, and a list of the missing ones. Known secrets are redacted."""

    def __init__(self, name: str) -> None:
        """*name* is the top-level directory in the archive."""
        self._name = name
        self._parts: dict[str, str] = {}
        self._secrets: set[str] = set()
        self.missing: list[str] = []

    @property
    def count(self) -> int:
        """The number of files in the report."""
        return len(self._parts)

    def hide(self, secrets: Iterable[str]) -> None:
        """Redact *secrets* from every file."""
        self._secrets.update(filter(None, secrets))

    def add(self, name: str, make: Callable[[], str]) -> None:
        """Add the text that *make* returns as a file, or record why it failed."""
        try:
            self._parts[name] = make()
        except OSError as error:
            place = f"{error.filename}: " if error.filename else ""
            self.add_missing(name, f"{place}{error.strerror or error}")
        except (NotAvailable, StartError, ValueError) as error:
            self.add_missing(name, str(error))

    def add_missing(self, name: str, reason: str) -> None:
        """Record why a file is missing from the report."""
        self.missing.append(f"  {name}: {printable(reason)}")

    def packed(self) -> bytes:
        """Return the archive."""
        if self.missing:
            self._parts["missing.txt"] = "\n".join(self.missing)
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w:gz") as archive:
            for name, text in self._parts.items():
                data = self._without_secrets(text).encode(errors="backslashreplace") + b"\n"
                entry = tarfile.TarInfo(f"{self._name}/{name}")
                entry.size, entry.mtime, entry.mode = len(data), int(clock.unix_time()), 0o600
                archive.addfile(entry, io.BytesIO(data))
        return packed.getvalue()

    def _without_secrets(self, text: str) -> str:
        for secret in sorted(self._secrets, key=len, reverse=True):  # one may contain another
            text = text.replace(secret, starred)
        return text


def add_settings(report: Report, given: Source) -> Settings | None:
    """Add the node's effective settings and return them, or None if they are invalid."""
    try:
        sources, _, _ = find_sources(given, os.environ)
        report.hide(known_secrets(sources))
        settings, path = gather(given, os.environ)
    except StartError as error:
        report.add_missing("settings.txt", str(error))
        return None
    report.hide([settings.tables.token, settings.maintenance.token])
    lines = [
        f"file: {path or 'none'}",
        *(f"warning: {warning}" for warning in settings.warnings),
        "",
    ]
    for name, text in settings.shown.items():
        place = f"   ({settings.given[name]})" if name in settings.given else ""
        lines.append(f"{name}: {text}{place}")
    report.add("settings.txt", lambda: "\n".join(lines))
    return settings


def known_secrets(sources: Iterable[Source]) -> list[str]:
    """Return the secrets in *sources*, plus the value part of each key=value property."""
    texts = [text for source in sources for text in secrets_in(source)]
    values = [text.partition("=")[2].strip() for text in texts]
    return texts + [value for value in values if len(value) >= secret_length_min]


def add_responses(report: Report, node: ReportedNode) -> None:
    """Add the node's responses to health, metrics and status queries."""
    report.add("readyz.txt", lambda: node.admin_get("/readyz"))
    report.add("healthz.txt", lambda: node.admin_get("/healthz"))
    report.add("metrics.txt", lambda: node.admin_get("/metrics"))
    report.add("status.txt", node.status)
    report.add("cluster.txt", node.cluster)
    report.add("members.txt", node.members)


def add_files(report: Report, given: Source, log: str | None) -> None:
    """Add the node's process information, directory listings and log."""
    pid = 0
    try:
        raft = raft_settings_of(given)
    except StartError as error:
        report.add_missing("directories", str(error))
    else:
        pid = machine.process_of(raft.log_dir)
        report.add("process.txt", lambda: machine.process(pid))
        report.add("log-directory.txt", lambda: machine.directory(raft.log_dir))
        report.add("data-directory.txt", lambda: machine.directory(raft.data_dir))
        report.add("crashes.txt", lambda: machine.crashes(raft.data_dir))
    report.add("log.txt", lambda: machine.tail(Path(log)) if log else machine.log_of(pid))


def write(path: Path, data: bytes) -> None:
    """Write a new file that only its owner can read. Raises CommandError."""
    try:
        with open(path, "xb", opener=open_own) as file:
            file.write(data)
    except OSError as error:
        problem = f"cannot write {path}: {error.strerror}"
        remedy = "Choose another file with --save."
        raise CommandError(problem, remedy, exit_code=WRONG_USAGE) from None
