"""The compiled modules, which not every installation has, and what takes their place."""

import importlib
import os
from contextlib import suppress

from regatta_client import messages

VARIABLE = "REGATTA_CLIENT_GRPC"  # 1 has gRPC make all calls

codec = messages  # the functions that both modules have
if os.environ.get(VARIABLE, "").lower() not in ("1", "true", "yes"):
    with suppress(ImportError):  # it was installed without a compiler, or for another system
        codec = importlib.import_module("regatta_client._messages")
is_used = codec is not messages
