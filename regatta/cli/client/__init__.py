"""Connections from commands to nodes: node selection, settings and error diagnosis."""
