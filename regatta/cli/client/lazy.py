"""Modules that are imported when they are first used."""

import importlib
import sys
from types import ModuleType
from typing import Any


class LazyModule(ModuleType):
    """A placeholder that imports the real module on first attribute access."""

    def __getattr__(self, name: str) -> Any:
        if sys.modules.get(self.__name__) is self:
            del sys.modules[self.__name__]
        return getattr(importlib.import_module(self.__name__), name)


def import_lazily(*names: str) -> None:
    """Defer loading these modules from their next `import` until their first use."""
    for name in names:
        sys.modules.setdefault(name, LazyModule(name))
