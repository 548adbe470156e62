"""A reference codec built on the protobuf package, with the same value types as Regatta's."""

from collections.abc import Callable, Sequence
from enum import IntEnum
from typing import Any

from google.protobuf.message import DecodeError, Message as PbMessage

from regatta.pb import raft_pb2 as pb
from regatta.raft import (
    ChangeKind,
    ConfChange,
    ConfState,
    Entry,
    EntryKind,
    HardState,
    MalformedMessage,
    Message,
    MessageType,
    Snapshot,
    Transition,
)

# Decoding. Protobuf accepts, but Regatta rejects: unknown enum values, unsorted ids, and nested
# responses.


def read(kind: type[PbMessage], data: bytes) -> object:
    """Decode *data*. Raises MalformedMessage."""
    try:
        parsed = kind.FromString(data)
    except DecodeError as error:
        raise MalformedMessage from error
    return READERS[kind](parsed)


def check(good: object) -> None:
    """Raise MalformedMessage unless *good* is true."""
    if not good:
        raise MalformedMessage


def is_known(value: int, kind: type[IntEnum]) -> bool:
    """Return whether *value* is a member of the enum *kind*."""
    return value in list(kind)


def entry(parsed: pb.Entry) -> Entry:
    """Convert an entry from protobuf."""
    check(is_known(parsed.kind, EntryKind))
    return Entry(parsed.term, parsed.index, parsed.kind, parsed.data)


def hard_state(parsed: pb.HardState) -> HardState:
    """Convert a hard state from protobuf."""
    return HardState(parsed.term, parsed.vote, parsed.commit)


def conf_state(parsed: pb.ConfState) -> ConfState:
    """Convert a membership from protobuf."""
    lists = parsed.voters, parsed.voters_outgoing, parsed.learners, parsed.learners_next
    check(all(is_ascending(ids) for ids in lists))
    return ConfState(*lists, auto_leave=parsed.auto_leave)


def is_ascending(ids: Sequence[int]) -> bool:
    """Return whether *ids* are sorted, unique and nonzero."""
    return list(ids) == sorted(set(ids) - {0})


def snapshot(parsed: pb.Snapshot) -> Snapshot:
    """Convert a snapshot from protobuf."""
    return Snapshot(parsed.index, parsed.term, conf_state(parsed.conf_state), parsed.data)


def one_change(parsed: pb.ConfChange) -> ConfChange:
    """Convert a v1 membership change from protobuf."""
    check(is_known(parsed.kind, ChangeKind))
    return ConfChange([(parsed.kind, parsed.node)], context=parsed.context, v1=True)


def changes(parsed: pb.ConfChangeV2) -> ConfChange:
    """Convert a v2 membership change from protobuf."""
    check(is_known(parsed.transition, Transition))
    check(all(is_known(change.kind, ChangeKind) for change in parsed.changes))
    operations = [(other.kind, other.node) for other in parsed.changes]
    return ConfChange(operations, parsed.transition, parsed.context)


def message(parsed: pb.Message) -> Message:
    """Convert a message from protobuf."""
    check(is_known(parsed.type, MessageType))
    check(not any(response.responses for response in parsed.responses))
    return Message(
        parsed.type,
        to=parsed.to,
        sender=parsed.sender,
        term=parsed.term,
        log_term=parsed.log_term,
        index=parsed.index,
        entries=[entry(other) for other in parsed.entries],
        commit=parsed.commit,
        vote=parsed.vote,
        snapshot=snapshot(parsed.snapshot) if parsed.HasField("snapshot") else None,
        reject=parsed.reject,
        reject_hint=parsed.reject_hint,
        context=parsed.context,
        responses=[message(response) for response in parsed.responses],
    )


READERS: dict[type[PbMessage], Callable[[Any], object]] = {
    pb.Entry: entry,
    pb.HardState: hard_state,
    pb.ConfState: conf_state,
    pb.Snapshot: snapshot,
    pb.ConfChange: one_change,
    pb.ConfChangeV2: changes,
    pb.Message: message,
}


# Encoding.


def enum(value: int) -> Any:
    """Cast *value* so that protobuf's type stubs accept it for any enum."""
    return value


def pb_entry(value: Entry) -> pb.Entry:
    """Convert an entry to protobuf."""
    return pb.Entry(term=value.term, index=value.index, kind=enum(value.kind), data=value.data)


def pb_hard_state(value: HardState) -> pb.HardState:
    """Convert a hard state to protobuf."""
    return pb.HardState(term=value.term, vote=value.vote, commit=value.commit)


def pb_conf_state(value: ConfState) -> pb.ConfState:
    """Convert a membership to protobuf."""
    return pb.ConfState(
        voters=value.voters,
        voters_outgoing=value.voters_outgoing,
        learners=value.learners,
        learners_next=value.learners_next,
        auto_leave=value.auto_leave,
    )


def pb_snapshot(value: Snapshot) -> pb.Snapshot:
    """Convert a snapshot to protobuf. An empty membership is omitted."""
    made = pb.Snapshot(index=value.index, term=value.term, data=value.data)
    if value.conf_state != ConfState():
        made.conf_state.CopyFrom(pb_conf_state(value.conf_state))
    return made


def pb_conf_change(value: ConfChange) -> pb.ConfChange | pb.ConfChangeV2:
    """Convert a membership change to the protobuf message of its version."""
    if value.v1:
        kind, node = value.changes[0]
        return pb.ConfChange(kind=enum(kind), node=node, context=value.context)
    made = pb.ConfChangeV2(transition=enum(value.transition), context=value.context)
    for kind, node in value.changes:
        made.changes.add(kind=enum(kind), node=node)
    return made


def pb_message(value: Message) -> pb.Message:
    """Convert a message to protobuf."""
    return pb.Message(
        type=enum(value.type),
        to=value.to,
        sender=value.sender,
        term=value.term,
        log_term=value.log_term,
        index=value.index,
        entries=[pb_entry(other) for other in value.entries],
        commit=value.commit,
        vote=value.vote,
        snapshot=None if value.snapshot is None else pb_snapshot(value.snapshot),
        reject=value.reject,
        reject_hint=value.reject_hint,
        context=value.context,
        responses=[pb_message(response) for response in value.responses],
    )
