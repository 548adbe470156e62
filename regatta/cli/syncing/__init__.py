"""Compares a directory with the keys of a table, and writes the difference, for `regatta sync`."""
