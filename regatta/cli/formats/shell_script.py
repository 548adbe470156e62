"""Finds the commands in a shell script, as far as is needed to tell which of them read input."""

import re
from dataclasses import dataclass, field

PARENTHESES = rb"\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)"
TOKEN = re.compile(
    rb"(?:[ \t]|\\\n)+|#[^\n]*"
    rb"|(?P<redirection>\d*(?:<<<|<<-?|[<>]&|>[>|]?|<>?))"
    rb"|(?P<operator>\|\||[\n;&|()`])"
    rb"|(?P<word>(?:\\.|'[^']*'|\"(?:\\.|\$%b|[^\"\\])*+\"|\$(?=\(\()%b|\$\{[^}]*\}"
    rb"|[^ \t\n;&|()<>`'\"\\])++)" % (PARENTHESES, PARENTHESES),
    re.DOTALL,
)
# What may come before the name of a command.
PREFIX = re.compile(
    rb"if|then|elif|else|while|until|do|time|command|builtin|[!{]|-.*|\w+=.*", re.DOTALL
)
# In a here-document: what the shell replaces.
EXPANSION = re.compile(rb"\\.|`[^`]*`|\$(?:\w+|\{[^}]*\}|%b|[@*#?$!-])" % PARENTHESES, re.DOTALL)
QUOTES = re.compile(rb"['\"\\]")


@dataclass
class Command:
    """A simple command, or the last word of a compound one, such as `done`."""

    words: list[bytes] = field(default_factory=list)
    is_piped: bool = False
    is_redirected: bool = False  # its standard input, to a file or a here-document
    document: list[bytes] | None = None  # the text of its here-document, around the expansions

    @property
    def name(self) -> bytes:
        """The word that names what is run."""
        return next(
            (QUOTES.sub(b"", word) for word in self.words if not PREFIX.fullmatch(word)), b""
        )


def commands_of(script: bytes) -> list[Command]:
    """Return the commands of a script. Raises ValueError if a quote or a document doesn't end."""
    commands = [Command()]
    awaited: list[tuple[Command, bytes, bytes]] = []  # here-documents that begin in the next line
    redirection, at = b"", 0
    while at < len(script):
        token = TOKEN.match(script, at)
        if token is None:
            raise ValueError("a quote doesn't end")
        command, at = commands[-1], token.end()
        if token["redirection"]:
            redirection = token["redirection"].removeprefix(b"0")
        elif (word := token["word"]) and redirection:
            if redirection.endswith((b"<<", b"<<-")) and not redirection.endswith(b"<<<"):
                awaited.append((command, redirection, word))
            if redirection in (b"<", b"<<", b"<<-", b"<<<"):
                command.is_redirected = not re.search(rb"/dev/stdin|/fd/0", word)
            redirection = b""
        elif word:
            command.words.append(word)
        elif operator := token["operator"]:
            commands.append(Command(is_piped=operator == b"|"))
            redirection = b""
            while operator == b"\n" and awaited:
                at = take_document(script, at, *awaited.pop(0))
    return commands


def take_document(script: bytes, at: int, command: Command, redirection: bytes, word: bytes) -> int:
    """Give a command the here-document that begins *at* a position, and return where it ends."""
    tabs = rb"^\t*" if redirection.endswith(b"-") else rb"^"
    delimiter = QUOTES.sub(b"", word)
    end = re.compile(tabs + re.escape(delimiter) + rb"$", re.MULTILINE).search(script, at)
    if end is None:
        raise ValueError("a here-document doesn't end")
    text = re.sub(tabs, b"", script[at : end.start()], flags=re.MULTILINE)
    if redirection.startswith(b"<"):  # and not another descriptor than 0
        command.document = EXPANSION.split(text) if delimiter == word else [text]
    return end.end() + 1
