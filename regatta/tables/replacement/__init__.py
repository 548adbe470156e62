"""Replaces the contents of a table in one step, with keys that a client has staged."""
