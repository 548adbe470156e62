"""Follower clusters: sends tables and their changes to them, and takes those of a leader."""
