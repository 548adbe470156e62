"""Exports the parser of sizes, which is in regatta.base.numbers."""

from regatta.base.numbers import parse_size as parse_size
