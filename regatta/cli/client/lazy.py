"""Modules that are imported when they are first used."""

import importlib
import sys
from types import ModuleType
from typing import Any


class LazyModule(ModuleType):
    """Takes the place of a module, and imports it when one of its attributes is read."""

    def __getattr__(self, name: str) -> Any:
        if sys.modules.get(self.__name__) is self:
            del sys.modules[self.__name__]
        return getattr(importlib.import_module(self.__name__), name)


def import_lazily(*names: str) -> None:
    """Make the next `import` of these modules return at once."""
    for name in names:
        sys.modules.setdefault(name, LazyModule(name))
