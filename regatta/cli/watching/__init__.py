"""Handles the changes that `regatta watch` receives: prints them, or runs a command."""
