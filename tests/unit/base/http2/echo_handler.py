"""Loads echo.pyx, the tests' NativeHandler."""

from pathlib import Path
from types import ModuleType

from testing.compiled import compiled


def load_echo() -> ModuleType:
    """Return the module, compiling it if necessary; its Echo() is the handler."""
    return compiled(Path(__file__).with_name("echo.pyx"), optimized=True)  # for bench.replay
