from typing import Self, final

from regatta.base.http2 import NativeHandler
from regatta.base.measure import NativeCalls
from regatta.tables.kv._read import ReadHandler
from regatta.tables.kv._write import WriteHandler

@final
class NodeHandler(NativeHandler):
    """Dispatches each request to *reads* or *writes*, for the sessions of one thread."""

    def __new__(cls, reads: ReadHandler, writes: WriteHandler) -> Self: ...
    @property
    def calls(self) -> list[dict[str, NativeCalls]]:
        """The request counters of each handler, by method path."""
