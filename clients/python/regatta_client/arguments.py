"""What calls take: whatever else is given is refused by the name of the argument."""

from collections.abc import Awaitable, Iterable

Text = bytes | bytearray | memoryview | str  # text is sent as UTF-8


def to_bytes(text: Text, name: str) -> bytes:
    """Return bytes as they are, and text as UTF-8.

    Raises TypeError for anything else, which says what the argument called *name* takes.
    """
    if type(text) is bytes:
        return text
    if isinstance(text, str):
        return text.encode()
    if not isinstance(text, bytes | bytearray | memoryview):  # bytes(5) would be five zeros
        raise wrong_type(name, "bytes or text", text, remedy_of(name, text))
    return bytes(text)


def to_keys(keys: Iterable[Text]) -> list[bytes]:
    """Return several keys as bytes. Raises TypeError."""
    if isinstance(keys, Text):  # it would be taken for its letters
        raise wrong_type("keys", "a list of keys", keys, ": write [key]")
    if not isinstance(keys, Iterable):
        raise wrong_type("keys", "a list of keys", keys)
    return [key.encode() if type(key) is str else to_bytes(key, "key") for key in keys]


def wrong_type(name: str, taken: str, given: object, remedy: str = "") -> TypeError:
    """Return what to raise where the argument called *name* is *given* something else."""
    kind = "None" if given is None else type(given).__name__
    return TypeError(f"`{name}` takes {taken}, and not {kind}{remedy}")


def remedy_of(name: str, given: object) -> str:
    """Return how to make text of what was given for an argument, if that is known."""
    if hasattr(given, "mod_revision"):  # a Pair
        return f": write {name}.value"
    if isinstance(given, Awaitable):
        return ": await it first"
    if isinstance(given, slice):
        return ": scan(start=…, end=…) reads a range of keys"
    if isinstance(given, dict | list | tuple):
        return f": json.dumps({name}) makes text of it"
    is_printable = given is not None and type(given).__repr__ is not object.__repr__
    return f": str({name}) makes text of it" if is_printable else ""


def check_seconds(name: str, given: object) -> None:
    """Raise TypeError unless a number of seconds is given."""
    if hasattr(given, "__float__"):
        return
    remedy = f": write {name}.total_seconds()" if hasattr(given, "total_seconds") else ""
    if given is None:
        remedy = ": math.inf is no limit"
    raise wrong_type(name, "a number of seconds", given, remedy)


def to_milliseconds(name: str, given: float) -> int:
    """Return a time in seconds as it is sent, where 0 would be no time at all."""
    check_seconds(name, given)
    return max(int(given * 1000), 1)


def to_ttl_ms(ttl_s: float | None) -> int:
    """Return a time to live as it is sent, 0 for None. Raises ValueError unless it is positive."""
    if ttl_s is None:
        return 0
    check_seconds("ttl_s", ttl_s)
    if not ttl_s > 0:
        raise ValueError("ttl_s: a time to live is more than 0 seconds")
    return to_milliseconds("ttl_s", ttl_s)


def check_count(name: str, given: object) -> None:
    """Raise TypeError unless a whole number is given, or None."""
    if given is not None and not hasattr(given, "__index__"):
        raise wrong_type(name, "a whole number", given)


def listed_names(names: str | Iterable[str]) -> list[str]:
    """Return the names of tables; one needs no list."""
    return [names] if isinstance(names, str) else list(names)
