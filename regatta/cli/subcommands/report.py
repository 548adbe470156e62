"""`regatta report`: writes one file with what somebody needs to know who looks for a fault."""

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
from regatta.cli.output.text import counted, print_text
from regatta.config import FLAGS, Settings
from regatta.config.flags import Source, starred
from regatta.config.sources import find_sources
from regatta.server.node.secret_arguments import hide

USAGE = "[--output FILE] [--log FILE] [flags of the node] [flags]"
DESCRIPTION = """\
Write one file with what somebody needs to know who looks for a fault: versions, settings, how the
node and its cluster are, metrics, log, directories and the machine. There are no tokens and no
passwords in it, no keys and no values.

Run it as the user that the node has, with the flags that the node is started with. If the node is
down, the file has what can be had then."""

WRITTEN = """\
{path}: {files}, {size}
Look through it before you pass it on: it names tables, nodes and addresses.
  tar -xzOf {path} | less"""

secret_length_min = 6  # of a property's value; shorter ones are words such as true


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options, others = parser().parse_known_args(arguments)
    given, words = FLAGS.read(others)
    hide(secrets_in(given))
    if words:
        raise StartError(f'unexpected argument: "{words[0].partition("=")[0]}"', usage=True)
    name = f"regatta-report-{platform.node()}-{time.strftime('%Y%m%d-%H%M%S')}"
    path = Path(options.output or f"{name}.tar.gz")
    report = Report(name)
    report.add("versions.txt", machine.versions)
    report.add("machine.txt", machine.machine)
    settings = add_settings(report, given)
    if settings is not None:
        add_answers(report, ReportedNode(settings, options))
    add_files(report, given, options.log)
    data = report.packed()
    write(path, data)
    size = f"{len(data):,} bytes"
    print_text(WRITTEN.format(path=path, files=counted(report.count, "file"), size=size))
    if report.missing:
        print_text("\n".join(["What could not be had:", *report.missing]))
    return SUCCESS


def parser() -> Parser:
    """Return what reads the flags that a node doesn't have."""
    found = Parser("regatta report", USAGE, description=DESCRIPTION, others=FLAGS.by_name)
    found.add_argument("--output", metavar="FILE", help="to write, in place of one with the time")
    found.add_argument("--log", metavar="FILE", help="with the node's log, if the journal has none")
    target.add_flags(found)
    return found


class Report:
    """The parts of a report, and what could not be had. No part shows a secret that is known."""

    def __init__(self, name: str) -> None:
        """*name* is that of the directory in which the parts are."""
        self._name = name
        self._parts: dict[str, str] = {}
        self._secrets: set[str] = set()
        self.missing: list[str] = []

    @property
    def count(self) -> int:
        """How many files there are."""
        return len(self._parts)

    def hide(self, secrets: Iterable[str]) -> None:
        """Have no part show any of *secrets*."""
        self._secrets.update(filter(None, secrets))

    def add(self, name: str, make: Callable[[], str]) -> None:
        """Add what *make* returns, or note why there is nothing."""
        try:
            self._parts[name] = make()
        except OSError as error:
            place = f"{error.filename}: " if error.filename else ""
            self.miss(name, f"{place}{error.strerror or error}")
        except (NotAvailable, StartError, ValueError) as error:
            self.miss(name, str(error))

    def miss(self, name: str, reason: str) -> None:
        """Note why there is no part of that name."""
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
        for secret in sorted(self._secrets, key=len, reverse=True):  # one may be a part of another
            text = text.replace(secret, starred)
        return text


def add_settings(report: Report, given: Source) -> Settings | None:
    """Add what the node goes by, and return it; None if that is wrong."""
    try:
        sources, _, _ = find_sources(given, os.environ)
        report.hide(known_secrets(sources))
        settings, path = gather(given, os.environ)
    except StartError as error:
        report.miss("settings.txt", str(error))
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
    """Return the secrets in *sources*, and the values of properties by themselves."""
    texts = [text for source in sources for text in secrets_in(source)]
    values = [text.partition("=")[2].strip() for text in texts]
    return texts + [value for value in values if len(value) >= secret_length_min]


def add_answers(report: Report, node: ReportedNode) -> None:
    """Add the answers of the node."""
    report.add("readyz.txt", lambda: node.operators("/readyz"))
    report.add("healthz.txt", lambda: node.operators("/healthz"))
    report.add("metrics.txt", lambda: node.operators("/metrics"))
    report.add("status.txt", node.status)
    report.add("cluster.txt", node.cluster)
    report.add("members.txt", node.members)


def add_files(report: Report, given: Source, log: str | None) -> None:
    """Add what process, directories and log of the node show."""
    number = 0
    try:
        raft = raft_settings_of(given)
    except StartError as error:
        report.miss("directories", str(error))
    else:
        number = machine.process_of(raft.log_dir)
        report.add("process.txt", lambda: machine.process(number))
        report.add("log-directory.txt", lambda: machine.directory(raft.log_dir))
        report.add("data-directory.txt", lambda: machine.directory(raft.data_dir))
        report.add("crashes.txt", lambda: machine.crashes(raft.data_dir))
    report.add("log.txt", lambda: machine.end_of(Path(log)) if log else machine.log_of(number))


def write(path: Path, data: bytes) -> None:
    """Write a new file that only its owner can read. Raises CommandError."""
    try:
        with open(path, "xb", opener=open_own) as file:
            file.write(data)
    except OSError as error:
        problem = f"can't write {path}: {error.strerror}"
        remedy = "Name another file with --output."
        raise CommandError(problem, remedy, exit_code=WRONG_USAGE) from None
