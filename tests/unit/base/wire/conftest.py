"""Compiles codec.pyx, through which the tests reach the C-level codecs."""

from pathlib import Path
from types import ModuleType

import pytest

from testing.compiled import compiled


@pytest.fixture(scope="session")
def codec() -> ModuleType:
    """The compiled module."""
    return compiled(Path(__file__).with_name("codec.pyx"))
