"""Named sets of connection flags, in a file that only its owner can read: it may hold tokens."""

import os
from pathlib import Path
from typing import Any

from regatta.base.errors import StartError
from regatta.cli.client.addresses import split

Context = dict[str, Any]  # a flag's name, with underscores, to its value
KINDS = {"insecure": bool, "serializable": bool, "timeout": int | float}  # the others are text
# In the file, "address" is only the first node of a list, so that older versions can use it.
OTHER_ADDRESSES = "other_addresses"


def own_directory(variable: str, usual: str) -> Path:
    """Return a directory of this user, by XDG's rules; it is relative where nobody has a home."""
    return Path(os.path.expanduser(os.environ.get(variable) or usual), "regatta")


def file_path() -> Path:
    """Return where the file is, or would be."""
    return own_directory("XDG_CONFIG_HOME", "~/.config") / "contexts.json"


class Contexts:
    """All contexts of a user, and which one is used when none is named."""

    def __init__(self, used: str = "", by_name: dict[str, Context] | None = None) -> None:
        self.used = used
        self.by_name = by_name or {}

    def find(self, name: str = "") -> Context:
        """Return the context of that name, or the one in use; empty if there is none in use."""
        if not name and not self.used:
            return {}
        try:
            return self.by_name[name or self.used]
        except KeyError:
            known = ", ".join(self.by_name) or "none yet"
            remedy = f"There are: {known}. `regatta context set NAME --address=URL` makes one."
            raise StartError(
                f'there is no context "{name or self.used}"', remedy, usage=True
            ) from None


def read() -> Contexts:
    """Return what is in the file. Raises StartError if it is not ours, or damaged."""
    path = file_path()
    if not path.exists():
        return Contexts()
    # Only those who have contexts wait for these.
    import json

    from regatta.base.files import open_own
    from regatta.base.saved_text import decode

    try:
        with open(path, "rb", opener=open_own) as file:
            found = json.loads(decode(file.read()))
        by_name = {name: from_stored(checked(one)) for name, one in found["contexts"].items()}
        return Contexts(found["used"], by_name)
    except OSError as error:
        raise StartError(f"can't read {path}: {error.strerror}") from None
    except (ValueError, KeyError, TypeError, AttributeError):
        raise StartError(
            f"{path} is damaged", "Move it away, and make the contexts anew."
        ) from None


def checked(found: Context) -> Context:
    """Return a context whose values are what flags have. Raises TypeError if one is not."""
    for name, value in found.items():
        if not isinstance(value, KINDS.get(name, str)):
            raise TypeError(name)
    return found


def from_stored(stored: Context) -> Context:
    """Return a context of the file with all of its nodes in "address"."""
    if others := stored.pop(OTHER_ADDRESSES, ""):
        stored["address"] += f",{others}"
    return stored


def to_stored(context: Context) -> Context:
    """Return a context as the file has it."""
    if "address" not in context:
        return context
    first, *others = split(context["address"])
    return context | {"address": first} | ({OTHER_ADDRESSES: ",".join(others)} if others else {})


def write(contexts: Contexts) -> None:
    """Put the file in place of the old one. Raises StartError."""
    import json

    path = file_path()
    if not path.is_absolute():
        raise StartError("there is no home directory to keep it in", "Set XDG_CONFIG_HOME.")
    new = path.with_name(f"{path.name}.{os.getpid()}")
    stored = {name: to_stored(context) for name, context in contexts.by_name.items()}
    text = json.dumps({"used": contexts.used, "contexts": stored}, indent=2)
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(f"{text}\n")
        new.replace(path)
    except OSError as error:
        raise StartError(f"can't write {path}: {error.strerror}") from None
