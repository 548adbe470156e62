"""The highest revisions that leaders have reported, above which promoted tables continue."""

from regatta.tables.engine import Engine

NO_GROUP = 0  # stands for all tables that this cluster lacks


class HeardRevisions:
    """The revisions that this node has heard of since it started."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._revisions: dict[bytes, int] = {}  # by table
        self._of_missing_tables = 0  # as other nodes have heard

    def of(self, name: bytes) -> int:
        """Return the highest revision of a table; 0 if none was reported."""
        return self._revisions.get(name, 0)

    @property
    def highest(self) -> int:
        """The highest revision of any table."""
        return max(max(self._revisions.values(), default=0), self._of_missing_tables)

    def add(self, name: bytes, revision: int) -> None:
        """Record a revision of a table."""
        self._revisions[name] = max(self.of(name), revision)

    def forget(self, name: bytes) -> None:
        """Forget a table that neither cluster has any longer."""
        self._revisions.pop(name, None)

    async def ask_other_nodes(self) -> None:
        """Add what the other nodes have heard, since this one may have been down or cut off."""
        for state in await self._engine.peers.states_of_others():
            heard = state.heard_revisions
            self._of_missing_tables = max(self._of_missing_tables, heard.get(NO_GROUP, 0))
            for name, group in self._engine.tables.groups().items():
                if group in heard:
                    self.add(name, heard[group])

    def by_group(self) -> dict[int, int]:
        """Return the revisions for other nodes."""
        groups, found = self._engine.tables.groups(), {NO_GROUP: self._of_missing_tables}
        for name, revision in self._revisions.items():
            group = groups.get(name, NO_GROUP)
            found[group] = max(found.get(group, 0), revision)
        return found
