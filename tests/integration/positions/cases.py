"""The cross product of operations, places and readers, and the execution of one case."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass

from regatta_client import Client
from tests.integration.positions import readers, watchers
from tests.integration.positions.contents import TABLE, Pairs, differences
from tests.integration.positions.operations import OPERATIONS, Operation
from tests.integration.positions.readers import Reader
from tests.integration.positions.scene import Place, Scene, Trait
from tests.integration.replication.clusters import Site

READERS = [
    readers.IncrementalBackup,
    readers.FullBackup,
    readers.SnapshotTransfer,
    readers.FollowerStream,
    readers.InitialCopy,
    readers.Comparison,
    watchers.ClientWatch,
    watchers.TokenWatch,
    watchers.EtcdWatch,
    watchers.Mirror,
    watchers.ConnectedMirror,
    watchers.GoFollower,
]
LOCAL_TRAITS = Trait.ENDS_CALLS | Trait.LOSES_MEMBERS | Trait.REUSES_REVISIONS

Futures = dict[type[Reader], Future]


@dataclass(frozen=True)
class Case:
    """An operation, and the cluster to which all readers attach."""

    operation: Operation
    place: Place

    @property
    def name(self) -> str:
        return f"{self.operation.name}-at_{self.place.value}"

    @property
    def traits(self) -> Trait:
        """The traits of the operation that concern the readers."""
        traits = self.operation.traits
        return traits if self.place is self.operation.target else traits & ~LOCAL_TRAITS

    @property
    def readers(self) -> list[type[Reader]]:
        return [
            reader
            for reader in READERS
            if not any(trait in self.traits for trait in reader.left_out)
        ]


def places_of(operation: Operation) -> list[Place]:
    """Return the clusters whose readers an operation concerns."""
    if operation.target is Place.FOLLOWER:
        # It affects the leader only if the follower takes over, which exists for both targets.
        return [Place.FOLLOWER]
    if Trait.PAUSES_WHEN_DIVERGED in operation.traits:
        # A follower diverges only once its leader has been rewound.
        return [Place.LEADER]
    return list(Place)


CASES = [Case(operation, place) for operation in OPERATIONS for place in places_of(operation)]


def run(case: Case, site: Site, spare: Client) -> tuple[Pairs, Futures]:
    """Run all readers across the operation; return the true contents, and each reader's Ending."""
    operation = case.operation
    scene = Scene(site, case.place, operation.target, case.traits)
    scene.leader.flags += operation.leader_flags
    if operation.adds_member:
        scene.let_grow(scene.target)
    if any(kind.adds_member for kind in case.readers):
        scene.let_grow(scene.serving)
    scene.start()
    attached = together(lambda kind: kind(scene, spare), case.readers)

    steps = operation.steps(scene)
    next(steps)
    scene.settle()
    if scene.serving is not scene.leader:
        scene.wait_for_revision(scene.serving)
    paused = together(lambda kind: attached[kind].result().pause(), case.readers)
    scene.write()
    scene.settle()
    assert not list(steps)
    for _ in range(2):  # a follower may receive the first of these writes within a copy
        scene.write()
        scene.settle()
    served = dict(scene.client(scene.serving).table(TABLE).items())
    wrong = differences(served, scene.contents.pairs)
    assert not wrong, f"at the serving node itself, {'; '.join(wrong)}"

    def finish(kind: type[Reader]) -> readers.Ending:
        paused[kind].result()
        return attached[kind].result().finish()

    return scene.contents.pairs, together(finish, case.readers)


def together(step: Callable[[type[Reader]], object], kinds: list[type[Reader]]) -> Futures:
    """Take a step for all readers at once. The failure of one does not affect the others."""
    with ThreadPoolExecutor(len(kinds)) as pool:
        return {kind: pool.submit(step, kind) for kind in kinds}
