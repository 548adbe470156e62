"""Each attack costs the daemon bounded memory, and no request of another client fails."""

from collections.abc import Iterator

import pytest

from testing.daemon import Daemon
from tests.faults.abuse.attacks import ATTACKS, Attack, watch
from tests.faults.abuse.watch import prepared_daemon


@pytest.fixture(scope="module")
def daemon(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Daemon]:
    with prepared_daemon(tmp_path_factory.mktemp("daemon")) as daemon:
        yield daemon


@pytest.mark.parametrize("attack", ATTACKS, ids=[attack.name for attack in ATTACKS])
@pytest.mark.long
def test_attack_uses_bounded_memory_and_other_clients_are_served(
    daemon: Daemon, attack: Attack
) -> None:
    outcome, watched = watch(daemon, attack)
    assert watched.peak_bytes - watched.before_bytes <= attack.growth_bytes_max, outcome
    assert watched.failures == []
    assert watched.responses > 0
    assert attack.expected in outcome
