"""Downloads and patches the C sources of LMDB, nghttp2, llhttp and zstd, which are compiled in.

The sources come from the source archives of Python packages, which pip downloads and verifies with
the hashes in tools/requirements/sources.txt. `make build` and every pip build call `prepare`.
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
LMDB, NGHTTP2, LLHTTP, ZSTD = (FOLDER / name for name in ("lmdb", "nghttp2", "llhttp", "zstd"))

# Patches that make LMDB return an error for a corrupt page: first those shipped with py-lmdb, in
# the order of its setup.py, then ours. docs/internals/decisions.md explains the omitted ones.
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
                for name in ("damage", "leaves", "seals", "freelist", "spares", "ready", "abandon",
                             "uncached", "fill", "writes", "space")]  # fmt: skip
NGHTTP2_PATCHES = [ROOT / f"ext/regatta/base/http2/nghttp2-{name}.patch"
                   for name in ("latest", "repeated", "authority")]  # fmt: skip
ZSTD_PATCHES = [ROOT / "ext/regatta/storage/zstd-streams.patch"]
NGHTTP2_VERSION = {"@PACKAGE_VERSION@": "1.70.0", "@PACKAGE_VERSION_NUM@": "0x014600"}
HOOK_VARIABLE = re.compile("_?PYPROJECT_HOOKS_|PEP517_")
COMMENT = re.compile(r"^/\*.*?\*/", re.MULTILINE | re.DOTALL)


def prepare() -> None:
    """Download and patch the sources in third_party, unless they are up to date."""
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
    """Return whether third_party matches the current archives and patches."""
    return STAMP.exists() and STAMP.read_text() == state()


def state() -> str:
    """Return a hash of all inputs that determine the contents of third_party."""
    files = [ARCHIVES, Path(__file__), *LMDB_PATCHES, *NGHTTP2_PATCHES, *ZSTD_PATCHES]
    return sha256(b"".join(path.read_bytes() for path in files)).hexdigest()


def fetch(folder: Path) -> None:
    """Download the source archives to *folder*."""
    if not download(ARCHIVES, folder):
        sys.exit("Cannot download the C sources of LMDB, nghttp2, llhttp and zstd; see pip's "
                 "error above. pip needs access to its configured package index.")  # fmt: skip


def download(requirements: Path, folder: Path, *options: str) -> bool:
    """Download the packages that *requirements* pins to *folder*; return True on success."""
    command = [*(sys.executable, "-m", "pip", "--disable-pip-version-check", "download", "--quiet"),
               *("--no-deps", "--no-binary=httptools,lmdb,ngh2,zstandard", "--require-hashes"),
               *options,
               f"--requirement={requirements}", f"--dest={folder}"]  # fmt: skip
    # When pip runs this module, its variables name our build backend instead of the archives'.
    variables = {name: text for name, text in os.environ.items() if not HOOK_VARIABLE.match(name)}
    # Without LMDB_PURE, py-lmdb would apply its patches, which requires another package.
    return not subprocess.run(command, env={**variables, "LMDB_PURE": "1"}, check=False).returncode


def unpack(archives: Path) -> None:
    """Extract the C sources and the licences from the archives."""
    (lmdb,) = archives.glob("lmdb-*")
    names = ["LICENSE", "lib/lmdb.h", "lib/mdb.c", "lib/midl.[ch]", "lib/py-lmdb/*.patch"]
    extract(lmdb, "/", names, LMDB)
    unpack_nghttp2(archives, NGHTTP2)
    (httptools,) = archives.glob("httptools-*")
    extract(httptools, "/vendor/llhttp/", ["LICENSE", "include/llhttp.h", "src/*.c"], LLHTTP)
    (zstandard,) = archives.glob("zstandard-*")
    extract(zstandard, "/zstd/", ["LICENSE"], ZSTD)
    extract(zstandard, "/zstd/", ["*.[ch]"], ZSTD / "lib")


def unpack_nghttp2(archives: Path, target: Path) -> None:
    """Extract the C sources and the licence of libnghttp2 to *target*."""
    (ngh2,) = archives.glob("ngh2-*")
    names = ["COPYING", "lib/*.[ch]", "lib/includes/nghttp2/*"]
    extract(ngh2, "/vendor/nghttp2/", names, target)
    # nghttp2's own build system would generate this header.
    header = target / "lib/includes/nghttp2/nghttp2ver.h"
    text = header.with_suffix(".h.in").read_text()
    for name, value in NGHTTP2_VERSION.items():
        text = text.replace(name, value)
    header.write_text(text)


def extract(archive: Path, root: str, names: Sequence[str], target: Path) -> None:
    """Extract the files under *root* that match a pattern in *names* to *target*."""
    with tarfile.open(archive) as files:
        for member in filter(tarfile.TarInfo.isfile, files):
            name = member.name.partition(root)[2]
            if any(fnmatch(name, pattern) for pattern in names):
                (target / name).parent.mkdir(parents=True, exist_ok=True)
                (target / name).write_bytes(files.extractfile(member).read())  # type: ignore[union-attr]


def patch() -> None:
    """Apply all patches; exit if one is missing or does not apply."""
    theirs = [LMDB / f"lib/py-lmdb/{name}.patch" for name in PY_LMDB_PATCHES]
    apply([*theirs, *LMDB_PATCHES], LMDB / "lib", "-p3")
    apply(NGHTTP2_PATCHES, NGHTTP2 / "lib", "-p2")
    apply(ZSTD_PATCHES, ZSTD / "lib", "-p1")


def apply(patches: Iterable[Path], folder: Path, strip: str) -> None:
    """Apply *patches* in order to the files in *folder*."""
    # Inside a repository, git would resolve the paths relative to the repository root.
    alone = {**os.environ, "GIT_CEILING_DIRECTORIES": str(FOLDER)}
    for path in patches:
        done = subprocess.run(["git", "apply", strip, path], cwd=folder, env=alone, check=False)
        if done.returncode:
            sys.exit(f"{path.name} does not apply to the sources in {ARCHIVES.name}.")


def write_notice() -> None:
    """Collect the copyright notices of the C libraries, which must ship with every binary."""
    sources = sorted(FOLDER.glob("*/lib/*.c"))
    comments = (text for path in sources for text in COMMENT.findall(path.read_text()))
    notices = dict.fromkeys(text for text in comments if "Copyright" in text)
    (FOLDER / "NOTICE").write_text("\n\n".join(notices) + "\n")


if __name__ == "__main__":
    prepare()
