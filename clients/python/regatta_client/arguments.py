"""Checks and converts arguments. Errors name the invalid argument."""

from collections.abc import Awaitable, Iterable

Text = bytes | bytearray | memoryview | str  # text is sent as UTF-8


def to_bytes(text: Text, name: str) -> bytes:
    """Return bytes as they are, and text as UTF-8.

    Raises TypeError for anything else, with a message about the argument called *name*.
    """
    if type(text) is bytes:
        return text
    if isinstance(text, str):
        return text.encode()
    if not isinstance(text, bytes | bytearray | memoryview):  # bytes(5) would be five zero bytes
        raise wrong_type(name, "bytes or text", text, remedy_of(name, text))
    return bytes(text)


def to_keys(keys: Iterable[Text]) -> list[bytes]:
    """Return several keys as bytes. Raises TypeError."""
    if isinstance(keys, Text):  # it would be iterated character by character
        raise wrong_type("keys", "a list of keys", keys, ": write [key]")
    if not isinstance(keys, Iterable):
        raise wrong_type("keys", "a list of keys", keys)
    return [key.encode() if type(key) is str else to_bytes(key, "key") for key in keys]


def wrong_type(name: str, taken: str, given: object, remedy: str = "") -> TypeError:
    """Return the error for an argument called *name* whose value *given* has the wrong type."""
    kind = "None" if given is None else type(given).__name__
    return TypeError(f"`{name}` must be {taken}, not {kind}{remedy}")


def remedy_of(name: str, given: object) -> str:
    """Return a hint on how to convert an argument to text, or "" if there is none."""
    if hasattr(given, "mod_revision"):  # a Pair
        return f": write {name}.value"
    if isinstance(given, Awaitable):
        return ": await it first"
    if isinstance(given, slice):
        return ": use scan(start=…, end=…) to read a range of keys"
    if isinstance(given, dict | list | tuple):
        return f": convert it with json.dumps({name})"
    is_printable = given is not None and type(given).__repr__ is not object.__repr__
    return f": convert it with str({name})" if is_printable else ""


def check_seconds(name: str, given: object) -> None:
    """Raise TypeError unless *given* is a number of seconds."""
    if hasattr(given, "__float__"):
        return
    remedy = f": write {name}.total_seconds()" if hasattr(given, "total_seconds") else ""
    if given is None:
        remedy = ": use math.inf for no limit"
    raise wrong_type(name, "a number of seconds", given, remedy)


def to_milliseconds(name: str, given: float) -> int:
    """Convert seconds to milliseconds, at least 1, since 0 means "not set" in a request."""
    check_seconds(name, given)
    return max(int(given * 1000), 1)


def to_ttl_ms(ttl_s: float | None) -> int:
    """Convert a TTL to milliseconds, or None to 0. Raises ValueError unless it is positive."""
    if ttl_s is None:
        return 0
    check_seconds("ttl_s", ttl_s)
    if not ttl_s > 0:
        raise ValueError("ttl_s: must be greater than 0")
    return to_milliseconds("ttl_s", ttl_s)


def check_count(name: str, given: object) -> None:
    """Raise TypeError unless *given* is an integer or None."""
    if given is not None and not hasattr(given, "__index__"):
        raise wrong_type(name, "an integer", given)


def listed_names(names: str | Iterable[str]) -> list[str]:
    """Return table names as a list. A single name may be passed as a string."""
    return [names] if isinstance(names, str) else list(names)
