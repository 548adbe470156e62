"""A member admits and removes replicas only where that is safe."""

import asyncio
from collections.abc import Callable

import pytest

from regatta.base import limits
from regatta.cluster.members.members_record import Record
from regatta.cluster.replica_set.enrolment import unused_id
from regatta.cluster.replica_set.responder import ReplicaSetResponder
from regatta.config.flags import Address
from regatta.config.settings import ReplicaSet
from regatta.pb.members_pb2 import Member, Members
from regatta.pb.peer_pb2 import Handshake, ReplicaSetRequest, ReplicaSetResponse
from testing import virtual_time

REPLICAS = ReplicaSet(tuple(Address(f"kv-{number}", 1) for number in range(9)), 1, "hub")
INIT, JOIN, SCALE = ReplicaSetRequest.INIT, ReplicaSetRequest.JOIN, ReplicaSetRequest.SCALE


class Catalogue:
    """Keeps the members as a Reconciler does, without tables that would follow."""

    def __init__(self, count: int) -> None:
        members = [Member(id=number + 1, address=f"kv-{number}:1") for number in range(count)]
        self.record = Record(1, Members(members=members))
        self.reachable = {member.id for member in members}
        self.is_reachable = self.reachable.__contains__

    async def change(self, edit: Callable[[Members], Members]) -> None:
        self.record = Record(self.record.index + 1, edit(self.record.members))

    def voters(self) -> dict[int, int]:
        """Return the member that each voter replaces."""
        members = self.record.members.members
        return {member.id: member.replaces for member in members if member.role == Member.VOTER}


def member_of(count: int) -> tuple[ReplicaSetResponder, Catalogue]:
    responder = ReplicaSetResponder(REPLICAS)
    responder.reconciler = catalogue = Catalogue(count)
    return responder, catalogue


async def ask(
    responder: ReplicaSetResponder, kind: int = 0, **fields: object
) -> ReplicaSetResponse:
    request = ReplicaSetRequest(kind=kind, **{"cluster_name": "hub", **fields})
    return await responder.respond(Handshake(cluster_id=1, request=request))


def test_request_of_another_cluster_is_rejected() -> None:
    responder, catalogue = member_of(1)
    joining = ask(responder, JOIN, node_id=2, address="kv-1:1", cluster_name="eu")
    problem = 'the node belongs to cluster "hub" with id 1'
    assert virtual_time.run(joining) == ReplicaSetResponse(problem=problem)
    assert catalogue.voters() == {1: 0}


def test_only_checked_process_without_data_creates_cluster() -> None:
    async def main() -> None:
        responder = ReplicaSetResponder(REPLICAS)
        process_id = (await ask(responder)).process_id
        assert (await ask(responder, INIT, process_id=process_id)).problem
        responder.has_data = False
        assert (await ask(responder, INIT, process_id=b"earlier process")).problem
        assert not responder.may_create
        assert not (await ask(responder, INIT, process_id=process_id)).problem
        assert responder.may_create

    virtual_time.run(main())


@pytest.mark.parametrize(
    ("node", "address", "problem"),
    [
        (13, "kv-2:1", "node 3 is still running at this address"),
        (3, "kv-2:1", "node 3 is a member already"),
        (4, "elsewhere:1", "the address does not match"),
        (0, "kv-3:1", "id must be set"),
    ],
)
def test_unsafe_join_is_rejected(node: int, address: str, problem: str) -> None:
    responder, catalogue = member_of(3)
    assert problem in virtual_time.run(ask(responder, JOIN, node_id=node, address=address)).problem
    assert catalogue.record.index == 1


def test_disk_lost_during_replacement_still_replaces_first_member() -> None:
    async def main() -> None:
        responder, catalogue = member_of(3)
        catalogue.reachable.remove(3)
        for node in (13, 23):
            assert unused_id(catalogue.record.members, 2) == node
            assert not (await ask(responder, JOIN, node_id=node, address="kv-2:1")).problem
            assert catalogue.voters() == {1: 0, 2: 0, node: 3}
        for repeated in (13, 23):
            assert (await ask(responder, JOIN, node_id=repeated, address="kv-2:1")).problem
        assert catalogue.voters() == {1: 0, 2: 0, 23: 3}

    virtual_time.run(main())


def test_no_replica_joins_with_id_of_founder() -> None:
    assert unused_id(Members(members=[Member(id=2)]), 0) == 11


def test_scaling_down_keeps_quorum_and_members_elsewhere() -> None:
    async def main() -> None:
        responder, catalogue = member_of(5)
        catalogue.record.members.members.add(id=77, address="elsewhere:1", role=Member.LEARNER)
        catalogue.reachable -= {2, 3}
        assert "would lose quorum" in (await ask(responder, SCALE, replicas=3)).problem
        assert "at least 1" in (await ask(responder, SCALE, replicas=0)).problem
        assert catalogue.record.index == 1
        catalogue.reachable.add(2)
        assert not (await ask(responder, SCALE, replicas=3)).problem
        assert list(catalogue.voters()) == [1, 2, 3]
        assert catalogue.record.members.members[-1].role == Member.LEARNER

    virtual_time.run(main())


@pytest.mark.parametrize("scales_up", [False, True])
def test_removed_ordinal_joins_only_after_scaling_up_or_timeout(scales_up: bool) -> None:
    async def main() -> None:
        responder, catalogue = member_of(3)
        await ask(responder, SCALE, replicas=1, blocks_joins=True)
        await asyncio.sleep(limits.join_block_s - 1)
        await ask(responder, SCALE, replicas=1)  # neither ends nor extends the block
        refused = await ask(responder, JOIN, node_id=12, address="kv-1:1")
        assert "scaled down to 1" in refused.problem
        await (ask(responder, SCALE, replicas=3) if scales_up else asyncio.sleep(2))
        assert not (await ask(responder, JOIN, node_id=12, address="kv-1:1")).problem
        assert list(catalogue.voters()) == [1, 12]

    virtual_time.run(main())
