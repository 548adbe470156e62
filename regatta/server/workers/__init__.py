"""Reader processes, which serve reads of a node on further cores.

`supervisor` runs in the node, `process` is the main module of a reader process, `forward` sends the
calls that it can't answer to the node, and `shared` is memory that both use.
"""
