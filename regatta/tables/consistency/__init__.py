"""Compares the replicas of each table, and finds the one that differs."""
