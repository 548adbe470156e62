"""Backs up and restores tables."""
