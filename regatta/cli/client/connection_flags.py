"""Converts connection settings back to flags, for the commands that are suggested to the user."""

import os
from pathlib import Path

from regatta.cli.client.context_file import Context
from regatta_client.address import is_address, split

FILES = ("ca", "cert", "key", "token_file")
DESCRIPTORS = ("/dev/stdin", "/dev/fd/", "/proc/self/")  # these differ in the next command


def flags_for(settings: Context, context: str) -> list[str]:
    """Return the flags for a context, if there is one, and for *settings*. They have no secret."""
    flags = [f"--context={context}"] if context else []
    if address := settings.get("address"):  # an invalid one may contain a password
        flags.append(f"--address={address if all(map(is_address, split(address))) else 'URL'}")
    for name in FILES:
        path = settings.get(name, "")
        if os.path.isfile(path) and not path.startswith(DESCRIPTORS):
            # Links are kept: a mounted secret gets another target when it is renewed.
            flags.append(f"--{name.replace('_', '-')}={Path(path).absolute()}")
    if settings.get("insecure"):
        flags.append("--insecure")
    return flags
