"""Stores named sets of connection flags. The file may hold tokens, so it is private."""

import os
from pathlib import Path
from typing import Any

from regatta.base.errors import StartError
from regatta_client.address import split

Context = dict[str, Any]  # flag name (with underscores) -> value
KINDS = {"insecure": bool, "serializable": bool, "timeout": int | float}  # all others are strings
# In the file, "address" is only the first node of a list, so that older versions can use it.
OTHER_ADDRESSES = "other_addresses"


def own_directory(variable: str, usual: str) -> Path:
    """Return the user's XDG directory for Regatta; the path is relative if there is no home."""
    return Path(os.path.expanduser(os.environ.get(variable) or usual), "regatta")


def file_path() -> Path:
    """Return the path of the contexts file, which may not exist."""
    return own_directory("XDG_CONFIG_HOME", "~/.config") / "contexts.json"


class Contexts:
    """A user's contexts, and the name of the current one."""

    def __init__(self, used: str = "", by_name: dict[str, Context] | None = None) -> None:
        self.used = used
        self.by_name = by_name or {}

    def find(self, name: str = "") -> Context:
        """Return the named context, or else the current one; empty if there is neither."""
        if not name and not self.used:
            return {}
        try:
            return self.by_name[name or self.used]
        except KeyError:
            known = ", ".join(self.by_name) or "none"
            remedy = f"Contexts: {known}. Create one with `regatta context set NAME --address=URL`."
            raise StartError(
                f'context "{name or self.used}" does not exist', remedy, usage=True
            ) from None


def read() -> Contexts:
    """Read the contexts file. Raises StartError if it is damaged or owned by another user."""
    path = file_path()
    if not path.exists():
        return Contexts()
    # Imported lazily, so that users without contexts do not pay for them.
    import json

    from regatta.base.files import open_own
    from regatta.base.saved_text import decode

    try:
        with open(path, "rb", opener=open_own) as file:
            found = json.loads(decode(file.read()))
        by_name = {name: from_stored(checked(stored)) for name, stored in found["contexts"].items()}
        return Contexts(found["used"], by_name)
    except OSError as error:
        raise StartError(f"cannot read {path}: {error.strerror}") from None
    except (ValueError, KeyError, TypeError, AttributeError):
        raise StartError(
            f"{path} is damaged", "Move the file away, and create the contexts again."
        ) from None


def checked(found: Context) -> Context:
    """Validate the value types of a context and return it. Raises TypeError."""
    for name, value in found.items():
        if not isinstance(value, KINDS.get(name, str)):
            raise TypeError(name)
    return found


def from_stored(stored: Context) -> Context:
    """Convert a stored context, merging all of its nodes into "address"."""
    if others := stored.pop(OTHER_ADDRESSES, ""):
        stored["address"] += f",{others}"
    return stored


def to_stored(context: Context) -> Context:
    """Convert a context to its stored form."""
    if "address" not in context:
        return context
    first, *others = split(context["address"])
    return context | {"address": first} | ({OTHER_ADDRESSES: ",".join(others)} if others else {})


def write(contexts: Contexts) -> None:
    """Replace the contexts file atomically. Raises StartError."""
    import json

    path = file_path()
    if not path.is_absolute():
        raise StartError("cannot save contexts: no home directory", "Set XDG_CONFIG_HOME.")
    new = path.with_name(f"{path.name}.{os.getpid()}")
    stored = {name: to_stored(context) for name, context in contexts.by_name.items()}
    text = json.dumps({"used": contexts.used, "contexts": stored}, indent=2)
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(f"{text}\n")
        new.replace(path)
    except OSError as error:
        raise StartError(f"cannot write {path}: {error.strerror}") from None
