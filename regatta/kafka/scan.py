"""Reads a topic in the background, without storing its records."""

import json
import logging
import threading
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from confluent_kafka import OFFSET_BEGINNING, KafkaException, Message, TopicPartition

from regatta.base._scheduling import run_in_background
from regatta.base.errors import RegattaError
from regatta.config.topic_settings import TopicSettings
from regatta.kafka.client import check_brokers, new_consumer
from regatta.kafka.decoder import DecodedPart, Decoder
from regatta.kafka.patience import patient_parts
from regatta.kafka.polling import SECOND_CLIENT, poll

log = logging.getLogger("regatta.consumer")


class ClientProperties(NamedTuple):
    """The properties of the clients for the brokers and for the Schema Registry."""

    brokers: Mapping[str, Any]
    registry: Mapping[str, str]


class TopicScan:
    """A thread with its own Kafka client and decoding process. Subclasses inspect the records."""

    purpose = ""  # completes "cannot …" in the log

    def __init__(
        self, access: ClientProperties, settings: TopicSettings, starts: Mapping[int, int]
    ) -> None:
        """*starts* has the first offset of each partition to read; 0 means the oldest record."""
        self.starts, self._access, self._settings = starts, access, settings
        self._decoder = Decoder([settings], access.registry, is_inspecting=True)
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="regatta-kafka-scan", daemon=True)

    @property
    def is_over(self) -> bool:
        """Whether the scan has finished, successfully or not."""
        return not self._thread.is_alive()

    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def cancel(self) -> None:
        """Make the thread exit soon."""
        self._stopping.set()

    def join(self) -> None:
        """Wait for the thread to exit."""
        self._thread.join()

    def inspect(self, messages: list[Message]) -> bool:
        """Process the records and end events of a poll; return whether the scan is complete."""
        raise NotImplementedError

    def parts(self, messages: list[Message]) -> Iterator[DecodedPart]:
        """Decode records. Raises Unavailable if the registry or the decoder keep failing."""
        return patient_parts(self._decoder, self._settings.topic, messages, self._stopping)

    def _run(self) -> None:
        run_in_background()
        try:
            self._scan()
        except Exception as error:
            trace = None if isinstance(error, KafkaException | RegattaError) else error
            if not self._stopping.is_set():
                text = "topic %s: cannot %s now: %s"
                log.warning(text, self._settings.topic, self.purpose, error, exc_info=trace)
        finally:
            self._decoder.close()

    def _scan(self) -> None:
        statistics: dict[str, Any] = {}
        client = new_consumer(
            dict(self._access.brokers) | SECOND_CLIENT,
            logger=log.getChild("client"),
            stats_cb=lambda text: statistics.update(json.loads(text)),
        )
        try:
            client.assign(
                [
                    TopicPartition(self._settings.topic, partition, start or OFFSET_BEGINNING)
                    for partition, start in self.starts.items()
                ]
            )
            while not self._stopping.is_set() and not self.inspect(poll(client)):
                check_brokers(statistics)
        finally:
            client.close()
