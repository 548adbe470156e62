"""Runs Raft between nodes: replicas, connections to peers, and membership."""
