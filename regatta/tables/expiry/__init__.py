"""Deletes expired keys through the logs of their tables."""

from regatta.tables.expiry.expirer import Expirer

__all__ = ["Expirer"]
