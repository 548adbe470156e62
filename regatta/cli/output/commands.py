"""Builds every command line that is suggested to the user, so that it can be pasted into a shell.

command_line() builds one from its parts. with_connection() completes those that a message has in
backticks, and main applies it to every error. Both add the flags that reach the cluster of the
running command, which `regatta.cli.client.target` records here.
"""

import os
import re
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from typing import NamedTuple

from regatta.base.printable import UNSAFE
from regatta.cli.formats.encoding import escape, readable
from regatta.cli.registry import COMMANDS, OFFLINE_COMMANDS

WORD = r"""(?:[^\s`'"\\]|'[^']*'|"(?:[^"\\]|\\.)*")+"""  # with its quotes
IN_MESSAGE = rf"`(?P<pipe>[^`|]*\| )?regatta(?P<words>(?: {WORD})+)`(?P<elsewhere> (?:at|there)\b)?"
# Commands that a message suggests without naming the table that it is about, and the flags that
# they need in addition.
NEED_TABLE = {
    "history": (),
    "rollback": (),
    "tables create": (),
    "tables undelete": (),
    "tables set-quota": ("--max-bytes=SIZE", "--max-keys=N"),
    "tables set-retention": ("--retention=DURATION",),
}


class Invocation(NamedTuple):
    """What a suggested command takes over from the running one."""

    connection_flags: Sequence[str] = ()
    table: str = ""  # empty unless there is exactly one


running: ContextVar[Invocation] = ContextVar("running")


def note_table(name: str) -> None:
    """Record which of its tables the running command is working on."""
    running.set(running.get(Invocation())._replace(table=name))


def command_line(
    command: str,
    *operands: str,
    flags: Sequence[str] = (),
    key: bytes | None = None,
    prefix: bytes | None = None,
) -> str:
    """Return the shell command line for *command*, such as "tables undelete", at this cluster.

    Each of *flags* has the form --name or --name=value. *key* is the last operand, and *prefix* the
    value of --prefix; they may contain any bytes.
    """
    from unicodedata import category  # most commands suggest nothing

    is_text = all(readable(operand).encode() == operand for operand in (key, prefix) if operand)
    text_of: Callable[[bytes], str] = readable if is_text else escape
    all_flags = [
        *(() if is_text else ["--in=escaped"]),
        *([f"--prefix={text_of(prefix)}"] if prefix else ()),
        *flags,
        *running.get(Invocation()).connection_flags,
    ]
    operands += (text_of(key),) if key else ()
    # The parser also takes typographic dashes for the start of a flag.
    if any(operand and category(operand[0]) in ("Pd", "Sm") for operand in operands):
        return shell_line([*command.split(), *all_flags, "--", *operands])
    return shell_line([*command.split(), *operands, *all_flags])


def with_connection(message: str, table: str = "") -> str:
    """Return a message, also that of a node, whose commands in backticks reach this cluster.

    A command that is followed by "at" or "there" is meant for another cluster, and gets a
    placeholder for its address. *table* is what the message is about, if not the running command's.
    """
    if "`" not in message:
        return message
    return re.sub(IN_MESSAGE, lambda match: completed(match, table), message)


def completed(match: re.Match[str], table: str) -> str:
    """Return the replacement for a command in a message."""
    words: list[str] = re.findall(WORD, match["words"])
    invocation = running.get(Invocation())
    flags, table = invocation.connection_flags, table or invocation.table
    if words[0] not in COMMANDS or words[0] in OFFLINE_COMMANDS or "--help" in words:
        return match[0]
    given = [word for word in words if re.fullmatch(r"--to=\d+", word)]
    command = " ".join(word for word in words if word not in given)
    if match["elsewhere"]:
        flags = ["--address=URL"]
    elif command in NEED_TABLE:
        return f"`{command_line(command, table or 'TABLE', flags=[*given, *NEED_TABLE[command]])}`"
    end = words.index("--") if "--" in words else len(words)
    words[end:end] = map(quoted, missing_in([word.lstrip("'") for word in words[:end]], flags))
    return f"`{match['pipe'] or ''}regatta {' '.join(words)}`{match['elsewhere'] or ''}"


def arguments_in(message: str) -> list[str]:
    """Return the arguments of the first command in a message."""
    import shlex

    match = re.search(IN_MESSAGE, message)
    return shlex.split(match["words"]) if match else []


def missing_in(given: Sequence[str], flags: Sequence[str]) -> list[str]:
    """Return those *flags* that are not *given* with any value."""
    names = {word.partition("=")[0] for word in given}
    return [flag for flag in flags if flag.partition("=")[0] not in names]


def shell_line(arguments: Sequence[str]) -> str:
    """Return the command line that runs this program with exactly these arguments."""
    return " ".join(["regatta", *map(quoted, arguments)])


def quoted(word: str) -> str:
    """Return a word quoted for a POSIX shell, in characters that are safe on a terminal."""
    import shlex  # most commands suggest nothing

    if UNSAFE.search(word):
        octal = re.sub(rb"[^\w./=]", lambda byte: b"\\%03o" % byte[0][0], os.fsencode(word))
        return f"\"$(printf '{octal.decode()}')\""
    found = shlex.quote(word)
    return f"'{word}'" if found.startswith("=") else found  # zsh expands a leading equals sign
