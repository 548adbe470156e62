"""An upper bound on the restart of the broker, which the Kafka fault tests often kill."""

import time

from testing import fixtures
from testing.broker import Broker

shared_broker, broker = fixtures.shared_broker, fixtures.broker


def test_a_killed_broker_restarts_soon(broker: Broker) -> None:
    broker.create_topic("topic")
    broker.kill_9()
    begun_s = time.monotonic()
    broker.start()
    assert time.monotonic() - begun_s < 30
