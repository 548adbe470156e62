"""Errors of settings that can't be used."""

from typing import Any

from regatta.base.errors import StartError
from regatta.config.definitions import FLAGS
from regatta.config.flags import Values


def required(values: Values, name: str) -> Any:
    """Return the flag's value; StartError if it is empty."""
    if not values[name]:
        default = FLAGS.by_name[name].default
        raise usage_error(
            f"{values.place(name)} must not be empty", f"Leave it out to have {default}."
        )
    return values[name]


def usage_error(problem: str, remedy: str) -> StartError:
    """Return the error of settings that can't be used."""
    return StartError(problem, remedy, usage=True)
