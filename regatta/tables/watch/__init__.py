"""Watches: sends the changes of a table to clients as they are applied."""
