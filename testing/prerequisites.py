"""Optional prerequisites. Tests that lack one are skipped, with a hint on how to install it."""

import shutil
import subprocess
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import pytest

from testing.browser import browser_path
from testing.go import go_program
from testing.program import ProgramError

OPENSSL_HEADERS = Path("/usr/include/openssl/ssl.h")


def can_trace() -> bool:
    """Return whether strace is installed and permitted."""
    strace = shutil.which("strace")
    return bool(strace) and not subprocess.call([strace, "-o", "/dev/null", "true"])


needs_curl = pytest.mark.skipif(shutil.which("curl") is None, reason="needs curl")
needs_promtool = pytest.mark.skipif(shutil.which("promtool") is None, reason="needs promtool")
needs_tracing = pytest.mark.skipif(not can_trace(), reason="needs strace and permission to use it")
needs_openssl = pytest.mark.skipif(not OPENSSL_HEADERS.exists(), reason="needs OpenSSL's headers")

# Maps a word in a skip reason to whether it is installed, and to its Debian package.
PACKAGES = {
    "curl": (shutil.which("curl"), "curl"),
    "promtool": (shutil.which("promtool"), "prometheus"),
    "strace": (shutil.which("strace"), "strace"),
    "OpenSSL's headers": (OPENSSL_HEADERS.exists(), "libssl-dev"),
    "Go": (shutil.which("go"), "golang"),
    "Java": (shutil.which("java"), "default-jre-headless"),
    "Maven": (shutil.which("mvn"), "maven"),
    "fish": (shutil.which("fish"), "fish"),
    "zsh": (shutil.which("zsh"), "zsh"),
    "nginx": (shutil.which("nginx"), "nginx"),
    "haproxy": (shutil.which("haproxy"), "haproxy"),
    "Chromium": (browser_path(), "chromium"),
    "npm": (shutil.which("npm"), "npm"),
    "systemd": (shutil.which("systemd-analyze"), "systemd"),
    "etcdctl": (shutil.which("etcdctl"), "etcd-server etcd-client"),
    "redis-server": (shutil.which("redis-server"), "redis-server"),
    "mkfs.ext4": (shutil.which("mkfs.ext4"), "e2fsprogs"),
}


def grpcurl_path() -> Path:
    """Return the path of grpcurl, building it if necessary. Skip the test if that fails."""
    if found := shutil.which("grpcurl"):
        return Path(found)
    try:
        return go_program("grpcurl")
    except ProgramError as error:
        pytest.skip(f"grpcurl: {error}")


def summary(reasons: Iterable[str]) -> list[str]:
    """Return one line per skip reason, and a command that installs the missing packages."""
    counts = Counter(reasons)
    lines = [f"SKIPPED {count:4}  {reason}" for reason, count in counts.most_common()]
    packages, helped = [], 0
    for reason, count in counts.items():
        missing = [
            package
            for name, (is_there, package) in PACKAGES.items()
            if name in reason and not is_there
        ]
        packages += missing
        helped += count if missing else 0
    if packages:
        names = " ".join(sorted(set(packages)))
        lines.append(f"To run {helped} of them: apt-get install {names}")
    return lines
