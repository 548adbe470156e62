"""Reader processes, which serve a node's reads on additional cores.

`supervisor` runs in the node, and `process` is the main module of a reader process. `forward` sends
the calls that a reader process cannot serve to the node, and `shared_memory` is used by both.
"""
