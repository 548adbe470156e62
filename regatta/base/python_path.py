"""Lets a child process import the same code as its parent."""

import os
from pathlib import Path

import regatta


def python_path() -> str:
    """Return PYTHONPATH with the directory of the running package `regatta` first."""
    here = str(Path(regatta.__file__).parents[1])
    return os.pathsep.join(filter(None, (here, os.environ.get("PYTHONPATH"))))
