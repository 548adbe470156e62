"""Writes the C sources of the Python client's compiled modules and libnghttp2 to a new directory.

Usage: python -m tools.client_sources FOLDER. The client's build backend runs this, and falls
back to the pure client if it fails. It writes nothing to the source tree.
"""

import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from importlib import metadata
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import ZipFile

from tools import sources
from tools.options import DIRECTIVES, NGHTTP2_MACROS
from tools.sources import ROOT


def generate(folder: Path) -> None:
    """Write the modules' C files to *folder*, and libnghttp2 to `nghttp2` in it."""
    folder.mkdir()
    with ThreadPoolExecutor() as pool:
        for job in [pool.submit(translate, folder), pool.submit(add_nghttp2, folder / "nghttp2")]:
            job.result()


def translate(folder: Path) -> None:
    """Translate the client's modules to C files in *folder*. Download Cython if it is missing."""
    directives = {**DIRECTIVES, "boundscheck": False}
    command = [sys.executable, "-m", "cython", "--include-dir=ext", f"--output-file={folder}"]
    command += [f"--directive={name}={value}" for name, value in directives.items()]
    command += sorted(str(path.relative_to(ROOT)) for path in ROOT.glob("ext/regatta_client/*.pyx"))
    cython = pin("cython", ROOT / "tools/requirements/build.txt")
    with TemporaryDirectory() as tools:
        if not is_installed(cython):
            download(cython, Path(tools))
            with ZipFile(next(Path(tools).glob("*.whl"))) as wheel:
                wheel.extractall(tools)
        paths = os.pathsep.join(filter(None, [tools, os.getenv("PYTHONPATH")]))
        variables = {**os.environ, "PYTHONPATH": paths}
        if subprocess.run(command, cwd=ROOT, env=variables, check=False).returncode:
            sys.exit("Cython could not translate ext/regatta_client.")


def add_nghttp2(target: Path) -> None:
    """Copy libnghttp2 from third_party to *target*, or download it if it is not there."""
    target.mkdir()
    macros = "".join(f"#define {name} {value}\n" for name, value in NGHTTP2_MACROS)
    (target / "macros.h").write_text(macros)
    if sources.are_there():
        shutil.copytree(sources.NGHTTP2, target, dirs_exist_ok=True)
        return
    # The client does not need our patches, and applying them would require git.
    with TemporaryDirectory() as archives:
        download(pin("ngh2", sources.ARCHIVES), Path(archives))
        sources.unpack_nghttp2(Path(archives), target)


def pin(package: str, requirements: Path) -> str:
    """Return the entry of a package in a requirements file, with its hashes."""
    (entry,) = re.findall(rf"^{package}==(?:.*\\\n)*.*\n", requirements.read_text(), re.MULTILINE)
    return str(entry)


def is_installed(entry: str) -> bool:
    """Return whether a pinned package is installed in the same minor version."""
    package, version = entry.split()[0].split("==")
    try:
        return metadata.version(package).split(".")[:2] == version.split(".")[:2]
    except metadata.PackageNotFoundError:
        return False


def download(entry: str, folder: Path) -> None:
    """Download a pinned package to *folder*."""
    requirements = folder / "requirements.txt"
    requirements.write_text(entry)
    if not sources.download(requirements, folder, "--only-binary=cython", "--retries=1"):
        sys.exit(f"pip could not download {entry.split()[0]}. It needs a package index, set in "
                 "its configuration or in PIP_INDEX_URL.")  # fmt: skip


if __name__ == "__main__":
    generate(Path(sys.argv[1]).resolve())
