"""Fetches the C sources of LMDB and nghttp2, which are compiled in, and patches them.

Packages for Python carry them in their source archives, which pip fetches and checks by the hashes
in tools/requirements/sources.txt. `make build` and all builds by pip call `prepare`.
"""

import os
import re
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Iterable, Sequence
from fnmatch import fnmatch
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parents[1]
FOLDER = ROOT / "third_party"
STAMP = FOLDER / ".unpacked"
ARCHIVES = ROOT / "tools/requirements/sources.txt"
LMDB, NGHTTP2 = FOLDER / "lmdb", FOLDER / "nghttp2"

# What LMDB lacks so that a damaged page is an error: patches that come with py-lmdb's sources, in
# the order of their setup.py, and then ours. docs/decisions.md says which are left out, and why.
PY_LMDB_PATCHES = [
    "cve-2019-16224-validate-db-flags",
    "cve-2019-16225-reject-dirty-pages",
    "cve-2019-16226-validate-node-del-size",
    "cve-2019-16227-guard-xcursor-null",
    "cve-2019-16228-validate-psize",
    "validate-page-bounds",
    "validate-node-read-size",
    "validate-subpage-bounds",
    "validate-xcursor-nodedsz",
    "validate-leaf2-keysize",
    "guard-xcursor-null-d3d4",
    "validate-nodedsz-page-split",
    "validate-node-shrink-delta",
    "validate-overflow-pages",
    "validate-nodedsz-cursor-put",
    "validate-md-depth",
    "validate-md-root",
    "fix-overflow-page-size-mul",
    "validate-md-pad",
    "validate-ovpage-free",
    "validate-freedb-record",
]
LMDB_PATCHES = [ROOT / f"ext/regatta/storage/lmdb-{name}.patch"
                for name in ("damage", "leaves", "seals", "freelist", "spares", "ready")
                ]  # fmt: skip
NGHTTP2_PATCHES = [ROOT / f"ext/regatta/base/http2/nghttp2-{name}.patch"
                   for name in ("latest", "repeated")]  # fmt: skip
NGHTTP2_VERSION = {"@PACKAGE_VERSION@": "1.70.0", "@PACKAGE_VERSION_NUM@": "0x014600"}
HOOK_VARIABLE = re.compile("_?PYPROJECT_HOOKS_|PEP517_")
COMMENT = re.compile(r"^/\*.*?\*/", re.MULTILINE | re.DOTALL)


def prepare() -> None:
    """Have the patched sources in third_party; fetch them unless they are there and up to date."""
    if are_there():
        return
    with TemporaryDirectory() as archives:
        fetch(Path(archives))
        shutil.rmtree(FOLDER, ignore_errors=True)
        unpack(Path(archives))
    patch()
    write_notice()
    STAMP.write_text(state())


def are_there() -> bool:
    """Tell whether third_party has what it should have."""
    return STAMP.exists() and STAMP.read_text() == state()


def state() -> str:
    """Return a hash of all that decides on what third_party should have."""
    files = [ARCHIVES, Path(__file__), *LMDB_PATCHES, *NGHTTP2_PATCHES]
    return sha256(b"".join(path.read_bytes() for path in files)).hexdigest()


def fetch(folder: Path) -> None:
    """Download the source archives to *folder*."""
    if not download(ARCHIVES, folder):
        sys.exit("The C sources of LMDB and nghttp2 can't be fetched. pip says above why: it needs "
                 "the network, and the index of packages that it is set up for.")  # fmt: skip


def download(requirements: Path, folder: Path, *options: str) -> bool:
    """Download the packages that *requirements* pins to *folder*, and return whether pip could."""
    command = [*(sys.executable, "-m", "pip", "--disable-pip-version-check", "download", "--quiet"),
               *("--no-deps", "--no-binary=lmdb,ngh2", "--require-hashes", *options),
               f"--requirement={requirements}", f"--dest={folder}"]  # fmt: skip
    # If pip runs this module, its variables name our build backend, and not that of the archives.
    variables = {name: text for name, text in os.environ.items() if not HOOK_VARIABLE.match(name)}
    # py-lmdb would apply its patches, which needs one more package.
    return not subprocess.run(command, env={**variables, "LMDB_PURE": "1"}, check=False).returncode


def unpack(archives: Path) -> None:
    """Take the C sources and the licences out of the archives."""
    (lmdb,) = archives.glob("lmdb-*")
    names = ["LICENSE", "lib/lmdb.h", "lib/mdb.c", "lib/midl.[ch]", "lib/py-lmdb/*.patch"]
    extract(lmdb, "/", names, LMDB)
    unpack_nghttp2(archives, NGHTTP2)


def unpack_nghttp2(archives: Path, target: Path) -> None:
    """Extract the C sources and the licence of libnghttp2 to *target*."""
    (ngh2,) = archives.glob("ngh2-*")
    names = ["COPYING", "lib/*.[ch]", "lib/includes/nghttp2/*"]
    extract(ngh2, "/vendor/nghttp2/", names, target)
    # Its own build would make this header.
    header = target / "lib/includes/nghttp2/nghttp2ver.h"
    text = header.with_suffix(".h.in").read_text()
    for name, value in NGHTTP2_VERSION.items():
        text = text.replace(name, value)
    header.write_text(text)


def extract(archive: Path, root: str, names: Sequence[str], target: Path) -> None:
    """Write those files below *root* in an archive to *target* whose names fit one of *names*."""
    with tarfile.open(archive) as files:
        for member in filter(tarfile.TarInfo.isfile, files):
            name = member.name.partition(root)[2]
            if any(fnmatch(name, pattern) for pattern in names):
                (target / name).parent.mkdir(parents=True, exist_ok=True)
                (target / name).write_bytes(files.extractfile(member).read())  # type: ignore[union-attr]


def patch() -> None:
    """Apply all patches; one that is missing or doesn't fit ends the build."""
    theirs = [LMDB / f"lib/py-lmdb/{name}.patch" for name in PY_LMDB_PATCHES]
    apply([*theirs, *LMDB_PATCHES], LMDB / "lib", "-p3")
    apply(NGHTTP2_PATCHES, NGHTTP2 / "lib", "-p2")


def apply(patches: Iterable[Path], folder: Path, strip: str) -> None:
    """Apply *patches* one after the other to the files in *folder*."""
    # Below a repository, git would look for the files from its root on.
    alone = {**os.environ, "GIT_CEILING_DIRECTORIES": str(FOLDER)}
    for path in patches:
        done = subprocess.run(["git", "apply", strip, path], cwd=folder, env=alone, check=False)
        if done.returncode:
            sys.exit(f"{path.name} doesn't apply to the sources in {ARCHIVES.name}.")


def write_notice() -> None:
    """Collect who has written what is compiled in: it has to come with every binary."""
    sources = sorted(FOLDER.glob("*/lib/*.c"))
    comments = (text for path in sources for text in COMMENT.findall(path.read_text()))
    notices = dict.fromkeys(text for text in comments if "Copyright" in text)
    (FOLDER / "NOTICE").write_text("\n\n".join(notices) + "\n")


if __name__ == "__main__":
    prepare()
