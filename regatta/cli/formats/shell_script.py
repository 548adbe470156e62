"""Parses a shell script just enough to find the commands that read standard input."""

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
# Words that may precede a command name.
PREFIX = re.compile(
    rb"if|then|elif|else|while|until|do|time|command|builtin|[!{]|-.*|\w+=.*", re.DOTALL
)
# The expansions that the shell performs in a here-document.
EXPANSION = re.compile(rb"\\.|`[^`]*`|\$(?:\w+|\{[^}]*\}|%b|[@*#?$!-])" % PARENTHESES, re.DOTALL)
QUOTES = re.compile(rb"['\"\\]")


@dataclass
class Command:
    """A simple command, or the last word of a compound one, such as `done`."""

    words: list[bytes] = field(default_factory=list)
    is_piped: bool = False
    is_redirected: bool = False  # standard input comes from a file or a here-document
    document: list[bytes] | None = None  # its here-document, split at the expansions

    @property
    def name(self) -> bytes:
        """The command name, without quotes."""
        return next(
            (QUOTES.sub(b"", word) for word in self.words if not PREFIX.fullmatch(word)), b""
        )


def commands_of(script: bytes) -> list[Command]:
    """Parse a script. Raises ValueError for an unterminated quote or here-document."""
    commands = [Command()]
    awaited: list[tuple[Command, bytes, bytes]] = []  # here-documents that start on the next line
    redirection, at = b"", 0
    while at < len(script):
        token = TOKEN.match(script, at)
        if token is None:
            raise ValueError("unterminated quote")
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
    """Attach the here-document at offset *at* to a command, and return its end offset."""
    tabs = rb"^\t*" if redirection.endswith(b"-") else rb"^"
    delimiter = QUOTES.sub(b"", word)
    end = re.compile(tabs + re.escape(delimiter) + rb"$", re.MULTILINE).search(script, at)
    if end is None:
        raise ValueError("unterminated here-document")
    text = re.sub(tabs, b"", script[at : end.start()], flags=re.MULTILINE)
    if redirection.startswith(b"<"):  # only descriptor 0
        command.document = EXPANSION.split(text) if delimiter == word else [text]
    return end.end() + 1
