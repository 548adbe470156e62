"""Reports the installed version and detects conflicting packages."""

import platform
from pathlib import Path

from regatta import __version__
from regatta.base.start_error import StartError

SITE = Path(__file__).parents[2]
# Packages that share files with regatta-kv, so that uninstalling either one removes those files.
# The first is the former name of regatta-kv, and the second is included in it.
SHARING = ("regatta", "regatta-client")


def warnings(site: Path = SITE) -> list[str]:
    """Return a warning if a conflicting package is installed in *site*, else an empty list."""
    found = [name for name in SHARING if any(site.glob(f"{name.replace('-', '_')}-*.dist-info"))]
    if not found:
        return []
    problem = f"{', '.join(found)} and regatta-kv share files: removing one breaks the other"
    remedy = f"run `pip uninstall {' '.join(found)} regatta-kv`, then install regatta-kv alone"
    return [f"{problem}; {remedy}"]


def explained(error: ModuleNotFoundError) -> StartError:
    """Explain a missing regatta_client module; re-raise the error for any other module."""
    if (error.name or "").partition(".")[0] != "regatta_client":
        raise error
    return StartError(
        "regatta_client is missing: uninstalling regatta-client removed the shared files",
        "Reinstall with `pip install --force-reinstall --no-deps regatta_kv-*.whl`.",
    )


def version_facts() -> dict[str, str]:
    """Return the versions of Regatta and Python, and the platform."""
    return {
        "version": __version__,
        "python_version": platform.python_version(),
        "platform": f"{platform.system().lower()}/{platform.machine()}",
    }


def version() -> str:
    """Return the output of `regatta version`."""
    return (
        "Copyright the Regatta authors, Apache License 2.0\n"
        "\n"
        "Regatta\n"
        "Version: {version}\n"
        "Python: {python_version} ({platform})"
    ).format_map(version_facts())
