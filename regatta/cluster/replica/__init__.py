"""Runs a node's replicas: takes each write from proposal through the log to its response."""
