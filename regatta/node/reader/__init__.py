"""The program of a reader process. Like a node, it assembles the ports of both APIs."""
