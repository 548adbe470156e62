"""No attack delays another client for long, and silent connections are closed on time."""

from collections.abc import Iterator

import pytest

from testing.daemon import Daemon
from testing.hostile_http2 import Endpoint
from tests.faults.abuse import attacks
from tests.faults.abuse.watch import prepared_daemon

CALL_S_MAX = 5
SILENCE_S_MAX = 15  # The daemon's limit is 10 s.


@pytest.fixture(scope="module")
def daemon(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Daemon]:
    with prepared_daemon(tmp_path_factory.mktemp("daemon")) as daemon:
        yield daemon


@pytest.mark.parametrize("attack", attacks.ATTACKS, ids=lambda attack: attack.name)
def test_attack_does_not_delay_other_client(daemon: Daemon, attack: attacks.Attack) -> None:
    outcome, watched = attacks.watch(daemon, attack)
    assert watched.responses > 0
    assert watched.slowest_s < CALL_S_MAX, outcome


def test_silent_connections_are_closed_on_time(daemon: Daemon) -> None:
    connections = attacks.open_silent(Endpoint.of(daemon))
    assert attacks.count_closed(connections, SILENCE_S_MAX) == len(connections)
