"""Replication from and to Go Regatta, through the gRPC package replication.v1."""

PATH = [b"original Regatta"]  # stored as the ID of every Go Regatta cluster, which has no ID
# A header that our followers send. Behind a proxy, a node without our protocol makes them fall back
# to Go Regatta's. Our nodes reject such requests, so that they are not mistaken for Go Regatta.
OWN_FOLLOWER = "regatta-follower"
