"""A scheduler for sessions that have no event loop."""

from regatta.base.http2 import Scheduler, Session


class Steps(Scheduler):
    """A scheduler whose iterations the test runs one by one."""

    busy_calls_max = 100

    def __init__(self) -> None:
        self.queue: list[Session] = []
        self.asked_for_reset = 0

    def reset_soon(self) -> None:
        self.asked_for_reset += 1

    def admit(self, session: Session) -> bool:
        return True

    def enqueue(self, session: Session) -> None:
        self.queue.append(session)

    def run(self) -> None:
        self.reset()
        while self.queue and not self.is_exhausted:
            session = self.queue.pop(0)
            if session.resume() and session not in self.queue:
                self.queue.append(session)
