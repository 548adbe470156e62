"""Matches a command line against the rules of other stores."""

import re
from collections import deque
from collections.abc import Iterable, Sequence

from regatta.cli.arguments.flag_names import DASHES, name_of
from regatta.cli.arguments.hint_line import HintLine
from regatta.cli.arguments.other_stores import CONNECTION, FIELDS, KEYWORDS, Equivalent, Store
from regatta.cli.arguments.parser import NUMBER

FIELD = re.compile(r"\{(\w+)\}(\.\.\.)?")
Hint = HintLine | str  # or a note


class Match:
    """The words of a command line, assigned to the parts of one rule."""

    def __init__(self, rule: Equivalent, store: Store, *, table_first: bool) -> None:
        """With *table_first*, a Regatta table name is expected before the other operands."""
        self.rule = rule
        self.used_options: list[str] = []
        parts = rule.pattern.split()
        self._slots = deque(part for part in parts if not part.startswith("-"))
        if table_first:
            self._slots.insert(1, "{table}")
        self._required = [part for part in parts if part.startswith("-")]
        required = dict.fromkeys(self._required, "")
        self._options = {**CONNECTION, **store.options, **rule.options, **required}
        self._fields: dict[str, list[str]] = {}

    def read(self, words: Sequence[str], *, flags_come_first: bool) -> bool:
        """Return whether *words* match the rule, with no word left over or missing."""
        waiting, takes_flags = deque(words), True
        while waiting:
            word = waiting.popleft()
            if takes_flags and is_flag(word):
                is_read = self._read_option(word, waiting, has_dash=True)
            elif self._slots:
                is_read, takes_flags = self._bind(self._slots[0], word), not flags_come_first
                has_more = bool(waiting) and not (takes_flags and is_flag(waiting[0]))
                if not (self._slots[0].endswith("...") and has_more):
                    self._slots.popleft()
            else:
                is_read = self._read_option(word, waiting, has_dash=False)
            if not is_read:
                return False
        names = [flag.partition("=")[0] for flag in self._added_flags()]
        is_contradictory = len(set(names)) < len(names)  # as with both EX and PX
        is_complete = not self._slots and set(self._required) <= set(self.used_options)
        return is_complete and not is_contradictory

    def is_plausible_with_table(self) -> bool:
        """Return whether the first operand can be a table: `decr n 5` has none."""
        keys = self._fields.get("key", []) + self._fields.get("path", [])
        values = self._fields.get("value", []) + self._fields.get("data", [])
        has_keyword = any(value.lower() in KEYWORDS for value in values)
        return not has_keyword and not any(map(NUMBER.fullmatch, (f"-{key}" for key in keys)))

    def hint(self) -> Hint:
        """Return the Regatta command line, or the rule's note."""
        if self.rule.result.endswith("."):
            return self.rule.result
        command, *parts = self.rule.result.split()
        parts += self._added_flags()
        flags = [part for part in parts if re.match("--?[a-z]", part)]
        operands = [word for part in parts if part not in flags for word in self._filled(part)]
        flags = [word for flag in flags for word in self._filled(flag)]
        if self._fields.keys() & {"host", "port"}:
            (host,) = self._fields.get("host", ["localhost"])
            (port,) = self._fields.get("port", ["8443"])
            flags.append(f"--address={host}:{port}")
        return HintLine(command, operands, flags)

    def _read_option(self, word: str, waiting: deque[str], *, has_dash: bool) -> bool:
        name, equals, value = word.partition("=") if has_dash else (word.lower(), "", "")
        for option in self._options:
            known, takes_value, wanted = option.partition("=")
            if known.startswith("-") != has_dash or name_of(known) != name.lstrip(DASHES):
                continue
            if option in self.used_options:
                return False
            if takes_value and not equals and waiting:
                equals, value = "=", waiting.popleft()
            if takes_value:
                is_read = bool(equals) and self._bind(wanted, value)
            else:
                is_read = not equals or value == "true"
            if is_read:
                self.used_options.append(option)
                return True
        return False

    def _bind(self, part: str, word: str) -> bool:
        field = FIELD.fullmatch(part)
        if field is None:
            return word.lower() in part.split("|")
        found = re.fullmatch(FIELDS.get(field[1], ".+"), word, re.DOTALL)
        if found is None or (field[1] in self._fields and not field[2]):
            return False
        self._fields.setdefault(field[1], []).append(found[found.lastindex or 0])
        return True

    def _added_flags(self) -> list[str]:
        return list(dict.fromkeys(filter(None, map(self._options.get, self.used_options))))

    def _filled(self, part: str) -> list[str]:
        field = FIELD.search(part)
        if field is None:
            return [part]
        words = self._fields.get(field[1], [field[1].upper()])
        return [part[: field.start()] + word + part[field.end() :] for word in words]


def is_flag(word: str) -> bool:
    """Return whether other stores treat *word* as a flag."""
    return len(word) > 1 and word[0] in DASHES and not NUMBER.fullmatch(word)


def matched(store: Store, words: Sequence[str], *, is_named: bool) -> Match | None:
    """Return the first rule that matches the line as it is typed for *store*."""
    for rule in store.rules:
        match = Match(rule, store, table_first=False)
        if match.read(words, flags_come_first=is_named and store.flags_come_first):
            return match
    return None


def matched_with_table(store: Store, words: Sequence[str]) -> Match | None:
    """Return the first rule that matches if the first operand is a Regatta table name."""
    for rule in store.rules:
        lacks_table = "{table}" in rule.result and "{table}" not in rule.pattern
        if lacks_table and "..." not in rule.pattern and not rule.pattern.startswith("-"):
            match = Match(rule, store, table_first=True)
            if match.read(words, flags_come_first=False) and match.is_plausible_with_table():
                return match
    return None


def translated(stores: Iterable[Store], words: Sequence[str]) -> dict[str, Hint]:
    """Return the line's translation for each of *stores* that has a matching rule."""
    matches = {store.name: matched(store, words, is_named=True) for store in stores}
    return {name: match.hint() for name, match in matches.items() if match}


def guessed(stores: Sequence[Store], words: Sequence[str]) -> Hint | None:
    """Return the translation of a line that names no store, if it is unambiguous."""
    matches = [matched(store, words, is_named=False) for store in stores]
    matches += [matched_with_table(store, words) for store in stores]
    hints = [match.hint() for match in matches if match]
    if note := next((hint for hint in hints if isinstance(hint, str)), None):
        return note
    return hints[0] if hints and all(hint == hints[0] for hint in hints) else None
