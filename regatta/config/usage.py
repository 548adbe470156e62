"""Errors for invalid settings."""

from typing import Any

from regatta.base.errors import StartError
from regatta.config.definitions import FLAGS
from regatta.config.flags import Values


def required(values: Values, name: str) -> Any:
    """Return the flag's value. Raises StartError if it is empty."""
    if not values[name]:
        default = FLAGS.by_name[name].default
        raise usage_error(
            f"{values.place(name)} must not be empty", f"Omit it to use the default, {default}."
        )
    return values[name]


def usage_error(problem: str, remedy: str) -> StartError:
    """Return the error for an invalid setting."""
    return StartError(problem, remedy, usage=True)
