"""The build backend of the client: flit_core, plus the compiled modules where they can be built."""

import sys
from contextlib import suppress
from pathlib import Path

# A build leaves nothing in the source tree. Python has cached this module before running it.
sys.dont_write_bytecode = True
with suppress(OSError):
    CACHE = Path(__file__).with_name("__pycache__")
    Path(CACHE, f"__init__.{sys.implementation.cache_tag}.pyc").unlink()
    CACHE.rmdir()
