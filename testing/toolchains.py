"""The compilers and build tools of the tests' Go, Java and JavaScript programs."""

import re
import shutil
import subprocess
from functools import cache
from typing import NamedTuple


class Tool(NamedTuple):
    """Describes a program, and the oldest version that the tests accept."""

    title: str
    version: tuple[int, ...]
    version_argument: str = "--version"


TOOLS = {
    "go": Tool("Go", (1, 27), "version"),
    "java": Tool("Java", (25,)),
    "javac": Tool("JDK", (25,)),
    "mvn": Tool("Maven", (3, 10)),
    "node": Tool("Node.js", (26,)),
}


def missing_tools(*programs: str) -> str:
    """Return the names of the tools that are absent or too old, such as "Go 1.27", or ""."""
    tools = [TOOLS[name] for name in programs if not _is_usable(shutil.which(name), TOOLS[name])]
    return " and ".join(f"{tool.title} {'.'.join(map(str, tool.version))}" for tool in tools)


@cache
def _is_usable(path: str | None, tool: Tool) -> bool:
    if path is None:
        return False
    done = subprocess.run([path, tool.version_argument], capture_output=True, text=True)
    found = re.search(r"(?:\s|go|^v)(\d+(?:\.\d+)*)", done.stdout)
    return found is not None and tuple(map(int, found[1].split("."))) >= tool.version
