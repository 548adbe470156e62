"""A node's admin port: metrics, health and readiness."""

from regatta.server.admin.node_parts import NodeParts
from regatta.server.admin.view import NodeStatus

__all__ = ["NodeParts", "NodeStatus"]
