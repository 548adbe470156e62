"""How the node is, and how the others of its cluster are as far as it knows: said on every page."""

from contextlib import suppress
from ipaddress import ip_address
from typing import Any

from regatta import __version__
from regatta.base import clock
from regatta.config import Settings
from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address, parse_address
from regatta.config.settings import OperatorsSettings
from regatta.server.admin import NodeParts, NodeStatus

NO_BROKER = "no Kafka broker is connected: the tables of topics get no records"


def describe(status: NodeStatus, node: NodeParts, settings: Settings) -> dict[str, Any]:
    """Return what people are to know before they believe anything else; for any thread."""
    problem = status.problem()
    return {
        "node": node.engine.node,
        "name": settings.memberlist.node_name or f"node-{node.engine.node}",
        "cluster": settings.memberlist.cluster_name,
        "version": __version__,
        "uptime_s": clock.monotonic() - status.begun_s,
        "table_count": len(node.engine.tables),
        "problem": problem,
        "warnings": warnings_of(status, node),
        "certificate_end_s": node.expiry.end_s if node.expiry else None,
        "members": members_of(node, settings, problem),
    }


def warnings_of(status: NodeStatus, node: NodeParts) -> list[str]:
    """Return what is wrong although the node is ready."""
    consumer, notice = node.consumer, status.notice()
    found = notice.split("; ") if notice else []
    if consumer is not None and not consumer.is_cut_off and not consumer.metrics.broker_count:
        found.append(NO_BROKER)
    return found


def members_of(node: NodeParts, settings: Settings, problem: str) -> list[dict[str, Any]]:
    """Return what is wrong with each node of the cluster, and where its console is.

    *problem* is what is wrong with this one.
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
            "console": console_of(member.address, reconciler.own.address, settings.operators),
        }
        for member in reconciler.members
    ]


def console_of(address: str, own: str, operators: OperatorsSettings) -> str:
    """Return the URL of the console of a node that others call at *address*, "" if it has none.

    Nodes don't tell each other where that is. Most have the same port on all hosts: this assumes
    so, and knows of none on the host that this node is called at, *own*.
    """
    if operators.address is None:
        return ""
    try:
        host, own_host = parse_address(address).host, parse_address(own).host
    except ValueError:  # nothing was heard of it yet
        return ""
    if host == own_host or (is_local(operators.address.host) and not is_local(host)):
        return ""
    place = Address(host, operators.address.port)
    return f"{Endpoint(place, operators.encrypted)}/console"


def is_local(host: str) -> bool:
    """Tell whether only the node's own machine can reach a host."""
    with suppress(ValueError):
        return ip_address(host).is_loopback
    return host == "localhost"
