"""A Raft core that fails on demand."""

from typing import ClassVar

from regatta.raft import ConfChange, Core, Message, Ready


class FragileCore(Core):
    """A core in which a method can be made to fail, once."""

    failures: ClassVar[dict[int, tuple[str, Exception]]] = {}  # by the core's id()

    def _fail(self, method: str) -> None:
        if self.failures.get(id(self), ("",))[0] == method:
            raise self.failures.pop(id(self))[1]

    def propose_batch(self, datas: list[bytes]) -> int:
        self._fail("propose_batch")
        return super().propose_batch(datas)

    def tick(self, passed: int = 1, heard: int = 1) -> int:
        self._fail("tick")
        return super().tick(passed, heard)

    def transfer_leader(self, node: int) -> None:
        self._fail("transfer_leader")
        super().transfer_leader(node)

    def propose_conf_change(self, change: ConfChange) -> None:
        self._fail("propose_conf_change")
        super().propose_conf_change(change)

    def step(self, message: Message) -> int:
        self._fail("step")
        return super().step(message)

    def ready(self) -> Ready:
        self._fail("ready")
        return super().ready()
