"""A certificate for all tests of the port."""

from pathlib import Path

import pytest

from tests.unit.server.net.nodes import write_certificate


@pytest.fixture(scope="session")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    return write_certificate(tmp_path_factory.mktemp("tls"))
