"""Which version is installed, and what is wrong with its installation."""

import platform
from pathlib import Path

from regatta import __version__
from regatta.base.errors import StartError

SITE = Path(__file__).parents[2]
# Packages that share files with this one: pip removes these with either.
# The first was the name of regatta-kv before, and the second is a part of it.
SHARING = ("regatta", "regatta-client")


def warnings(site: Path = SITE) -> list[str]:
    """Return a warning if such packages are installed in *site*, and none if all is well."""
    found = [name for name in SHARING if any(site.glob(f"{name.replace('-', '_')}-*.dist-info"))]
    if not found:
        return []
    problem = f"{', '.join(found)} and regatta-kv share files: removing one breaks the other"
    remedy = f"run `pip uninstall {' '.join(found)} regatta-kv`, then install regatta-kv alone"
    return [f"{problem}; {remedy}"]


def explained(error: ModuleNotFoundError) -> StartError:
    """Return what to do about a module that went with such a package; raise any other error."""
    if (error.name or "").partition(".")[0] != "regatta_client":
        raise error
    return StartError(
        "regatta_client is missing: it went with the package regatta-client, which shares it",
        "`pip install --force-reinstall --no-deps regatta_kv-*.whl` brings it back.",
    )


def version() -> str:
    """Return what `regatta version` prints."""
    system, machine = platform.system().lower(), platform.machine()
    return (
        "Copyright the Regatta authors, Apache License 2.0\n"
        "\n"
        "Regatta\n"
        f"Version: {__version__}\n"
        f"Python: {platform.python_version()} ({system}/{machine})"
    )
