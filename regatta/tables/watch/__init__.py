"""Watches: sends the changes of a table to clients as they are applied.

The source of the compiled modules is in the same directory under ext/: ext/regatta/tables/watch.
"""
