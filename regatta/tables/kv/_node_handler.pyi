from typing import Self, final

from regatta.base.http2 import NativeHandler
from regatta.base.measure import NativeCalls
from regatta.tables.kv._read import ReadHandler
from regatta.tables.kv._write import WriteHandler

@final
class NodeHandler(NativeHandler):
    """Passes each call to *reads* or *writes*, for the sessions of one thread."""

    def __new__(cls, reads: ReadHandler, writes: WriteHandler) -> Self: ...
    @property
    def calls(self) -> list[dict[str, NativeCalls]]:
        """The counts of the calls of each handler, by the method's path."""
