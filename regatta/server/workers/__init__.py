"""Reader processes, which serve a node's reads on additional cores.

`supervisor` runs in the node. In a reader process, `forward` sends the calls that it cannot serve
to the node. Both use `shared_memory`. `regatta.node.reader` assembles these parts into a program.
"""
