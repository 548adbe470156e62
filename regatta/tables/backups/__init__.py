"""Backups of tables, and tables restored from them."""
