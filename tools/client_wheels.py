"""Writes both wheels of the Python client, with the modules that `make build` has compiled.

Usage: PYTHONPATH=clients/python python -m tools.client_wheels DIRECTORY
"""

import os
import sys
import sysconfig
from pathlib import Path

from build_backend import wheels
from build_backend.compiler import CLIENT
from tools.sources import NGHTTP2

if __name__ == "__main__":
    directory = Path(sys.argv[1]).resolve()
    modules = sorted(CLIENT.glob(f"regatta_client/*{sysconfig.get_config_var('EXT_SUFFIX')}"))
    if not modules:
        sys.exit("The client is not compiled: run `make build` first.")
    os.chdir(CLIENT)
    wheels.write_pure(directory, "this is the pure Python wheel. Install your platform's wheel.")
    wheels.write_compiled(directory, modules, NGHTTP2 / "COPYING")
