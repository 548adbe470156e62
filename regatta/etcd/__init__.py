"""Serves a table through the v3 API of etcd. Only the node's startup and the commands import it."""
