"""Starts, pauses and kills a real Apache Kafka broker on the loopback interface.

Maven downloads the broker once; later runs need no network.
"""

import contextlib
import os
import signal
import subprocess
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from confluent_kafka.cimpl import NewPartitions, NewTopic

from testing import java
from testing.broker_certificates import BrokerCertificates
from testing.compiled import BUILD_S_MAX, locked
from testing.daemon import free_port
from testing.program import Program, ProgramError
from testing.toolchains import missing_tools
from testing.waiting import TIMEOUT_S, wait_until

POM_PATH = Path(__file__).parent / "pom.xml"
CLASS_PATH_PATH = Path(__file__).parents[1] / "build" / "kafka" / "class-path"

NO_COORDINATOR = {
    KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.NOT_COORDINATOR,
}

# Settings of a topic that is compacted as early as possible.
COMPACTED = {
    "cleanup.policy": "compact",
    "segment.bytes": str(1 << 20),
    "segment.ms": "10",
    "min.cleanable.dirty.ratio": "0.01",
    "min.compaction.lag.ms": "0",
    "max.compaction.lag.ms": "100",
    "delete.retention.ms": "0",
}

USER, PASSWORD = "regatta", "a secret"
MESSAGE_BYTES_MAX = 4 << 20

JAVA = (
    *("java", "-Xmx512m", "-Xms128m", *java.QUICK),
    *(
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        "-Dorg.slf4j.simpleLogger.showDateTime=true",
    ),
)


def missing_programs() -> str:
    """Return the names of the required programs that are absent or too old, or ""."""
    return missing_tools("java", "mvn")


def class_path(pom_path: Path = POM_PATH, path: Path = CLASS_PATH_PATH) -> str:
    """Return the class path of the broker or of another project, downloading it on first use.

    It is cached in the file *path*.
    """
    with locked(path.parent):
        if not _is_fetched(pom_path, path):
            maven("-f", pom_path, "dependency:build-classpath", f"-Dmdep.outputFile={path}")
            path.touch()  # Maven does not rewrite an unchanged file
    return path.read_text().strip()


def maven(*arguments: str | Path) -> None:
    """Run Maven. Raises ProgramError."""
    done = subprocess.run(
        ["mvn", "-q", "-B", *arguments],
        env=os.environ | java.MAVEN,
        capture_output=True,
        text=True,
        timeout=BUILD_S_MAX,
    )
    if done.returncode != 0:
        raise ProgramError(f"Maven failed:\n{done.stdout}{done.stderr}")


def _is_fetched(pom_path: Path, path: Path) -> bool:
    if not path.exists():
        return False
    is_newest = path.stat().st_mtime >= pom_path.stat().st_mtime
    return is_newest and all(map(os.path.exists, path.read_text().strip().split(":")))


class Broker(Program):
    """A single-node Kafka cluster: broker and controller in one process, with its own data.

    It has three listeners: plaintext, TLS with client certificates, and password (SASL PLAIN,
    without TLS). The ports stay the same across restarts.
    """

    def __init__(self, directory: Path) -> None:
        """Keep all files under *directory*, which must exist."""
        super().__init__(directory)
        self.certificates = BrokerCertificates.make(directory)
        self.port = free_port()
        self.tls_port = free_port()
        self.password_port = free_port()
        self._controller_port = free_port()
        self._properties_path = directory / "server.properties"
        self._admin: AdminClient | None = None

    @property
    def address(self) -> str:
        """The address of the plaintext listener."""
        return f"127.0.0.1:{self.port}"

    @property
    def tls_address(self) -> str:
        """The address of the TLS listener."""
        return f"127.0.0.1:{self.tls_port}"

    @property
    def password_address(self) -> str:
        """The address of the password listener."""
        return f"127.0.0.1:{self.password_port}"

    # --- The process -----------------------------------------------------------------------------

    def start(self) -> None:
        """Start the broker and wait until it responds. The first start formats its storage."""
        if not self._properties_path.exists():
            self._format()
        self._run("kafka.Kafka", str(self._properties_path))
        self._wait_until_it_responds()

    def pause(self) -> None:
        """Pause the process. Its connections stay open but get no responses."""
        self.process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Resume a paused process."""
        self.process.send_signal(signal.SIGCONT)

    def lose_records(self, topic: str) -> None:
        """Truncate partition 0 by half, as a power loss might. The broker must be stopped."""
        (segment,) = (self.directory / "data" / f"{topic}-0").glob("*.log")
        os.truncate(segment, segment.stat().st_size // 2)

    def recover(self) -> None:
        """Make sure that the broker runs, even if the previous test failed halfway."""
        self._admin = None  # the old client may have marked all brokers as down
        if self.is_running():
            self.resume()
        else:
            self.start()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.kill_9()

    def _run(self, main_class: str, *arguments: str) -> None:
        self.run([*JAVA, "-cp", class_path(), main_class, *arguments], self.directory)

    def _format(self) -> None:
        self._properties_path.write_text(
            "".join(f"{key}={value}\n" for key, value in self._properties().items())
        )
        arguments = ("format", "-t", "regatta-test-cluster-0", "-c", str(self._properties_path))
        self._run("kafka.tools.StorageTool", *arguments)
        if self.wait_for_end(TIMEOUT_S) != 0:
            raise ProgramError(f"cannot format the broker's storage:\n{self.stderr}")

    def _wait_until_it_responds(self) -> None:
        def responds() -> bool:
            if not self.is_running():
                raise ProgramError(f"the broker exited while starting:\n{self.stderr}")
            with contextlib.suppress(KafkaException):
                return bool(self.admin.list_topics(timeout=0.5).brokers)
            return False

        wait_until(responds, lambda: f"the broker does not respond:\n{self.stderr}")

    def _properties(self) -> dict[str, object]:
        listeners = {
            "PLAINTEXT": self.port,
            "SSL": self.tls_port,
            "SASL_PLAINTEXT": self.password_port,
            "CONTROLLER": self._controller_port,
        }
        urls = [f"{name}://127.0.0.1:{port}" for name, port in listeners.items()]
        module = "org.apache.kafka.common.security.plain.PlainLoginModule"
        return {
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.quorum.voters": f"1@127.0.0.1:{self._controller_port}",
            "controller.listener.names": "CONTROLLER",
            "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,"
            "SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
            "listeners": ",".join(urls),
            "advertised.listeners": ",".join(urls[:3]),
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.certificates.broker_path,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.certificates.authority_path,
            "ssl.client.auth": "required",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.sasl_plaintext.plain.sasl.jaas.config": (
                f'{module} required user_{USER}="{PASSWORD}";'
            ),
            "log.dirs": self.directory / "data",
            "auto.create.topics.enable": "false",
            "message.max.bytes": MESSAGE_BYTES_MAX,
            # There are no other brokers to replicate to.
            "offsets.topic.replication.factor": 1,
            "offsets.topic.num.partitions": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.num.partitions": 1,
            "transaction.state.log.min.isr": 1,
            # Detect group membership changes and a restart after a kill quickly. The broker session
            # is longer: if it expires on a busy machine, clients are told that there is no broker.
            "group.initial.rebalance.delay.ms": 0,
            "group.min.session.timeout.ms": 100,
            "broker.session.timeout.ms": 5000,
            "broker.heartbeat.interval.ms": 200,
            "controlled.shutdown.enable": "false",
            # Compact topics and remove deleted topics quickly.
            "log.cleaner.backoff.ms": 100,
            "log.cleaner.dedupe.buffer.size": 4 << 20,
            "log.segment.delete.delay.ms": 500,
            "num.network.threads": 2,
            "num.io.threads": 2,
        }

    # --- Topics ----------------------------------------------------------------------------------

    @property
    def admin(self) -> AdminClient:
        """A client that manages topics and groups."""
        if self._admin is None:
            # Reconnect often while the broker is starting.
            quick = {"reconnect.backoff.ms": 50, "reconnect.backoff.max.ms": 100, "log_level": 0}
            self._admin = AdminClient({"bootstrap.servers": self.address, **quick})
        return self._admin

    def create_topic(
        self, topic: str, partition_count: int = 1, config: Mapping[str, str] | None = None
    ) -> None:
        """Create a topic. *config* overrides settings, such as {"cleanup.policy": "compact"}."""
        made = NewTopic(topic, partition_count, 1, config=dict(config or {}))
        _wait_for(self.admin.create_topics([made]).values())
        self._wait_for_partitions(topic, partition_count)

    def configure_topic(self, topic: str, config: Mapping[str, str]) -> None:
        """Change some settings of a topic."""
        resource = ConfigResource("topic", topic)
        for name, value in config.items():
            entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
            resource.add_incremental_config(entry)
        _wait_for(self.admin.incremental_alter_configs([resource]).values())

    def add_partitions(self, topic: str, partition_count: int) -> None:
        """Increase the number of partitions of a topic to *partition_count*."""
        _wait_for(self.admin.create_partitions([NewPartitions(topic, partition_count)]).values())
        self._wait_for_partitions(topic, partition_count)

    def delete_topic(self, topic: str) -> None:
        """Delete a topic and its records, and wait until it is no longer listed."""
        _wait_for(self.admin.delete_topics([topic]).values())
        wait_until(lambda: topic not in self.admin.list_topics(timeout=TIMEOUT_S).topics)

    def delete_records(self, topic: str, partition: int, first_kept_offset: int) -> None:
        """Delete the records of a partition below an offset."""
        below = TopicPartition(topic, partition, first_kept_offset)
        _wait_for(self.admin.delete_records([below]).values())

    def members(self, group_id: str) -> dict[str, set[tuple[str, int]]]:
        """Return the assigned topics and partitions of each group member, by member id."""
        described = _ask_coordinator(lambda: self.admin.describe_consumer_groups([group_id]))
        return {
            member.member_id: {
                (assigned.topic, assigned.partition)
                for assigned in member.assignment.topic_partitions
            }
            for member in described.members
        }

    def committed(self, group_id: str, topic: str) -> dict[int, int]:
        """Return the offsets that a group has committed, by partition.

        This uses a consumer that never joins the group, because librdkafka aborts the process if
        an AdminClient requests offsets before there is a coordinator.
        """
        metadata = self.admin.list_topics(topic, timeout=TIMEOUT_S).topics[topic]
        client = Consumer({"bootstrap.servers": self.address, "group.id": group_id, "log_level": 0})
        try:
            places = [TopicPartition(topic, partition) for partition in metadata.partitions]
            found = client.committed(places, timeout=TIMEOUT_S)
        finally:
            client.close()
        return {place.partition: place.offset for place in found if place.offset >= 0}

    def _wait_for_partitions(self, topic: str, partition_count: int) -> None:
        """Wait until each partition has a leader, which happens shortly after its creation."""

        def is_listening() -> bool:
            found = self.admin.list_topics(topic, timeout=TIMEOUT_S).topics[topic]
            leaders = [partition.leader for partition in found.partitions.values()]
            return len(leaders) == partition_count and min(leaders) >= 0

        wait_until(is_listening)


def _wait_for(futures: Iterable[Future[Any]]) -> None:
    for future in futures:
        future.result(TIMEOUT_S)


def _ask_coordinator(question: Callable[[], dict[str, Future[Any]]]) -> Any:
    """Send a request, and retry while the group coordinator is unknown or loading."""

    def ask() -> Future[Any] | None:
        (future,) = question().values()
        error = future.exception(TIMEOUT_S)
        is_loading = isinstance(error, KafkaException) and error.args[0].code() in NO_COORDINATOR
        return None if is_loading else future

    return wait_until(ask, "the group coordinator").result()
