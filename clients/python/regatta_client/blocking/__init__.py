# Generated from aio/__init__.py by `make python-client`. Do not edit.
"""The client classes. `make python-client` generates the package `blocking` from `aio`."""
