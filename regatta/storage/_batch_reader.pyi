from typing import Self, final

from regatta.storage._env import Environment

@final
class BatchReader:
    """One thread's read snapshot; the .pxd documents its methods."""

    def __new__(cls, environment: Environment) -> Self: ...
    @property
    def environment(self) -> Environment: ...
