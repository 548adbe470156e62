"""Builds and validates librdkafka's properties, and waits for missing topics.

librdkafka removes brokers that are missing in a metadata response. If all are missing, for example
because the only broker was paused, the client waits forever, since it has no broker to ask. So
every client is checked with check_brokers(), and replaced in that case.
"""

import asyncio
import json
import logging
import re
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from regatta.base import clock
from regatta.base.errors import StartError, Unavailable
from regatta.base.files import hint_on_missing
from regatta.base.pem import PemFile
from regatta.base.waiting import Backoff
from regatta.config.kafka_properties import TlsFiles, without_secrets
from regatta.kafka.trust import with_trust_anchors

setup_timeout_ms_min, setup_timeout_ms_max = 1_000, 2**31 - 1  # librdkafka's limits
ask_interval_s = 5.0  # between requests for missing topics
ask_timeout_s_min, ask_timeout_s_max = 2.0, 30.0  # for one response
silent_s_max = 600.0  # time without a response before the admin client is replaced
admin_statistics_ms = 1_000
statistics_ms_max = 60_000  # since only the statistics show that a client must be replaced
metadata_timeout_s = 5.0
coordinator_wait_s_max = 10.0  # time without a group coordinator before the client is recreated

# Defaults that --kafka.property can change.
DEFAULTS = {
    "client.id": "regatta",
    "isolation.level": "read_committed",
    "allow.auto.create.topics": "false",
    "session.timeout.ms": "10000",
    "heartbeat.interval.ms": "3000",
    "topic.metadata.refresh.interval.ms": "10000",  # until new partitions are noticed
    "reconnect.backoff.ms": "500",  # doubled up to 10 s while a broker is unreachable
    "fetch.max.bytes": "10000000",
    "fetch.queue.backoff.ms": "10",  # between checks of a full queue
    "queued.max.messages.kbytes": "65536",  # fetched in advance, for each partition
    "statistics.interval.ms": "5000",
}
# Properties that the consumer depends on, so --kafka.property rejects them.
FIXED = {
    "enable.auto.commit": "false",
    "enable.auto.offset.store": "false",
    "auto.offset.reset": "error",
    "enable.partition.eof": "true",
    "partition.assignment.strategy": "range,roundrobin",
    "group.protocol": "classic",  # the other protocol assigns partitions one by one
}
TLS_FLAGS = {
    "ssl.ca.location": "--kafka.server-cert-filename",
    "ssl.certificate.location": "--kafka.client-cert-filename",
    "ssl.key.location": "--kafka.client-key-filename",
}
CREATION_FAILED = "Failed to create consumer: "
NO_MECHANISM = re.compile(r"(?:No provider for|Unsupported) SASL mechanism:? ([^:]*)")
MECHANISMS = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER"
# For clients whose errors are reported elsewhere, so that librdkafka logs nothing.
QUIET = {"log_level": "0"}
SILENT = logging.Logger("regatta.kafka.silent", logging.CRITICAL + 1)


def client_properties(
    brokers: Sequence[str],
    group_id: str,
    timeout_s: float,
    tls: TlsFiles | None,
    given: Mapping[str, str],
) -> dict[str, str]:
    """Return the properties for the consumer's librdkafka.

    *timeout_s* limits the set-up of a connection; librdkafka's minimum is a second. *given* are the
    properties from --kafka.property, which override defaults.
    """
    timeout_ms = min(max(round(timeout_s * 1000), setup_timeout_ms_min), setup_timeout_ms_max)
    properties = {
        **DEFAULTS,
        "socket.connection.setup.timeout.ms": str(timeout_ms),
        **(tls_properties(tls) if tls else {}),
        **given,
        "bootstrap.servers": ",".join(brokers),
        "group.id": group_id,
        **FIXED,
    }
    interval_ms = properties["statistics.interval.ms"].strip()
    if interval_ms.isdecimal() and not 0 < int(interval_ms) <= statistics_ms_max:  # 0 means never
        properties["statistics.interval.ms"] = str(statistics_ms_max)
    return properties


def tls_properties(files: TlsFiles) -> dict[str, str]:
    """Return the properties for TLS with a client certificate.

    The brokers' certificate chain is verified, but not their host names.
    """
    return {
        "security.protocol": "ssl",
        "ssl.ca.location": str(files.ca),
        "ssl.certificate.location": str(files.certificate),
        "ssl.key.location": str(files.key),
        "ssl.endpoint.identification.algorithm": "none",
    }


def verification_warning(properties: Mapping[str, str]) -> str:
    """Return a warning if a client uses TLS without verifying who its brokers are, or ""."""

    def value_of(name: str) -> str:
        return properties.get(name, "").strip().lower()

    if not value_of("security.protocol").endswith("ssl"):
        return ""
    if value_of("enable.ssl.certificate.verification") in ("false", "f", "0"):
        return (
            "the certificates and host names of the Kafka brokers are not verified, so anybody can "
            "pose as a broker: remove the property enable.ssl.certificate.verification"
        )
    if value_of("ssl.endpoint.identification.algorithm") == "none":
        return (
            "the host names of the Kafka brokers are not verified, so any holder of a certificate "
            "from their CA can pose as a broker: set "
            "--kafka.property=ssl.endpoint.identification.algorithm=https"
        )
    return ""


def new_consumer(properties: Mapping[str, Any], **options: Any) -> Consumer:
    """Create a client for reading topics. Raises KafkaException."""
    with with_trust_anchors(properties) as complete:
        return Consumer(complete, **options)


def check_client(properties: Mapping[str, str], given: Mapping[str, str]) -> None:
    """Create a client to check the properties; it connects to nothing.

    Raises StartError (a usage error) that names the flag at fault: a TLS file flag, or
    --kafka.property for *given* properties.
    """
    # Without brokers, so that close() does not wait for a DNS look-up.
    alone = {name: value for name, value in properties.items() if name != "bootstrap.servers"}
    try:
        Consumer(alone, logger=SILENT).close()
    except KafkaException as error:
        text = error.args[0].str().removeprefix(CREATION_FAILED)
    except (TypeError, ValueError, AttributeError) as error:
        text = str(error)  # from the checks of confluent_kafka itself
    else:
        return
    for name, flag in TLS_FLAGS.items():
        if text.startswith(f"{name} ") and name not in given:
            raise wrong_file(flag, Path(properties[name]), text)
    if found := NO_MECHANISM.match(text):
        raise wrong_mechanism(found[1], given)
    text = " ".join(without_secrets(text, given).split())
    if "JAAS" in text:
        remedy = f"Set sasl.username, sasl.password, and sasl.mechanism to {MECHANISMS}."
        raise StartError("--kafka.property: sasl.jaas.config is only for Java", remedy, usage=True)
    raise StartError(
        f"--kafka.property: {text}" if given else f"cannot create the Kafka client: {text}",
        "librdkafka validates the properties; see docs/kafka.md for where they are listed.",
        usage=True,
    )


def wrong_mechanism(name: str, given: Mapping[str, str]) -> StartError:
    """Return a clear error for a SASL mechanism that librdkafka does not have."""
    problem = f"the SASL mechanism {name} is not supported"
    if not given.keys() & {"sasl.mechanism", "sasl.mechanisms"}:
        problem = f"sasl.mechanism is not set, and its default {name} (Kerberos) is not supported"
    remedy = f"Set sasl.mechanism to {MECHANISMS}, in capitals; see docs/kafka.md."
    return StartError(f"--kafka.property: {problem}", remedy, usage=True)


def wrong_file(flag: str, path: Path, text: str) -> StartError:
    """Return a clear error for a TLS file that librdkafka rejects with the message *text*."""
    is_key = flag == TLS_FLAGS["ssl.key.location"]
    try:
        found = PemFile(path)
    except OSError as error:
        problem = f"cannot read {path}: {error.strerror}{hint_on_missing(path)}"
        remedy = "Specify a readable file."
    else:
        fault = found.fault("private key" if is_key else "certificate")
        if "mismatch" in text:
            problem = f"{path} does not match the certificate"
            remedy = "Specify the key of the first certificate in --kafka.client-cert-filename."
        elif is_key:
            problem = f"{path} {fault or 'is not a readable PEM private key'}"
            remedy = "If the key is encrypted, add --kafka.property ssl.key.password=…"
        elif fault:
            problem, remedy = f"{path} {fault}", "Specify a PEM file."
        else:
            problem = f"{path} has a certificate that is damaged or does not start on its own line"
            remedy = "Start each -----BEGIN on a new, unindented line, and save the file as UTF-8."
    return StartError(f"{flag}: {problem}", remedy, usage=True)


async def wait_for_topics(
    properties: Mapping[str, str], topics: Sequence[str], on_waiting: Callable[[str], None]
) -> None:
    """Return once each of *topics* has a partition; this creates no topics.

    *on_waiting* is called initially and after every request, with a line that says what is missing
    and why. The coroutine may be cancelled at any time; a pending request then times out within
    30 s.
    """
    search = TopicSearch(properties, topics)
    on_waiting(search.describe())
    while True:
        await in_daemon_thread(search.ask)
        if not search.missing:
            return
        on_waiting(search.describe())
        await asyncio.sleep(ask_interval_s)


class TopicSearch:
    """A search for topics that have no partition yet."""

    def __init__(self, properties: Mapping[str, str], topics: Sequence[str]) -> None:
        self.missing = list(topics)
        # Short at first, to report soon why there is no response, then longer for slow brokers.
        self._timeout = Backoff(ask_timeout_s_min, ask_timeout_s_max)
        self._problem = ""
        self._admin = BrokerAdmin(properties)

    def ask(self) -> None:
        """Ask the brokers for the missing topics; blocks up to 30 s."""
        client = self._admin.client()
        try:
            self.missing = [
                partition
                for partition in self.missing
                if not self._has_partition(client, partition)
            ]
        except KafkaException as error:
            client.poll(0)  # may report a better reason
            self._problem = self._admin.last_error or error.args[0].str()
            self._timeout.grow()
        else:
            self._problem = ""
            self._admin.note_response()
        if not self.missing:
            self._admin.close()

    def describe(self) -> str:
        """Return one line about what is missing."""
        found = f"waiting for a partition of {', '.join(self.missing)}"
        return f"{found}: {self._problem}" if self._problem else found

    def _has_partition(self, client: AdminClient, topic: str) -> bool:
        return bool(client.list_topics(topic, self._timeout.current_s).topics[topic].partitions)


async def in_daemon_thread(work: Callable[[], None]) -> None:
    """Run *work* in a daemon thread, so that it delays neither cancellation nor process exit."""
    done: Future[None] = Future()
    done.set_running_or_notify_cancel()

    def run() -> None:
        try:
            work()
            done.set_result(None)
        except Exception as error:
            done.set_exception(error)

    threading.Thread(target=run, name="regatta-kafka-topics", daemon=True).start()
    await asyncio.wrap_future(done)


class BrokerAdmin:
    """An admin client that is reused between requests. It is thread-safe.

    Each new client authenticates again, and with OAUTHBEARER fetches its own token.
    """

    def __init__(self, properties: Mapping[str, str]) -> None:
        """Connect like the consumer with these *properties*, when the first request is made."""
        self._properties = properties
        self._lock = threading.Lock()
        self._client: AdminClient | None = None
        self._reports = ClientEvents()
        self._response_s = 0.0

    def client(self) -> AdminClient:
        """Return the client, replacing it first if it cannot recover by itself."""
        with self._lock:
            if self._client is None or not self._is_usable(self._client):
                self._reports, self._response_s = ClientEvents(), clock.monotonic()
                with with_trust_anchors(self._properties) as properties:
                    self._client = AdminClient(
                        {**properties, **QUIET, "statistics.interval.ms": admin_statistics_ms},
                        logger=SILENT,
                        error_cb=self._reports.on_error,
                        stats_cb=self._reports.on_statistics,
                    )
            return self._client

    def _is_usable(self, client: AdminClient) -> bool:
        try:
            client.poll(0)
            check_brokers(json.loads(self._reports.statistics))
        except (KafkaException, Unavailable):
            return False
        # Only a new client reads renewed TLS files.
        return clock.monotonic() - self._response_s < silent_s_max

    @property
    def last_error(self) -> str:
        """The last error that the client has reported since the last response, or ""."""
        return self._reports.error

    def note_response(self) -> None:
        """Record that a broker has responded to the client."""
        self._response_s, self._reports.error = clock.monotonic(), ""

    def close(self) -> None:
        """Release the client. It disconnects when no request uses it any more."""
        with self._lock:
            self._client = None


class ClientEvents:
    """A client's latest reports. Stored separately so that no reference cycle keeps it alive."""

    def __init__(self) -> None:
        self.error, self.statistics = "", "{}"

    def on_error(self, error: KafkaError) -> None:
        """Store an error, unless it only summarizes earlier ones."""
        if not self.error or error.code() != KafkaError._ALL_BROKERS_DOWN:
            self.error = error.str()

    def on_statistics(self, text: str) -> None:
        """Store the statistics as JSON."""
        self.statistics = text


def partitions_in(client: Consumer, topic: str) -> list[int]:
    """Ask for all partitions of a topic. Raises KafkaException, or Unavailable if it has none."""
    found = client.list_topics(topic, metadata_timeout_s).topics[topic]
    if not found.partitions:
        reason = found.error.str() if found.error else "it has no partitions"
        raise Unavailable(f"topic {topic} cannot be read: {reason}")
    return sorted(found.partitions)


def check_brokers(statistics: Mapping[str, Any]) -> None:
    """Raise Unavailable if a client's statistics, which may be empty, name no broker to ask."""
    # The connection to the group coordinator does not count: its source is "logical".
    sources = {broker["source"] for broker in statistics.get("brokers", {}).values()}
    if statistics and not sources & {"configured", "learned"}:
        raise Unavailable("the client has lost all brokers")


def check_coordinator(statistics: Mapping[str, Any]) -> None:
    """Raise Unavailable if the client has found no group coordinator for too long."""
    group = statistics.get("cgrp", {})
    if group.get("state", "up") != "up" and group["stateage"] > coordinator_wait_s_max * 1_000:
        raise Unavailable(
            f"the group coordinator was not found for {group['stateage'] / 1_000:.0f} s"
        )
