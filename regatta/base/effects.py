"""Counts the steps of a request that may have an effect, which decides the outcome of its error.

An error only knows the step that has failed. Proposals and calls to other clusters count
themselves, so a handler cannot report "not applied" after a step that it has overlooked.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from regatta.base.errors import Outcome, RegattaError


class Effects:
    """The steps of one request, including those of the tasks that it starts."""

    step_count = 0  # steps that have begun, and were not rejected
    # The handler has begun to write, possibly through a task or thread that is not its own. From
    # then on, only the error can say that nothing was done.
    is_writing = False

    def begin_step(self) -> None:
        """Count a step, before it can have an effect."""
        self.step_count += 1

    def drop_step(self) -> None:
        """Stop counting a step that has turned out to have no effect."""
        self.step_count -= 1

    def fail_step(self, error: RegattaError) -> None:
        """Stop counting a step if its *error* says that it has no effect."""
        if error.outcome is Outcome.NOT_APPLIED:
            self.drop_step()

    def settle(self, error: RegattaError) -> RegattaError:
        """Return *error* with the outcome of the whole request."""
        if error.outcome is Outcome.APPLIED:
            return error
        if self.step_count:
            return error.replace(outcome=Outcome.UNKNOWN)
        return error if self.is_writing else error.replace(outcome=Outcome.NOT_APPLIED)


_current: ContextVar[Effects] = ContextVar("effects")


def track(effects: Effects) -> None:
    """Count the further steps of the running task in *effects*."""
    _current.set(effects)


def current() -> Effects:
    """Return the effects of the running request. Without one, anything may have been done."""
    if (effects := _current.get(None)) is None:
        effects = Effects()
        effects.begin_step()
    return effects


@contextmanager
def single_step() -> Iterator[None]:
    """Count a block as one step. Its errors must have the outcome of the whole block."""
    effects = current()
    effects.begin_step()
    token = _current.set(Effects())
    try:
        yield
    except RegattaError as error:
        effects.fail_step(error)
        raise
    finally:
        _current.reset(token)
