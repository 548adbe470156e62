"""Cluster health: each node reports its own state and the peers that it can reach."""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, NamedTuple

from regatta.base.printable import listed, printable
from regatta.cli.client.factory import client_of
from regatta.cli.client.target import Target
from regatta.cli.output.columns import aligned
from regatta.cli.output.commands import with_connection

if TYPE_CHECKING:
    from regatta_client import Client, MemberStatus, Status

response_s_max = 5.0  # timeout per node


class Response(NamedTuple):
    """A node's report on itself and its peers; *problem* says why *status* is None."""

    status: "Status | None"
    members: "dict[int, MemberStatus]"
    problem: str = ""


class NodeHealth(NamedTuple):
    """The health of a node."""

    id: int
    problems: list[str]  # empty if the node is healthy
    version: str
    behind: int | None  # committed entries that it has not applied; None if it does not respond
    disk_free_bytes: int
    disk_bytes: int
    reached_by: list[int]  # IDs of the peers that can reach it


def check_all(client: "Client", found: Target) -> list[NodeHealth]:
    """Check every member known to *client*, with the settings in *found*. Raises RegattaError."""
    first = query_node(client)
    others = {node: one for node, one in first.members.items() if str(node) != sender_id(first)}
    with ThreadPoolExecutor(max(len(others), 1)) as pool:
        responses = dict(
            zip(
                others, pool.map(lambda one: query_member(one, found), others.values()), strict=True
            )
        )
    responses |= {node: first for node in first.members.keys() - others.keys()}
    return [health_of(node, responses, first.members[node]) for node in sorted(responses)]


def sender_id(response: Response) -> str:
    """Return the ID of the node that sent a response."""
    return response.status.id if response.status is not None else ""


def query_node(client: "Client") -> Response:
    """Query a node's status and member list. Raises RegattaError."""
    return Response(client.status(), {one.id: one for one in client.membership.list()})


def query_member(member: "MemberStatus", found: Target) -> Response:
    """Query a member at its client URL, with the connection settings in *found*."""
    if not member.client_url:
        return Response(None, {}, "it has not advertised a client URL yet")
    return query_url(member.client_url, found)


def query_url(url: str, found: Target) -> Response:
    """Query the node at a URL, with the connection settings in *found*."""
    from regatta_client import RegattaError

    timeout_s = min(found.timeout_s, response_s_max)
    try:
        with client_of(found.at(url)._replace(timeout_s=timeout_s)) as client:
            return query_node(client)
    except (OSError, ValueError, RegattaError) as error:
        return Response(None, {}, str(error))


def health_of(node: int, responses: dict[int, Response], member: "MemberStatus") -> NodeHealth:
    """Derive a node's health from all *responses*; *member* is the first queried node's view."""
    own = responses[node]
    responding = [
        one for one in sorted(responses) if responses[one].status is not None and one != node
    ]
    reached_by = [one for one in responding if is_reached(node, responses[one])]
    missing_at = [one for one in responding if one not in reached_by]
    problems = [f"no response: {own.problem}"] if own.status is None else []
    if own.status is not None:
        member = own.members.get(node, member)
        problems += [member.problem] if member.problem else []
        problems += own.status.errors
        blocked = [one for one in own.status.topic_problems if one.is_blocked]
        problems += [
            with_connection(f"topic {one.topic}: {one.message}", one.table) for one in blocked
        ]
    if missing_at:
        problems.append(
            f"unreachable from node{'s' if len(missing_at) > 1 else ''} {listed(missing_at)}"
        )
    return NodeHealth(
        *(node, problems, member.version, entries_behind(node, responses)),
        *(member.disk_free_bytes, member.disk_bytes, reached_by),
    )


def is_reached(node: int, response: Response) -> bool:
    """Return whether the sender of *response* can reach *node*."""
    return node in response.members and response.members[node].is_there


def entries_behind(node: int, responses: dict[int, Response]) -> int | None:
    """Return how many entries, over all tables, are known committed but not applied on *node*."""
    own = responses[node].status
    if own is None:
        return None
    latest: dict[str, int] = {}
    for response in responses.values():
        for name, table in response.status.tables.items() if response.status is not None else ():
            latest[name] = max(latest.get(name, 0), table.committed_index)
    applied = {name: table.applied_index for name, table in own.tables.items()}
    return sum(max(index - applied.get(name, 0), 0) for name, index in latest.items())


def as_text(nodes: list[NodeHealth]) -> str:
    """Format node health as a table, followed by a line for each problem."""
    lines = [*aligned(rows(nodes))]
    lines += [
        f"node {one.id}: {printable(with_connection(text))}"
        for one in nodes
        for text in one.problems
    ]
    return "\n".join(lines)


def rows(nodes: list[NodeHealth]) -> Iterator[Sequence[str]]:
    """Yield the header, then a row for each node."""
    yield "NODE", "STATE", "VERSION", "BEHIND", "FREE ON DISK", "REACHED BY"
    for one in nodes:
        behind = "?" if one.behind is None else f"{one.behind:,}"
        share = f"{100 * one.disk_free_bytes // one.disk_bytes}%" if one.disk_bytes else "?"
        state = "UNHEALTHY" if one.problems else "healthy"
        version = printable(one.version) or "?"
        yield str(one.id), state, version, behind, share, listed(one.reached_by)
