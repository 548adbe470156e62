"""A node takes no partitions of a topic whose table follows a leader cluster."""

import pytest

import regatta.kafka.consumer
from regatta.cluster.replica.table_commands import upstream_command
from regatta.kafka.obstacles import FOLLOWED
from regatta.pb.mvcc_pb2 import Command
from regatta.storage.table_meta import Upstream
from testing.waiting import wait_until_async
from tests.integration.kafka.consuming import TABLE, TOPIC, consuming, numbered, position, run
from tests.integration.kafka.mock_cluster import MockCluster, partition_count
from tests.unit.cluster.replica.nodes import engine_in

pytestmark = pytest.mark.long


async def produce_and_wait(cluster, engine, offset):
    partitions = range(partition_count)
    for partition in partitions:
        cluster.produce(TOPIC, numbered(partition, partition + 1), partition)
    await wait_until_async(
        lambda: all(position(engine, partition).next > offset for partition in partitions)
    )


async def change(engine, command):
    await engine.change(engine.tables.intact[TABLE], command)


def obstacle_of(consumer):
    return consumer.metrics.topics[0].obstacle


@pytest.mark.parametrize("is_running", [False, True], ids=["at its start", "while it runs"])
def test_former_leader_leaves_its_partitions(tmp_path_factory, monkeypatch, is_running):
    monkeypatch.setattr(regatta.kafka.consumer, "compare_s", 0.1)
    cluster = MockCluster()
    cluster.create(TOPIC)
    step_down = upstream_command(Command.HAND_OVER, Upstream(b"p" * 16, 0))

    async def scene():
        async with (
            engine_in(tmp_path_factory.mktemp("former")) as former,
            engine_in(tmp_path_factory.mktemp("promoted")) as promoted,
        ):
            await former.tables.for_write(TABLE)
            if not is_running:
                await change(former, step_down)
            async with consuming(former, cluster.address) as consumer:
                if is_running:
                    await produce_and_wait(cluster, former, 0)
                    await change(former, step_down)
                async with consuming(promoted, cluster.address):
                    await produce_and_wait(cluster, promoted, int(is_running))
                await wait_until_async(lambda: obstacle_of(consumer) == FOLLOWED)
                assert consumer.notice == "1 topic is left to the leader cluster: see the log"

                with former.snapshot() as snapshot:
                    revision = snapshot.find(TABLE).meta.upstream.revision
                await change(former, Command(type=Command.PROMOTE, previous_revision=revision))
                await produce_and_wait(cluster, former, int(is_running) + 1)
                await wait_until_async(lambda: not obstacle_of(consumer))

    run(scene)
