"""Detects whether standard input is meant for this command or for an enclosing shell loop."""

import os
import re
import stat
from contextlib import suppress
from pathlib import Path

from regatta.cli.formats.shell_script import Command, commands_of

SHELLS = re.compile(r"(?:a|ba|da|k|mk|rba|ya|z)?sh(?:[-0-9].*)?|busybox|fish")
READ = re.compile(rb"(?<![\w./-])read(?![\w./=-])")  # the shell builtin
LOOP = re.compile(rb"(?:while|until)\s+(?:\w+=\S*\s+)*read\s")
PUT = re.compile(rb"(?<![\w./-])put(?![\w./=-])")
script_bytes_max = 1 << 20
pipe_bytes = 1 << 16


def is_shared() -> bool:
    """Return whether a shell has read from standard input, as in `while read ...; done <file`."""
    found = os.fstat(0)
    if stat.S_ISREG(found.st_mode):
        return os.lseek(0, 0, os.SEEK_CUR) > 0
    # A pipe has no position. In `echo x | regatta ...` no shell has it as its own standard input,
    # but the shell running a loop does, possibly with a wrapper such as `timeout` in between.
    process = Path(f"/proc/{os.getppid()}")
    is_caller = True  # no other shell is between that process and this one
    try:
        while os.path.samestat((process / "fd/0").stat(), found):
            if SHELLS.fullmatch((process / "exe").readlink().name):
                if may_have_read(process, is_caller=is_caller):
                    return True
                is_caller = False
            process = parent_of(process)
    except OSError:
        pass  # there is no such process, or it belongs to another user
    return False


def parent_of(process: Path) -> Path:
    """Return the /proc directory of a process's parent. Raises OSError."""
    parent = (process / "stat").read_bytes().rpartition(b")")[2].split()[1]
    return Path(f"/proc/{int(parent)}")


def may_have_read(shell: Path, *, is_caller: bool) -> bool:
    """Return whether a shell may have read from its standard input."""
    script, commands = script_of(shell), None
    with suppress(ValueError):
        commands = None if script is None else commands_of(script)
    # dash makes the here-document of a command its own standard input while the command runs.
    if commands and (holds_document(commands) or (is_caller and has_only_fed_puts(commands))):
        return False
    with suppress(OSError):  # not all kernels count reads
        if (shell / "cmdline").read_bytes() == (parent_of(shell) / "cmdline").read_bytes():
            # A subshell, such as a part of a pipeline, starts with a count of 0.
            return b"syscr: 0\n" not in (shell / "task" / shell.name / "io").read_bytes()
    if commands is None:
        return script is None or READ.search(script) is not None
    return any(map(reads, commands))


def reads(command: Command) -> bool:
    """Return whether a command may make the shell read its own standard input."""
    if command.name == b"read":
        return not command.is_redirected
    # Quoted text may be executed, too.
    pattern = READ if command.name in (b"eval", b"alias", b"trap", b"function") else LOOP
    return any(map(pattern.search, command.words))


def has_only_fed_puts(commands: list[Command]) -> bool:
    """Return whether a put has a here-document, and no put can inherit the shell's input."""
    puts = [command for command in commands if any(map(PUT.search, command.words))]
    return (
        any(put.document for put in puts)
        and all(put.is_redirected or put.is_piped for put in puts)
        and not any(command.name in (b".", b"source") for command in commands)
    )


def holds_document(commands: list[Command]) -> bool:
    """Return whether standard input holds a complete, unread here-document."""
    documents = [
        command.document
        for command in commands
        # If a document begins with an expansion, missing leading lines cannot be detected.
        if command.document and command.document[0].strip() and command.name != b"done"
    ]
    held = peek() if documents else b""
    return any(is_expansion(held, document) for document in documents)


def is_expansion(text: bytes, parts: list[bytes]) -> bool:
    """Return whether a text consists of *parts*, with anything between them."""
    if len(parts) == 1:
        return text == parts[0]
    at = len(parts[0])
    for part in parts[1:-1]:
        if (at := text.find(part, at)) < 0:
            return False
        at += len(part)
    return text.startswith(parts[0]) and text.endswith(parts[-1], at)


def peek() -> bytes:
    """Return the current contents of the standard input pipe without consuming them."""
    import ctypes  # rarely needed

    tee = getattr(ctypes.CDLL(None), "tee", None)
    if tee is None:
        return b""
    copy, into = os.pipe()
    try:
        size = tee(0, into, ctypes.c_size_t(pipe_bytes), os.SPLICE_F_NONBLOCK)
        return os.read(copy, size) if size > 0 else b""
    finally:
        os.close(copy)
        os.close(into)


def script_of(shell: Path) -> bytes | None:
    """Return the script that a shell is running, or None if it is unknown."""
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
