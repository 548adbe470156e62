from typing import Self, final

from regatta.storage._env import Environment

@final
class BatchReader:
    """The snapshot that one thread reads from; see the .pxd for its methods."""

    def __new__(cls, environment: Environment) -> Self: ...
    @property
    def environment(self) -> Environment: ...
