"""An upper bound on the restart time of the broker, which the Kafka fault tests often kill."""

import time

from testing import fixtures
from testing.broker import Broker

shared_broker, broker = fixtures.shared_broker, fixtures.broker


def test_killed_broker_restarts_quickly(broker: Broker) -> None:
    broker.create_topic("topic")
    broker.kill_9()
    begun_s = time.monotonic()
    broker.start()
    assert time.monotonic() - begun_s < 30
