"""No order of events gives two clusters the writes, or leaves them to none."""

import pytest

from regatta.replication.roles import machine
from regatta.replication.roles.machine import RoleAction, RoleStep
from regatta.replication.roles.role import RoleState
from tests.unit.replication.roles.exploration import Exploration
from tests.unit.replication.roles.model import MESH, STAR, Bounds


@pytest.mark.long
def test_three_switchovers_end_with_one_writer_despite_restarts_and_late_messages():
    exploration = Exploration(Bounds(changes=3, late=1))
    exploration.run()
    roles = {cluster.role for world in exploration.worlds for cluster in world.clusters}
    assert {role.state for role in roles} == set(RoleState) - {RoleState.REPLACED}
    assert {role.generation.number for role in roles if role.leads} == {1, 2, 3, 4}


@pytest.mark.parametrize(
    "bounds",
    [
        Bounds(changes=1, promotions=1, late=0),
        Bounds(changes=2, older="B", late=0),
        *(
            pytest.param(bounds, marks=pytest.mark.long)
            for bounds in (
                Bounds(changes=2, promotions=1, late=0),
                Bounds(flags=STAR),
                Bounds(flags=MESH),
                Bounds(older="B"),
                Bounds(changes=2, promotions=1),
                Bounds(promotions=1, late=0),
            )
        ),
    ],
    ids=str,
)
def test_other_trees_promotions_and_older_records_end_with_one_writer(bounds):
    exploration = Exploration(bounds)
    exploration.run()
    last = max((world.changes, world.promotions) for world in exploration.worlds)
    assert last == (bounds.changes, bounds.promotions)


@pytest.mark.long
def test_successor_of_an_earlier_hand_over_blocks_the_switch_back(monkeypatch):
    """Remember the successor forever, and follow only streams that show a running leader."""

    def on_stream_begun(role, stream, correct=machine.on_stream_begun):
        if role.successor and role.is_settled:
            action = RoleAction.FOLLOW if stream.is_current else RoleAction.REJECT_EARLY
            return RoleStep(role, action)
        return correct(role, stream)

    monkeypatch.setattr(machine, "on_stream_begun", on_stream_begun)
    assert Exploration(Bounds(changes=1, late=0)).run()
    with pytest.raises(AssertionError, match=r"^stuck"):
        Exploration(Bounds(changes=2, late=0)).run()


@pytest.mark.parametrize(
    ("function", "fault", "bounds", "violation"),
    [
        ("is_valid", lambda role, _: not role.leads, Bounds(changes=2), "two leaders"),
        ("has_taken_over", lambda *_: True, Bounds(changes=2, late=0), "stuck"),
        (
            "announcement_targets",
            lambda role, flags: role.addresses + flags if role.leads else (),
            Bounds(changes=2, promotions=1, late=0),
            "stuck",
        ),
    ],
    ids=["a grant is used twice", "any stream ends a hand-over", "only leaders announce"],
)
@pytest.mark.long
def test_other_faults_are_found(monkeypatch, function, fault, bounds, violation):
    monkeypatch.setattr(machine, function, fault)
    with pytest.raises(AssertionError, match=f"^{violation}"):
        Exploration(bounds).run()
