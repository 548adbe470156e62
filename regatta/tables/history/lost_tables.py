"""The revisions of tables that a recovery has lost entirely.

A table that the surviving node had records its own gap. Other tables began above the revision floor
that the survivor knew, and have stayed below the clock.
"""

from regatta.cluster.members.members_record import read
from regatta.storage import ReadSnapshot


def lost_revisions(snapshot: ReadSnapshot) -> range:
    """Return the revisions that this cluster may have given to tables that it has lost."""
    lost = read(snapshot.members()).members.lost_revisions
    if not lost.origin:
        return range(0)
    # Under another ID, the cluster continues the revisions of another cluster.
    (catalogue,) = snapshot.groups(1)
    return range(lost.start, lost.end) if lost.origin == catalogue.incarnation else range(0)
