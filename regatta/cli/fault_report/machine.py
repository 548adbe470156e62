"""Diagnostics that need no connection to the node: its process, directories and host."""

import glob
import os
import platform
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from importlib import metadata
from pathlib import Path

from regatta.cli.installation import version
from regatta.cli.output.columns import aligned
from regatta.cli.output.text import time_text
from regatta.storage.crash import previous_name, report_name

PROC = Path("/proc")
# Files to collect for the host and the node's process; some kernels lack some of them.
MACHINE = ("meminfo", "loadavg", "uptime", "pressure/cpu", "pressure/io", "pressure/memory")
PROCESS = ("limits", "status", "cgroup", "oom_score_adj", "io")
CGROUP = ("memory.max", "memory.current", "memory.events", "cpu.max", "cpu.stat")
log_bytes_max = 8 << 20
journal_lines_max = 20_000
journal_s_max = 20.0
unit = "regatta.service"


class NotAvailable(Exception):
    """A part of the report is unavailable; str() is the reason."""


def versions() -> str:
    """Return the versions of Regatta, the other installed packages and the operating system."""
    lines = [version(), f"Kernel: {platform.release()} ({platform.version()})"]
    lines.append(f"C library: {' '.join(platform.libc_ver())}")
    try:
        lines.append(f"System: {platform.freedesktop_os_release()['PRETTY_NAME']}")
    except (OSError, KeyError):
        lines.append("System: unknown")
    packages = {
        (distribution.name or "?", distribution.version)
        for distribution in metadata.distributions()
    }
    return "\n".join([*lines, "", *(" ".join(package) for package in sorted(packages))])


def machine() -> str:
    """Return the host's CPU count, memory and load."""
    named = [(f"/proc/{name}", PROC / name) for name in MACHINE]
    own = Path("/sys/fs/cgroup")
    named += [(f"/sys/fs/cgroup/{name}", own / name) for name in CGROUP]
    return f"processors: {os.cpu_count()}\n\n{contents(named)}"


def contents(named: list[tuple[str, Path]]) -> str:
    """Return the contents of the readable files, each under its name."""
    parts = []
    for name, path in named:
        with suppress(OSError):
            if text := path.read_text(errors="replace").rstrip():
                parts.append(f"== {name}\n{text}\n")
    return "\n".join(parts)


def process_of(directory: Path) -> int:
    """Return the PID of the process that has the node's Raft log open, or 0 if none is found."""
    wanted = str((directory / "data.mdb").resolve())
    # Unlike Path.glob, this ignores processes that exit during the scan.
    for link in glob.iglob(f"{PROC}/[0-9]*/fd/*"):
        try:
            if os.readlink(link) == wanted:
                return int(Path(link).parts[2])
        except OSError:  # the process has exited, or belongs to another user
            continue
    return 0


def process(pid: int) -> str:
    """Return the limits, resource usage and thread states of a process.

    Raises NotAvailable if the PID is 0.
    """
    if not pid:
        raise NotAvailable("no node of this user is running on these directories")
    proc_dir = PROC / str(pid)
    known = contents([(name, proc_dir / name) for name in PROCESS])
    opened = len(list((proc_dir / "fd").iterdir()))
    head = f"process {pid}, open files: {opened}\n"
    return "\n".join([head, known, "== threads", *threads(proc_dir)])


def threads(proc_dir: Path) -> list[str]:
    """Return a row for each thread of a process."""
    rows = [("THREAD", "NAME", "STATE", "CPU TIME", "WAITS IN")]
    second = os.sysconf("SC_CLK_TCK")
    for task in sorted((proc_dir / "task").iterdir(), key=lambda task: int(task.name)):
        try:
            name, _, rest = (task / "stat").read_text().partition("(")[2].rpartition(")")
            fields = rest.split()
            waits = (task / "wchan").read_text()
        except OSError:  # the thread has just exited
            continue
        spent_s = (int(fields[11]) + int(fields[12])) / second
        rows.append((task.name, name, fields[0], f"{spent_s:.2f} s", waits))
    return list(aligned(rows))


def directory(path: Path) -> str:
    """Return the file sizes in a directory, and the state of its file system."""
    disk = os.statvfs(path)
    free, total = disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize
    lines = [f"{path}: {free:,} of {total:,} bytes and {disk.f_favail:,} inodes are free"]
    lines += [f"mounted: {mount}" for mount in [mount_of(path)] if mount]
    rows = [("BYTES", "ON DISK", "CHANGED", "NAME"), *files_in(path)]
    return "\n".join([*lines, "", *aligned(rows)])


def files_in(path: Path) -> Iterator[tuple[str, str, str, str]]:
    """Yield a row for each file, recursively."""
    for entry in sorted(path.rglob("*")):
        found = entry.lstat()
        changed = time_text(found.st_mtime_ns // 1_000_000)
        size, used = f"{found.st_size:,}", f"{512 * found.st_blocks:,}"
        yield size, used, changed, str(entry.relative_to(path))


def mount_of(path: Path) -> str:
    """Return the mountinfo line of the file system that contains *path*."""
    device = path.stat().st_dev
    wanted = f"{os.major(device)}:{os.minor(device)}"
    lines = (PROC / "self/mountinfo").read_text(errors="replace").splitlines()
    return next((line for line in lines if line.split()[2:3] == [wanted]), "")


def crashes(path: Path) -> str:
    """Return the crash reports in a node's directory."""
    found = contents([(name, path / name) for name in (report_name, previous_name)])
    return found or "none"


def tail(path: Path) -> str:
    """Return the tail of a file."""
    with path.open("rb") as file:
        size = file.seek(0, os.SEEK_END)
        file.seek(max(size - log_bytes_max, 0))
        return file.read(log_bytes_max).decode(errors="replace")


def log_of(pid: int) -> str:
    """Return the latest log lines of a process, or of the systemd service if the PID is 0.

    Raises NotAvailable if no log is found, or OSError.
    """
    errors = PROC / str(pid) / "fd/2"
    if pid and errors.is_file():
        return tail(errors)
    chosen = f"_PID={pid}" if pid else f"--unit={unit}"
    command = ["journalctl", chosen, f"--lines={journal_lines_max}", "--no-pager", "--output=cat"]
    try:
        done = subprocess.run(command, capture_output=True, timeout=journal_s_max, check=True)
    except (OSError, subprocess.SubprocessError):
        done = None
    if done is None or not done.stdout.strip():
        raise NotAvailable("no log lines in the systemd journal: specify the log file with --log")
    return done.stdout[-log_bytes_max:].decode(errors="replace")
