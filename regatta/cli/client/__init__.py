"""How commands reach nodes: which node, by which connection, and what to do if there is none."""
