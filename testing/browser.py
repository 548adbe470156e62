"""A real browser for tests, and the accessibility checker axe-core."""

import os
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from testing.compiled import BUILD_S_MAX, locked
from testing.program import ProgramError

if TYPE_CHECKING:
    from playwright.sync_api import Browser

AXE = Path(__file__).parents[1] / "build/axe-4.14.2"
# Keep Chromium from making network requests of its own.
FLAGS = [
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-gpu",
    "--disable-quic",
    "--disable-sync",
    "--no-first-run",
]


def browser_path() -> str | None:
    """Return the path of Chromium, or None if it is not installed."""
    return shutil.which("chromium") or shutil.which("chromium-browser")


@contextmanager
def running_browser() -> "Iterator[Browser]":
    """Run headless Chromium. Raises ProgramError if it is not installed."""
    from playwright.sync_api import sync_playwright  # slow to import, and rarely needed

    path = browser_path()
    if path is None:
        raise ProgramError("needs Chromium")
    # Chromium's sandbox does not work as root.
    is_root = os.geteuid() == 0
    # It hangs with the libraries that `make sanitize` preloads.
    variables: dict[str, str | float | bool] = dict(os.environ)
    variables.pop("LD_PRELOAD", None)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=path, args=FLAGS, chromium_sandbox=not is_root, env=variables
        )
        yield browser
        browser.close()


def axe_source() -> str:
    """Return the axe-core script, downloading it on first use. Raises ProgramError on failure."""
    with locked(AXE):
        if not (AXE / "axe.min.js").exists():
            fetch_axe()
    return (AXE / "axe.min.js").read_text()


def fetch_axe() -> None:
    """Download the npm package of axe-core and extract the script."""
    if shutil.which("npm") is None:
        raise ProgramError("needs npm")
    package = f"axe-core@{AXE.name.rpartition('-')[2]}"
    done = subprocess.run(
        ["npm", "pack", "--silent", package],
        cwd=AXE,
        capture_output=True,
        text=True,
        timeout=BUILD_S_MAX,
    )
    if done.returncode != 0:
        raise ProgramError(f"npm cannot fetch {package}: {done.stderr}")
    with tarfile.open(AXE / done.stdout.strip()) as archive:
        script = archive.extractfile("package/axe.min.js")
        assert script is not None
        (AXE / "axe.min.js").write_bytes(script.read())
