"""Starts the consumer of Kafka topics, according to the node's settings."""

import asyncio
import logging
from functools import partial

from regatta.base import effects
from regatta.base.errors import Outcome, Reason, Unavailable
from regatta.config import KafkaSettings
from regatta.kafka.client import (
    BrokerAdmin,
    check_client,
    client_properties,
    verification_warning,
    wait_for_topics,
)
from regatta.kafka.consumer import Consumer
from regatta.kafka.decoder import Decoder
from regatta.kafka.descriptions import describe
from regatta.pb.regatta_pb2 import RefillTableResponse, TopicProblem
from regatta.server.admin import NodeStatus
from regatta.tables.engine import Engine


class Topics:
    """The topics that a node consumes. Connects to brokers only when a method needs it."""

    def __init__(self, kafka: KafkaSettings) -> None:
        """Raise StartError for properties and files that cannot be used."""
        self._names = kafka.topics
        self._must_be_there = kafka.check_topics
        self._ttls_ms = {name: int(ttl_s * 1000) for name, ttl_s in kafka.ttls}
        self._properties = client_properties(
            brokers=[str(address) for address in kafka.brokers],
            group_id=kafka.group_id,
            timeout_s=kafka.timeout_s,
            tls=kafka.tls,
            given=kafka.properties,
        )
        check_client(self._properties, kafka.properties)
        self._settings, self._registry = kafka.topic_settings, kafka.registry
        Decoder(self._settings, self._registry).check()
        self._consumer: Consumer | None = None

    async def wait(self, log: logging.Logger, view: NodeStatus) -> None:
        """Wait until every topic has a partition, if the settings ask for that."""

        def show(text: str) -> None:
            if text != view.phase:
                log.info("%s", text)
            view.phase = text

        if self._must_be_there:
            await wait_for_topics(self._properties, self._names, show)

    def consume(self, engine: Engine) -> Consumer:
        """Start consuming in a background thread."""
        if warning := verification_warning(self._properties):
            logging.getLogger("regatta.consumer").warning("%s", warning)
        admin = BrokerAdmin(self._properties)
        consumer = self._consumer = Consumer(
            self._properties,
            self._names,
            engine,
            asyncio.get_running_loop(),
            partial(describe, admin),
            self._ttls_ms,
            self._settings,
            self._registry,
        )
        consumer.start()
        return consumer

    def problems(self) -> list[TopicProblem]:
        """Return the problems of the topics."""
        return self._consumer.problems() if self._consumer else []

    async def refill(self, table: bytes, force: bool) -> RefillTableResponse:
        """Replace a topic's table by what the topic has now. Raises RegattaError."""
        if self._consumer is None:
            raise Unavailable(
                "the node is starting", reason=Reason.NODE_STARTING, outcome=Outcome.NOT_APPLIED
            )
        with effects.single_step():  # the consumer's threads propose the refill
            return RefillTableResponse(**(await self._consumer.refill(table, force))._asdict())
