"""The health of all nodes of a cluster: each reports its own state and which others it reaches."""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, NamedTuple

from regatta.base.printable import listed, printable
from regatta.cli.client.connection import client_of
from regatta.cli.client.target import Target
from regatta.cli.output.columns import aligned

if TYPE_CHECKING:
    from regatta_client import Client, MemberStatus, Status

answer_s_max = 5.0  # of each node


class Answer(NamedTuple):
    """What a node answers about itself and the others; without a status, *problem* is why not."""

    status: "Status | None"
    members: "dict[int, MemberStatus]"
    problem: str = ""


class NodeHealth(NamedTuple):
    """The health of a node."""

    id: int
    problems: list[str]  # none if it is well
    version: str
    behind: int | None  # entries that others have and it has not applied; None if it doesn't answer
    disk_free_bytes: int
    disk_bytes: int
    reached_by: list[int]  # other nodes


def check_all(client: "Client", found: Target) -> list[NodeHealth]:
    """Ask all nodes that the one of *client* knows, which was *found*. Raises RegattaError."""
    asked = ask(client)
    others = {node: one for node, one in asked.members.items() if str(node) != own_id(asked)}
    with ThreadPoolExecutor(max(len(others), 1)) as pool:
        answers = dict(
            zip(others, pool.map(lambda one: ask_at(one, found), others.values()), strict=True)
        )
    answers |= {node: asked for node in asked.members.keys() - others.keys()}
    return [health_of(node, answers, asked.members[node]) for node in sorted(answers)]


def own_id(answer: Answer) -> str:
    """Return which node has given an answer."""
    return answer.status.id if answer.status is not None else ""


def ask(client: "Client") -> Answer:
    """Return what a node answers. Raises RegattaError."""
    return Answer(client.status(), {one.id: one for one in client.membership.list()})


def ask_at(member: "MemberStatus", found: Target) -> Answer:
    """Ask a member where clients call it, in the way in which another node was *found*."""
    from regatta_client import RegattaError

    if not member.client_url:
        return Answer(None, {}, "it has not said yet where clients call it")
    timeout_s = min(found.timeout_s, answer_s_max)
    try:
        with client_of(found.at(member.client_url)._replace(timeout_s=timeout_s)) as client:
            return ask(client)
    except (OSError, ValueError, RegattaError) as error:
        return Answer(None, {}, str(error))


def health_of(node: int, answers: dict[int, Answer], member: "MemberStatus") -> NodeHealth:
    """Return a node's health by all *answers*, and its state at the node that was asked first."""
    own = answers[node]
    answering = [one for one in sorted(answers) if answers[one].status is not None and one != node]
    reached_by = [one for one in answering if is_reached(node, answers[one])]
    missing_at = [one for one in answering if one not in reached_by]
    problems = [f"it does not answer: {own.problem}"] if own.status is None else []
    if own.status is not None:
        member = own.members.get(node, member)
        problems += [member.problem] if member.problem else []
        problems += own.status.errors
    if missing_at:
        problems.append(
            f"it can't be reached by node{'s' if len(missing_at) > 1 else ''} {listed(missing_at)}"
        )
    return NodeHealth(
        *(node, problems, member.version, entries_behind(node, answers)),
        *(member.disk_free_bytes, member.disk_bytes, reached_by),
    )


def is_reached(node: int, answer: Answer) -> bool:
    """Tell whether a node is reached by the one that has given an *answer*."""
    return node in answer.members and answer.members[node].is_there


def entries_behind(node: int, answers: dict[int, Answer]) -> int | None:
    """Return how many entries of all tables some node knows to be committed, and this one lacks."""
    own = answers[node].status
    if own is None:
        return None
    latest: dict[str, int] = {}
    for answer in answers.values():
        for name, table in answer.status.tables.items() if answer.status is not None else ():
            latest[name] = max(latest.get(name, 0), table.committed_index)
    applied = {name: table.applied_index for name, table in own.tables.items()}
    return sum(max(index - applied.get(name, 0), 0) for name, index in latest.items())


def as_text(nodes: list[NodeHealth]) -> str:
    """Return a table for a person, and what is wrong below it."""
    lines = [*aligned(rows(nodes))]
    lines += [f"node {one.id}: {printable(text)}" for one in nodes for text in one.problems]
    return "\n".join(lines)


def rows(nodes: list[NodeHealth]) -> Iterator[Sequence[str]]:
    """Yield the head and a row for each node."""
    yield "NODE", "STATE", "VERSION", "BEHIND", "FREE ON DISK", "REACHED BY"
    for one in nodes:
        behind = "?" if one.behind is None else f"{one.behind:,}"
        share = f"{100 * one.disk_free_bytes // one.disk_bytes}%" if one.disk_bytes else "?"
        state = "NOT WELL" if one.problems else "well"
        version = printable(one.version) or "?"
        yield str(one.id), state, version, behind, share, listed(one.reached_by)
