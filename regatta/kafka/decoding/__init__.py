"""Decodes records to JSON, in a process that the node starts: see regatta.kafka.decoder."""
