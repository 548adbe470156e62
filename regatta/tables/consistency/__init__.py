"""Compares the replicas of each table, and identifies any that differ."""
