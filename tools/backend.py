"""Builds packages for pip: setuptools does, once all is there that it needs.

pip calls these functions, each in a process of its own.
"""

import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path
from typing import Any

from setuptools import build_meta

from tools import sources

Settings = dict[str, Any] | None
INCLUDE = sysconfig.get_path("include")
COMPILER = shlex.split(os.environ.get("CC") or sysconfig.get_config_var("CC") or "cc")
IS_COMPILING = os.environ.get("REGATTA_BUILD") != "none"


def prepare_metadata_for_build_wheel(folder: str, config_settings: Settings = None) -> str:
    """Write the metadata to *folder*; a machine that can't build is told here, before it tries."""
    prepare()
    os.environ["REGATTA_BUILD"] = "none"
    return build_meta.prepare_metadata_for_build_wheel(folder, config_settings)


def build_wheel(folder: str, config_settings: Settings = None, metadata: str | None = None) -> str:
    """Compile what isn't compiled yet, and write the wheel to *folder*."""
    prepare()
    forget_modules()
    return build_meta.build_wheel(folder, config_settings, metadata)


def build_sdist(folder: str, config_settings: Settings = None) -> str:
    """Write the source archive to *folder*: it has the C sources, and so needs no network later."""
    sources.prepare()
    os.environ["REGATTA_BUILD"] = "none"
    return build_meta.build_sdist(folder, config_settings)


def build_editable(
    folder: str, config_settings: Settings = None, metadata: str | None = None
) -> str:
    """Compile beside the sources, and write a wheel that leads there to *folder*."""
    prepare()
    return build_meta.build_editable(folder, config_settings, metadata)


def prepare() -> None:
    """Have the C sources, and make sure that they can be compiled."""
    if IS_COMPILING:
        check_tools()
        sources.prepare()


def check_tools() -> None:
    """End the build if git, a C compiler or Python.h is missing, and say how to get them."""
    missing = [] if sources.are_there() or shutil.which("git") else ["git"]
    try:
        command = [*COMPILER, f"-I{INCLUDE}", "-include", "Python.h", "-E", "-xc", os.devnull]
        subprocess.run(command, check=True, capture_output=True)
    except FileNotFoundError:
        missing.append(f"C compiler ({COMPILER[0]})")
    except subprocess.CalledProcessError:
        missing.append(f"Python.h (in {INCLUDE})")
    if missing:
        python = "python{}.{}".format(*sys.version_info)
        sys.exit(f"Regatta is compiled here, and this machine has no {' and no '.join(missing)}.\n"
                 "On Debian and Ubuntu, this brings it: "
                 f"apt-get install gcc git libc6-dev {python}-dev")  # fmt: skip


def forget_modules() -> None:
    """Delete what earlier builds copied: modules that are no more would be packed."""
    for path in Path("build").glob("lib.*/**/*"):
        if path.is_file() and path.suffix != ".so":
            path.unlink()
