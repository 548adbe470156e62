"""Following the Regatta written in Go, and being followed by it: the package replication.v1."""

PATH = [b"original Regatta"]  # its clusters have no ids; this stands for any of them
# A header of our own followers. Behind a proxy, a node that lacks their protocol makes them fall
# back to the original's. Our nodes refuse that, or they would be taken for the original.
OWN_FOLLOWER = "regatta-follower"
