"""The role of a cluster: whether it accepts the writes, and how that changes.

`machine` decides, `keeper` stores its decisions in the catalogue, and `settling` applies them to
the tables.
"""
