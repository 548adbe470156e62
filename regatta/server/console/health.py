"""The health of this node and, as far as it knows, of the other members; shown on every page."""

from contextlib import suppress
from ipaddress import ip_address
from typing import Any

from regatta import __version__
from regatta.base import clock
from regatta.config import Settings
from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address, parse_address
from regatta.config.settings import AdminPortSettings
from regatta.server.admin import NodeParts, NodeStatus
from regatta.server.api.call_context import Context
from regatta.server.console.following import describe_follower
from regatta.server.console.quotas import QuotaReading

NO_BROKER = "no Kafka broker is connected: topic tables are not receiving records"


def describe(
    status: NodeStatus, node: NodeParts, settings: Settings, quotas: QuotaReading, context: Context
) -> dict[str, Any]:
    """Return the health summary that every page shows. Safe to call from any thread."""
    problem, tables = status.problem(), node.engine.tables
    names = *tables.intact.copy(), *tables.damaged.copy()
    return {
        "node": node.engine.node,
        "name": settings.memberlist.node_name or f"node-{node.engine.node}",
        "cluster": settings.memberlist.cluster_name,
        "cluster_label": node.replication.cluster_label,
        "subject": context.subject or context.peer.common_name,
        "version": __version__,
        "uptime_s": clock.monotonic() - status.begun_s,
        "table_count": sum(map(context.may_see, names)),
        "problem": problem,
        "warnings": warnings_of(status, node),
        "quota_warnings": quotas.warnings(node.engine, context),
        "certificate_end_s": node.expiry.end_s if node.expiry else None,
        "members": members_of(node, settings, problem),
        "follower": describe_follower(node, context),
        "is_replaced": bool(node.replication.replacement),
    }


def warnings_of(status: NodeStatus, node: NodeParts) -> list[str]:
    """Return the warnings that do not affect readiness."""
    consumer, notice = node.consumer, status.notice()
    found = notice.split("; ") if notice else []
    if consumer is not None and not consumer.is_cut_off and not consumer.metrics.broker_count:
        found.append(NO_BROKER)
    return found


def members_of(node: NodeParts, settings: Settings, problem: str) -> list[dict[str, Any]]:
    """Return each member's problem, if any, and the URL of its console.

    *problem* is this node's own problem.
    """
    reconciler = node.engine.peers.reconciler
    if reconciler is None:
        return []
    return [
        {
            "id": member.id,
            "name": member.name or f"node-{member.id}",
            "is_there": reconciler.is_reachable(member.id),
            "problem": problem
            if member.id == reconciler.own.id
            else reconciler.obstacle(member.id),
            "console": console_of(member.address, reconciler.own.address, settings.admin_port),
        }
        for member in reconciler.members
    ]


def console_of(address: str, own: str, admin_port: AdminPortSettings) -> str:
    """Return the console URL of the node with the peer *address*, or "" if it is unknown.

    Nodes do not exchange their admin addresses, so this assumes the same port on every host. That
    gives no URL for a node on the same host as *own*, this node's peer address.
    """
    if admin_port.address is None:
        return ""
    try:
        host, own_host = parse_address(address).host, parse_address(own).host
    except ValueError:  # the node's address is not known yet
        return ""
    if host == own_host or (is_local(admin_port.address.host) and not is_local(host)):
        return ""
    place = Address(host, admin_port.address.port)
    return f"{Endpoint(place, admin_port.encrypted)}/console"


def is_local(host: str) -> bool:
    """Return whether a host is a loopback address."""
    with suppress(ValueError):
        return ip_address(host).is_loopback
    return host == "localhost"
