from typing import Self, final

from regatta.storage._env import Environment
from regatta.storage._load_queue import LoadQueue

@final
class BatchReader:
    """One thread's read snapshot; the .pxd documents its methods."""

    def __new__(cls, environment: Environment, loader: LoadQueue | None = None) -> Self: ...
    @property
    def environment(self) -> Environment: ...
