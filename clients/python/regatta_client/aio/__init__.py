"""The client classes. `make python-client` generates the package `blocking` from `aio`."""
