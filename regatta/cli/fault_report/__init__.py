"""Collects the contents of the archive that `regatta report` writes."""
