"""The role of a cluster: whether it accepts the writes, and how that changes.

`machine` decides, `keeper` stores its decisions in the catalogue, and `settling` applies them to
the tables.

The role is stored twice. The catalogue has the cluster's role, which is the decision. Each table
has a role in its own log, which is what admits or rejects a write (`is_allowed` in
`storage._commands`). No entry spans two groups, so the tables lag behind the decision, and
`is_settled` records that they have caught up.

Invariants:

- A role is committed before any table is changed for it, and before its action is run. So any node
  can settle the tables after a crash, from the catalogue's record.
- A node's view of the role may be stale. It stores a new role with a compare-and-swap, and runs the
  event again if that fails. So the stored roles form one sequence of steps of `machine`.
- A change that concerns the tables clears `is_settled`. Only a `Settled` event for exactly that
  role sets it, so a slow node cannot report a later role as settled.
- A cluster grants its writes, begins a takeover, or accepts a stream only while its role is
  settled. A grant thus means that every replicated table has logged its last write.
- Local tables are not settled. Their names are stored in the same record as the role.

While some members are too old to store a role, `keeper` holds it in this node's memory instead, and
the first two invariants do not apply.

Threads: `keeper` runs on the event loop. A role is immutable, and is replaced as a whole, so other
threads may read it. It can change at every `await`.
"""
