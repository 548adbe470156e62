"""Compiles _floor.pyx against Regatta's store and loads it."""

from functools import cache
from pathlib import Path
from types import ModuleType

from testing.compiled import compiled


@cache
def load_floor() -> ModuleType:
    """Return the compiled module, which provides the class Floor."""
    return compiled(Path(__file__).with_name("_floor.pyx"))
