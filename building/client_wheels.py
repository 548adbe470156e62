"""Makes the two wheels of the Python client: one for any system, and one with its compiled modules.

Usage: python -m building.client_wheels DIRECTORY, after `make build`.
"""

import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path
from tempfile import TemporaryDirectory

from auditwheel.wheeltools import InWheel

from building.sources import NGHTTP2
from building.sources import ROOT

CLIENT = ROOT / "clients/python"
ANY = "py3-none-any"


def make_plain(directory: Path) -> Path:
    """Make the wheel that has only Python, and return its path."""
    with TemporaryDirectory() as place:
        # The backend packs all files of the package, also what `make build` has put there.
        source = shutil.copytree(CLIENT, f"{place}/client", ignore=shutil.ignore_patterns("*.so"))
        command = [sys.executable, "-m", "build", "--no-isolation", "--wheel"]
        subprocess.run([*command, f"--outdir={directory}", source], check=True)
    (wheel,) = directory.glob(f"regatta_client-*-{ANY}.whl")
    return wheel


def make_compiled(plain: Path) -> None:
    """Make a copy of that wheel with the modules that are compiled for this Python."""
    python = f"cp{sys.version_info.major}{sys.version_info.minor}"
    tag = f"{python}-{python}{sys.abiflags}-{sysconfig.get_platform().replace('-', '_')}"
    modules = list(CLIENT.glob(f"regatta_client/*{sysconfig.get_config_var('EXT_SUFFIX')}"))
    if not modules:
        sys.exit("The client is not compiled: `make build` does that")
    with InWheel(plain, plain.with_name(plain.name.replace(ANY, tag))) as unpacked:
        for module in modules:
            shutil.copy(module, unpacked / "regatta_client")
        (info,) = unpacked.glob("*.dist-info")
        (info / "licenses/nghttp2").mkdir(parents=True)
        shutil.copy(NGHTTP2 / "COPYING", info / "licenses/nghttp2")
        text = (info / "WHEEL").read_text().replace(ANY, tag)
        (info / "WHEEL").write_text(text.replace("Purelib: true", "Purelib: false"))


if __name__ == "__main__":
    make_compiled(make_plain(Path(sys.argv[1]).resolve()))
