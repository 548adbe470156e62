"""Finds the command or flag that a typo was meant to be.

Similarity is not enough: `unlock` is close to `lock`, and `-cas` to `--ca`. A correction requires
a single typo, a single candidate, and a typed word that has no meaning of its own.
"""

from collections.abc import Collection

from regatta.base.suggestions import closest
from regatta.cli.arguments.advice import COMMAND_NOTES, FLAG_NOTES, flag_note
from regatta.cli.arguments.flag_names import CommandFlags, name_of

# Words that look like a typo or a prefix of a Regatta name, but mean something else.
OTHER_WORDS = {
    *("backups", "certs", "chat", "checks", "content", "dumps", "exit", "has", "head", "line"),
    *("lad", "local", "locks", "long", "remote", "reports", "resort", "sscan", "stats", "time"),
    *("serial", "value", "watches"),
}
abbreviation_min = 4  # letters
likeness_min = 0.8  # 1 means identical


def word_meant(typed: str, names: Collection[str]) -> str | None:
    """Return the command or action that *typed* is a misspelling of, if that is clear."""
    if typed in names:
        return typed
    return None if typed in COMMAND_NOTES else corrected(typed, names)


def flag_meant(word: str, command: CommandFlags) -> str | None:
    """Return the flag that *word* is a misspelling or an abbreviation of, if that is clear."""
    if flag_note(word, command):
        return None
    typed = plain_name(word)
    known = {name_of(flag): flag for flag in command.names}
    if typed in known:
        return known[typed] if len(typed) > 1 else None  # one letter can stand for anything
    found = corrected(typed, known)
    if found is None and len(typed) >= abbreviation_min and typed not in OTHER_WORDS:
        begun = [name for name in known if name.startswith(typed)]
        if len(begun) == 1 and "-" not in begun[0].removeprefix(typed):  # no word is missing
            found = begun[0]
    return known[found] if found else None


def resembles_flag(word: str, command: CommandFlags) -> bool:
    """Return whether *word* is so close to some flag that it must not be stored as a value."""
    typed, names = plain_name(word), [name_of(flag) for flag in command.names]
    return (
        typed in FLAG_NOTES
        or (len(typed) > 2 and sum(name.startswith(typed) for name in names) == 1)
        or any(sorted(name) == sorted(typed) for name in names)
        or closest(typed, names, likeness_min) is not None
    )


def plain_name(word: str) -> str:
    """Return a flag name in lower case, with hyphens for underscores and no leading dashes."""
    return name_of(word).lower().replace("_", "-")


def corrected(typed: str, names: Collection[str]) -> str | None:
    """Return the name that is one typo away from *typed*, if there is exactly one."""
    found = [name for name in names if is_typo(typed, name)]
    return found[0] if len(found) == 1 and typed not in OTHER_WORDS else None


def is_typo(typed: str, name: str) -> bool:
    """Return whether a single typo turns *name* into *typed*.

    A wrong or an extra letter counts only in long names, and not at the start: otherwise it often
    forms another word, as in `set`, `look` and `hscan`.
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
