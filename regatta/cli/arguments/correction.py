"""Corrects a Regatta command line that has typos or missing operands."""

import re
from collections import deque
from collections.abc import Sequence

from regatta.cli.arguments.advice import by_word
from regatta.cli.arguments.hint_line import RUN_COMMANDS, HintLine, is_valid, parser_for
from regatta.cli.arguments.other_stores import KEYWORDS, TOKEN
from regatta.cli.arguments.parser import Parser
from regatta.cli.arguments.spelling import flag_meant, word_meant
from regatta.cli.registry import COMMANDS, module_of

SYNONYMS = by_word(
    {
        "set write store": "put",
        "cat read fetch": "get",
        "rm delete remove": "del",
        "increment": "incr",
        "member": "members",
    }
)
ACTION_SYNONYMS = {
    "tables": by_word({"ls": "list", "add new": "create", "rm del remove drop": "delete"}),
    "members": by_word({"ls": "list", "rm del delete": "remove"}),
    "context": by_word({"ls": "list", "rm del delete": "remove", "select switch": "use"}),
}
OPERANDS = {
    "put": ("TABLE", "KEY", "VALUE"),
    "sync": ("TABLE", "DIRECTORY"),
    **dict.fromkeys(("get", "del", "incr", "touch"), ("TABLE", "KEY")),
    **dict.fromkeys(("scan", "watch", "txn", "load", "dump"), ("TABLE",)),
    **dict.fromkeys(("history", "diff", "rollback", "compact"), ("TABLE",)),
}
INSTEAD_OF_KEYS = {"--prefix", "--start", "--end", "--all", "--keys-from"}
GLUED = re.compile(r"([^=0-9]*[a-z]):?([0-9].*)")  # as in --limit5


class UnknownArgument(Exception):
    """An argument is unknown or ambiguous."""


def command_meant(word: str) -> str | None:
    """Return the command that *word* names, allowing for synonyms and typos."""
    return SYNONYMS.get(word.lower()) or word_meant(word.lower(), COMMANDS)


def corrections(before: Sequence[str], typed: str, behind: Sequence[str]) -> list[HintLine]:
    """Return corrected command lines for the command *typed* and the arguments around it.

    There are two results if it is unclear which operands are missing.
    """
    command = command_meant(typed)
    if command is None:
        return []
    end = behind.index("--") if command in RUN_COMMANDS and "--" in behind else len(behind)
    words, run = behind[:end], behind[end:]
    root = module_of(command).parser()
    respelt = with_action(command, root, words)
    parser = parser_for(root, respelt)
    try:
        stray, flags = sorted_out(before, parser)
        operands, later_flags = sorted_out(respelt, parser)
    except UnknownArgument:
        return []
    if stray or (typed.lower() == "set" and any(map(is_special, operands[1:]))):
        return []
    flags += later_flags
    choices = filled(command, operands, flags)
    if choices == [operands] and not before and typed == command and is_valid(root, words):
        return []  # the error has another cause
    return [HintLine(command, choice, flags, run) for choice in choices]


def is_special(word: str) -> bool:
    """Return whether put and Redis's SET interpret a word differently."""
    return word.lower() in KEYWORDS or word == "-" or word.startswith("@")


def with_action(command: str, root: Parser, words: Sequence[str]) -> Sequence[str]:
    """Return *words* with the first one corrected, if the command has actions."""
    if not root.actions or not words:
        return words
    meant = ACTION_SYNONYMS.get(command, {}).get(words[0]) or word_meant(words[0], root.actions)
    return words if meant is None else [meant, *words[1:]]


def sorted_out(typed: Sequence[str], parser: Parser) -> tuple[list[str], list[str]]:
    """Return the operands, and the corrected flags with their values. Raises UnknownArgument."""
    operands: list[str] = []
    flags: list[str] = []
    waiting = deque(typed)
    while waiting:
        word = waiting.popleft()
        if word == "--":
            return [*operands, *waiting], flags
        if parser.is_flag(word):
            flags.append(corrected_flag(word, waiting, parser))
        else:
            operands.append(word)
    return operands, flags


def corrected_flag(word: str, waiting: deque[str], parser: Parser) -> str:
    """Return a flag with its value, which may be the next word. Raises UnknownArgument."""
    if word[:2] in parser.flags and word[2:] in (parser.flags[word[:2]].choices or ()):
        word = f"{word[:2]}={word[2:]}"
    elif glued := GLUED.fullmatch(word):
        word = f"{glued[1]}={glued[2]}"
    typed, equals, value = word.partition("=")
    name = typed if typed in parser.flags else flag_meant(typed, parser)
    if name is None or name not in parser.flags or name in ("-h", "--help"):
        raise UnknownArgument
    if not equals and parser.flags[name].nargs != 0:
        if not waiting or waiting[0] == "--" or parser.is_flag(waiting[0]):
            raise UnknownArgument
        equals, value = "=", waiting.popleft()
    return TOKEN if name == "--token" else f"{parser.aliases.get(name, name)}{equals}{value}"


def filled(command: str, operands: list[str], flags: Sequence[str]) -> list[list[str]]:
    """Add placeholders for missing operands, which are either the last ones or the table."""
    slots = list(OPERANDS.get(command, ()))
    if "KEY" in slots and INSTEAD_OF_KEYS & {flag.partition("=")[0] for flag in flags}:
        del slots[1:]
    if len(operands) >= len(slots):
        return [operands]
    if not operands:
        return [slots]
    return [[*operands, *slots[len(operands) :]], ["TABLE", *operands, *slots[len(operands) + 1 :]]]
