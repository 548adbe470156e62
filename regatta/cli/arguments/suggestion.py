"""Builds the hint for a command line that has a typo or uses another store's syntax.

A suggested command line does exactly what the user asked for. Otherwise a note may be shown.
"""

from collections.abc import Sequence

from regatta.cli.arguments.advice import COMMAND_NOTES, FLAG_NOTES
from regatta.cli.arguments.correction import command_meant, corrections
from regatta.cli.arguments.flag_names import name_of
from regatta.cli.arguments.hint_line import HintLine
from regatta.cli.arguments.other_stores import CONNECTION, GENERAL, NAMED, TOKEN, UNNAMED, Store
from regatta.cli.arguments.translation import Hint, guessed, is_flag, translated
from regatta.cli.registry import COMMANDS

PLACEHOLDERS = {"TABLE", "KEY", "VALUE", TOKEN}
NO_EQUIVALENT = "Regatta has no known equivalent. `regatta help` lists the commands."
# The flags that may precede the command of another store.
LEADING = {name_of(option) for store in UNNAMED for option in (*store.options, *CONNECTION)}


def suggested(typed: Sequence[str]) -> str:
    """Return the hint for a command line that cannot be parsed; empty if the intent is unclear."""
    if not typed:
        return ""
    if typed[0] == "help" and len(typed) > 1:
        if typed[1] in COMMANDS:
            return ""  # the parser's remedy lists the actions
        return help_for(typed[1])
    for name, stores in NAMED.items():
        if tuple(typed[: len(name)]) == name:
            return for_named(stores, typed[len(name) :])
    return for_unnamed(typed)


def help_for(word: str) -> str:
    """Return the hint for `regatta help WORD`."""
    command = command_meant(word)
    return f"Did you mean `regatta {command} --help`?" if command else note_on(word)


def for_named(stores: Sequence[Store], words: Sequence[str]) -> str:
    """Return the hint for a line that began with the name of its store."""
    hints = translated(stores, words)
    if len(hints) > 1:
        lines = {name: hint.text() for name, hint in hints.items() if isinstance(hint, HintLine)}
        found = " ".join(f"For {name}, write `{line}`." for name, line in lines.items() if line)
    else:
        found = offered(list(hints.values()))
    place = place_of_command(words)
    flags = {name_of(word) for word in words[place:] if is_flag(word)} - LEADING
    flag_note = next((note for name, note in FLAG_NOTES.items() if name in flags), "")
    return found or "".join(map(note_on, words[place : place + 1])) or flag_note or NO_EQUIVALENT


def for_unnamed(typed: Sequence[str]) -> str:
    """Return the hint for a line that may use the syntax of Regatta or of any other store."""
    place = place_of_command(typed)
    word = typed[place] if place < len(typed) else ""
    # SCAN in upper case is the Redis command.
    is_foreign = word not in COMMANDS and word.lower() in COMMANDS and bool(note_on(word))
    lines = [] if is_foreign else corrections(typed[:place], word, typed[place + 1 :])
    corrected = offered(lines)
    if corrected and word in COMMANDS:
        return f"Flags go after the command. {corrected}" if place else corrected
    for stores in (UNNAMED, (GENERAL,)):
        hint = None if is_foreign and GENERAL in stores else guessed(stores, typed)
        if hint and (found := offered([hint])):
            return found
    if corrected or (word in COMMANDS and not place):
        return corrected  # if empty, the parser's remedy is shown
    if place and name_of(typed[0]) not in LEADING:
        return ""  # these are node flags
    if word not in COMMANDS and (note := note_on(word)):
        return note
    command = command_meant(word)
    return f"See `regatta {command} --help`." if command else ""


def place_of_command(words: Sequence[str]) -> int:
    """Return the index of the first word that is neither a flag nor the value of one."""
    for place, word in enumerate(words):
        may_be_value = place and is_flag(words[place - 1]) and "=" not in words[place - 1]
        is_known = word.lower() in COMMANDS or bool(note_on(word))
        if not is_flag(word) and (is_known or not may_be_value):
            return place
    return len(words)


def note_on(command: str) -> str:
    """Return the note on a command of another store; empty if there is none."""
    return COMMAND_NOTES.get(command.lower(), "")


def offered(hints: Sequence[Hint]) -> str:
    """Return a note, or a sentence that suggests command lines; empty if none can be shown."""
    lines = [hint for hint in hints if isinstance(hint, HintLine)]
    if not lines:
        return "".join(hint for hint in hints if isinstance(hint, str))
    texts = [line.text() for line in lines]
    if not all(texts):
        return ""
    shown = " or ".join(f"`{text}`" for text in texts)
    is_complete = all(PLACEHOLDERS.isdisjoint([*line.operands, *line.flags]) for line in lines)
    return f"Did you mean {shown}?" if is_complete else f"Write {shown}."
