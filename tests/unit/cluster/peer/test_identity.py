"""How a node interprets a peer's rejection."""

from dataclasses import dataclass, field, replace

import pytest

from regatta.cluster.peer.identity import (
    Identity,
    LostStateError,
    NotAMemberError,
    RefusedError,
    check,
)
from regatta.pb.peer_pb2 import Handshake

ONE = Identity(7, 1, b"directories of 1", b"a first run of 1")
TWO = Identity(7, 2, b"directories of 2", b"a first run of 2")


@dataclass
class Members:
    """What a node knows of the others."""

    directories: dict[int, bytes]
    removed: set[int] = field(default_factory=set)
    features: int = 0


def refusal(caller: Identity, members: Members) -> Exception:
    """Return node 2's error when it dials node 1, which knows *members* and rejects it."""
    with pytest.raises(RefusedError) as caught:
        check(ONE, Handshake.FromString(caller.handshake(1, 5)), members)
    response = Handshake.FromString(ONE.handshake(2, 0, caught.value))
    with pytest.raises(RefusedError) as heard:
        check(TWO, response, Members({1: b""}))
    return heard.value


def test_node_learns_why_it_is_rejected() -> None:
    wiped = replace(TWO, directory_id=b"new ones of two.")
    assert isinstance(refusal(wiped, Members({2: TWO.directory_id})), LostStateError)
    assert isinstance(refusal(TWO, Members({3: b""})), NotAMemberError)
    other = refusal(TWO, Members({2: b""}, features=1 << 60))
    assert not isinstance(other, LostStateError | NotAMemberError)


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("node 2 has other directories than before: expected directories 1", LostStateError),
        ("node 2 is no member, and the others are 3: `regatta members add 2`", NotAMemberError),
    ],
)
def test_rejections_from_version_0_6_are_recognized_by_text(words: str, expected: type) -> None:
    response = Handshake.FromString(ONE.handshake(2, 0))
    response.refusal = words
    with pytest.raises(expected):
        check(TWO, response, Members({1: b""}))


@pytest.mark.parametrize(
    "unknown",
    [replace(ONE, cluster_id=8), replace(ONE, node_id=3), replace(ONE, directory_id=b"x" * 16)],
)
def test_only_known_member_can_report_lost_state(
    unknown: Identity,
) -> None:
    words = RefusedError("node 2 has other directories than before")
    response = Handshake.FromString(unknown.handshake(2, 0, words))
    with pytest.raises(RefusedError) as caught:
        check(TWO, response, Members({1: ONE.directory_id}))
    assert not isinstance(caught.value, LostStateError)
