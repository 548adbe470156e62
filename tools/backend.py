"""The build backend for pip: checks the prerequisites, then delegates to setuptools.

pip calls each of these functions in a separate process.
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
    """Write the metadata to *folder*. Fail early if the machine lacks the build tools."""
    prepare()
    os.environ["REGATTA_BUILD"] = "none"
    return build_meta.prepare_metadata_for_build_wheel(folder, config_settings)


def build_wheel(folder: str, config_settings: Settings = None, metadata: str | None = None) -> str:
    """Compile the modules that are out of date, and write the wheel to *folder*."""
    prepare()
    forget_modules()
    return build_meta.build_wheel(folder, config_settings, metadata)


def build_sdist(folder: str, config_settings: Settings = None) -> str:
    """Write the source archive to *folder*. It includes the C sources, so it builds offline."""
    sources.prepare()
    os.environ["REGATTA_BUILD"] = "none"
    return build_meta.build_sdist(folder, config_settings)


def build_editable(
    folder: str, config_settings: Settings = None, metadata: str | None = None
) -> str:
    """Compile in place, and write a wheel that points to the source tree to *folder*."""
    prepare()
    return build_meta.build_editable(folder, config_settings, metadata)


def prepare() -> None:
    """Check the build tools and download the C sources."""
    if IS_COMPILING:
        check_tools()
        sources.prepare()


def check_tools() -> None:
    """Exit with installation instructions if git, a C compiler or Python.h is missing."""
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
        sys.exit(f"Cannot compile Regatta: this machine has no {' and no '.join(missing)}.\n"
                 "On Debian and Ubuntu, run: "
                 f"apt-get install gcc git libc6-dev {python}-dev")  # fmt: skip


def forget_modules() -> None:
    """Delete files copied by earlier builds, so that obsolete modules are not packaged."""
    for path in Path("build").glob("lib.*/**/*"):
        if path.is_file() and path.suffix != ".so":
            path.unlink()
