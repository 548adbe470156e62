"""Copies a running etcd into a table: `source` calls etcd, and `upload` restores the table."""
