"""Fills a staged table through the log of the table that it will replace.

This package proposes; the replicas decide, in `restore` of `storage._commands` and in
`storage._staging`. `staged_table` drives all operations, `policy` says how they differ, `space`
checks the disks, and `abandoned` discards what nobody continues. They run on the event loop.

Invariants:

- All lasting state is in the table's replicas. A `StagedTable` tracks only its own proposals, so
  another node can continue from the id and the stored position.
- A table has at most one staged table, apart from dry runs. The checks before the first step only
  give an early error: the order in the log decides which of two operations remains.
- An operation changes the table's keys only with its last entry, all at once. So one that fails or
  is abandoned earlier has no keys to put back.
- A step is applied only at the position that it names. After an error with an unknown outcome, the
  stored position tells which steps to propose again (`steps.unapplied`).
- A swap gives the table the incarnation in its command, and all attempts of one `finish` use the
  same. That tells a swap whose result was lost from a staged table that was discarded.
- A command states its purpose only if all members know purposes (`is_stated`), since older
  replicas would apply it differently.
"""
