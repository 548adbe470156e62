"""Fills a staged table through the log of the table that it will replace."""
