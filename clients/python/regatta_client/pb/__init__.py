"""Messages generated from proto/ by `make proto`, those that a client needs.

Those of calls to tables and nodes are names of this package, and are loaded when one is first used:
protobuf takes long to load, and a program that only gets keys needs none.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from regatta_client.pb.mvcc_pb2 import Compare as Compare
    from regatta_client.pb.mvcc_pb2 import RequestOp as RequestOp
    from regatta_client.pb.regatta_pb2 import *  # type: ignore[assignment]
else:

    def __getattr__(name: str) -> object:
        if name[0].isupper():  # others are modules
            for module in ("regatta_pb2", "mvcc_pb2"):
                if found := getattr(importlib.import_module(f"{__name__}.{module}"), name, None):
                    globals()[name] = found
                    return found
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
