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
    others = {
        node: member for node, member in first.members.items() if str(node) != sender_id(first)
    }
    with ThreadPoolExecutor(max(len(others), 1)) as pool:
        responses = dict(
            zip(
                others,
                pool.map(lambda other: query_member(other, found), others.values()),
                strict=True,
            )
        )
    responses |= {node: first for node in first.members.keys() - others.keys()}
    return [health_of(node, responses, first.members[node]) for node in sorted(responses)]


def sender_id(response: Response) -> str:
    """Return the ID of the node that sent a response."""
    return response.status.id if response.status is not None else ""


def query_node(client: "Client") -> Response:
    """Query a node's status and member list. Raises RegattaError."""
    return Response(client.status(), {member.id: member for member in client.membership.list()})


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
        other
        for other in sorted(responses)
        if responses[other].status is not None and other != node
    ]
    reached_by = [other for other in responding if is_reached(node, responses[other])]
    missing_at = [other for other in responding if other not in reached_by]
    problems = [f"no response: {own.problem}"] if own.status is None else []
    if own.status is not None:
        member = own.members.get(node, member)
        problems += [member.problem] if member.problem else []
        problems += own.status.errors
        blocked = [problem for problem in own.status.topic_problems if problem.is_blocked]
        problems += [
            with_connection(f"topic {problem.topic}: {problem.message}", problem.table)
            for problem in blocked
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
        f"node {node.id}: {printable(with_connection(text))}"
        for node in nodes
        for text in node.problems
    ]
    return "\n".join(lines)


def rows(nodes: list[NodeHealth]) -> Iterator[Sequence[str]]:
    """Yield the header, then a row for each node."""
    yield "NODE", "STATE", "VERSION", "BEHIND", "FREE ON DISK", "REACHED BY"
    for node in nodes:
        behind = "?" if node.behind is None else f"{node.behind:,}"
        share = f"{100 * node.disk_free_bytes // node.disk_bytes}%" if node.disk_bytes else "?"
        state = "UNHEALTHY" if node.problems else "healthy"
        version = printable(node.version) or "?"
        yield str(node.id), state, version, behind, share, listed(node.reached_by)
