"""Runs the fuzz targets that model the API on a few inputs, to keep their models current."""

from random import Random

import pytest

from tests.fuzz.targets import TARGETS

ETCD = [name for name in TARGETS if name.startswith("etcd-")]


@pytest.mark.parametrize("name", ["range", "keys", "write", "txn", "command", "compressed", *ETCD])
def test_native_code_agrees_with_the_model(name, tmp_path):
    with TARGETS[name](tmp_path) as run:
        for seed in range(300):
            run(Random(seed))
