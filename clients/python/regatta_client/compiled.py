"""Selects the compiled modules if they are installed, and the pure Python fallback otherwise."""

import importlib
import os
from contextlib import suppress

from regatta_client import messages

VARIABLE = "REGATTA_CLIENT_GRPC"  # set to 1 to send all calls through the gRPC library

codec = messages  # or its compiled counterpart, with the same encode_* and decode_* functions
if os.environ.get(VARIABLE, "").lower() not in ("1", "true", "yes"):
    with suppress(ImportError):  # installed without a compiler, or for another system
        codec = importlib.import_module("regatta_client._messages")
is_used = codec is not messages
