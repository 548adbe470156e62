"""Finds the command or flag behind a typing error.

Similarity is not enough: `unlock` is close to `lock`, and `-cas` to `--ca`. A correction needs a
single slip of the fingers, one candidate, and a typed word that has no meaning of its own.
"""

import difflib
from collections.abc import Collection

from regatta.cli.arguments.advice import COMMAND_NOTES, FLAG_NOTES, flag_note
from regatta.cli.arguments.parser import Parser, name_of

# Words that are one slip away from a name of ours, or begin one, and mean something else.
OTHER_WORDS = {
    *("backups", "certs", "chat", "checks", "content", "dumps", "exit", "has", "head", "line"),
    *("lad", "local", "locks", "long", "remote", "reports", "resort", "sscan", "stats", "time"),
    *("serial", "value", "watches"),
}
abbreviation_min = 4  # letters
likeness_min = 0.8  # 1 being equal


def word_meant(typed: str, names: Collection[str]) -> str | None:
    """Return the command or action that *typed* is a misspelling of, if that is clear."""
    if typed in names:
        return typed
    return None if typed in COMMAND_NOTES else corrected(typed, names)


def flag_meant(word: str, parser: Parser) -> str | None:
    """Return the flag that *word* is a misspelling or an abbreviation of, if that is clear."""
    if flag_note(word, parser):
        return None
    typed = plain_name(word)
    known = {name_of(flag): flag for flag in parser.names}
    if typed in known:
        return known[typed] if len(typed) > 1 else None  # one letter can stand for anything
    found = corrected(typed, known)
    if found is None and len(typed) >= abbreviation_min and typed not in OTHER_WORDS:
        begun = [name for name in known if name.startswith(typed)]
        if len(begun) == 1 and "-" not in begun[0].removeprefix(typed):  # no word is missing
            found = begun[0]
    return known[found] if found else None


def resembles_flag(word: str, parser: Parser) -> bool:
    """Return whether *word* is so close to some flag that it must not be stored as a value."""
    typed, names = plain_name(word), [name_of(flag) for flag in parser.names]
    return (
        typed in FLAG_NOTES
        or (len(typed) > 2 and sum(name.startswith(typed) for name in names) == 1)
        or any(sorted(name) == sorted(typed) for name in names)
        or bool(difflib.get_close_matches(typed, names, 1, likeness_min))
    )


def plain_name(word: str) -> str:
    """Return the name of a flag in the way that ours are written, without dashes in front."""
    return name_of(word).lower().replace("_", "-")


def corrected(typed: str, names: Collection[str]) -> str | None:
    """Return the only one of *names* from which *typed* is one slip away."""
    found = [name for name in names if is_slip(typed, name)]
    return found[0] if len(found) == 1 and typed not in OTHER_WORDS else None


def is_slip(typed: str, name: str) -> bool:
    """Return whether one slip turns *name* into *typed*.

    A wrong or an extra letter counts only in long names, and not at the start: otherwise it often
    makes another word, as in `set`, `look` and `hscan`.
    """
    if min(len(typed), len(name)) < 3 or not typed.replace("-", "").isalpha():
        return False
    same = next((at for at in range(len(name)) if typed[at : at + 1] != name[at]), len(name))
    rest, wanted = typed[same:], name[same:]
    is_swapped = len(wanted) > 1 and rest == wanted[1] + wanted[0] + wanted[2:]
    if is_swapped or not same:
        return is_swapped
    is_dropped = bool(wanted) and rest == wanted[1:]
    is_doubled = rest == name[same - 1] + wanted
    is_wrong = len(name) > 4 and bool(rest) and rest[1:] in (wanted, wanted[1:])
    return is_dropped or is_doubled or is_wrong
