"""Optional prerequisites. Tests that lack one are skipped, with a hint on how to install it."""

import shutil
import subprocess
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import pytest

from testing.go import go_program
from testing.program import ProgramError

OPENSSL_HEADERS = Path("/usr/include/openssl/ssl.h")
INSTALLED = Path(__file__).parents[1] / "build/conda-forge/.installed"


def can_trace() -> bool:
    """Return whether strace is installed and permitted."""
    strace = shutil.which("strace")
    return bool(strace) and not subprocess.call([strace, "-o", "/dev/null", "true"])


needs_curl = pytest.mark.skipif(shutil.which("curl") is None, reason="needs curl")
needs_promtool = pytest.mark.skipif(shutil.which("promtool") is None, reason="needs promtool")
needs_tracing = pytest.mark.skipif(not can_trace(), reason="needs strace and permission to use it")
needs_openssl = pytest.mark.skipif(not OPENSSL_HEADERS.exists(), reason="needs OpenSSL's headers")


def grpcurl_path() -> Path:
    """Return the path of grpcurl, building it if necessary. Skip the test if that fails."""
    if found := shutil.which("grpcurl"):
        return Path(found)
    try:
        return go_program("grpcurl")
    except ProgramError as error:
        pytest.skip(f"grpcurl: {error}")


def summary(reasons: Iterable[str]) -> list[str]:
    """Return one line per skip reason, which .ci/release-check reads, and a hint."""
    counts = Counter(reasons)
    lines = [f"SKIPPED {count:4}  {reason}" for reason, count in counts.most_common()]
    if lines and not INSTALLED.exists():
        lines.append("`make test-programs` installs the missing programs; see tests/README.md.")
    return lines
