"""A broker for the whole run, and the table of faults, which the run prints at its end."""

import itertools
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from testing import fixtures
from testing.broker import Broker
from testing.daemon import Certificate
from tests.integration.kafka.faults import Outcome, TopicDaemon
from tests.integration.kafka.records import Account, Writer

certificate = fixtures.certificate
shared_broker, broker = fixtures.shared_broker, fixtures.broker
topic_numbers = itertools.count(1)


@pytest.fixture
def topic() -> str:
    """The name of a topic that no other test uses; the test makes it."""
    return f"topic-{next(topic_numbers)}"


@pytest.fixture
def account() -> Account:
    """What the broker has committed of what the test has written."""
    return Account()


@pytest.fixture
def writer(broker: Broker, account: Account) -> Writer:
    """A producer that keeps the account."""
    return Writer(broker.address, account)


@pytest.fixture
def daemon_of(
    tmp_path: Path, broker: Broker, certificate: Certificate
) -> Iterator[Callable[..., TopicDaemon]]:
    """Return a function that makes a daemon, for the test to start: topics, then flags.

    *address* is that of another listener of the broker, *name* that of the daemon's folder.
    """
    made: list[TopicDaemon] = []

    def make(
        topics: Sequence[str], *flags: str, address: str = "", name: str = "daemon"
    ) -> TopicDaemon:
        known = (tmp_path / name, certificate, address or broker.address)
        made.append(TopicDaemon(*known, topics, *flags))
        return made[-1]

    yield make
    for daemon in made:
        daemon.kill_9()


@pytest.fixture
def report(request: pytest.FixtureRequest) -> Callable[[Outcome], None]:
    """Return a function that puts a line into the table."""
    table = request.node.user_properties
    return lambda outcome: table.append(("faults between topics and tables", outcome.text()))
