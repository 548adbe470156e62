"""Tells whether standard input was given to this command, or belongs to a loop around it."""

import os
import re
import stat
from contextlib import suppress
from pathlib import Path

SHELLS = re.compile(r"(?:a|ba|da|k|mk|rba|ya|z)?sh(?:[-0-9].*)?|busybox|fish")
READ = re.compile(rb"(?<![\w./-])read(?![\w./=-])")  # the shell's command
script_bytes_max = 1 << 20


def is_shared() -> bool:
    """Return whether a shell has read from standard input, as in `while read ...; done <file`."""
    found = os.fstat(0)
    if stat.S_ISREG(found.st_mode):
        return os.lseek(0, 0, os.SEEK_CUR) > 0
    # A pipe has no position. In `echo x | regatta ...` no shell has it as its own standard input,
    # but the shell of a loop does, perhaps behind a wrapper such as `timeout`.
    process = Path(f"/proc/{os.getppid()}")
    try:
        while os.path.samestat((process / "fd/0").stat(), found):
            if SHELLS.fullmatch((process / "exe").readlink().name) and may_have_read(process):
                return True
            process = parent_of(process)
    except OSError:
        pass  # there is no such process, or it belongs to another user
    return False


def parent_of(process: Path) -> Path:
    """Return the directory of a process's parent in /proc. Raises OSError."""
    parent = (process / "stat").read_bytes().rpartition(b")")[2].split()[1]
    return Path(f"/proc/{int(parent)}")


def may_have_read(shell: Path) -> bool:
    """Return whether a shell may have read from its standard input."""
    with suppress(OSError):  # not all kernels count reads
        if (shell / "cmdline").read_bytes() == (parent_of(shell) / "cmdline").read_bytes():
            # A subshell, such as a part of a pipeline, starts with a count of 0.
            return b"syscr: 0\n" not in (shell / "task" / shell.name / "io").read_bytes()
    script = script_of(shell)
    return script is None or READ.search(script) is not None


def script_of(shell: Path) -> bytes | None:
    """Return the text that a shell runs, or None if that is not known."""
    try:
        words = (shell / "cmdline").read_bytes().split(b"\0")[1:-1]
        if any(re.fullmatch(rb"-[a-z]*c[a-z]*", word) for word in words):
            return b"\n".join(words)
        for word in words:
            path = shell / "cwd" / os.fsdecode(word)
            if path.is_file():
                return path.read_bytes() if path.stat().st_size <= script_bytes_max else None
    except OSError:
        pass
    return None
