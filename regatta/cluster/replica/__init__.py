"""Runs the replicas of a node: a write from its proposal through the log to its answer."""
