"""Following the Regatta written in Go, and being followed by it: the package replication.v1."""

PATH = [b"original Regatta"]  # its clusters have no ids; this stands for any of them
