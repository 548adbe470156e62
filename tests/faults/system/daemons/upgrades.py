"""Makes a generated script upgrade all nodes midway.

No check is relaxed for a release. Instead, an operation that the release is known to get wrong is
postponed until all nodes are upgraded. CHANGELOG.md describes these faults.
"""

from dataclasses import replace
from random import Random

from tests.faults.system.script import SETTLE, Script, Step
from tests.faults.system.tree import CLUSTERS

POSTPONED = {
    "drop": "an interrupted one blocks all writes, and followers of a recreated table diverge",
    "reset_all": "it misses the tables that the node does not know yet",
    "undelete": "it loses quotas, leases and revisions, and empties mirrors",
    "rollback": "it does not restore TTLs, and gives an etcd lock several holders",
    "preview_rollback": "it rolls back",
    "protect": "it rolls back",
    "backup": "it lacks the options, and an increment reads across a follower's new copy",
    "restore": "it needs a backup",
    "restore_all": "it needs a backup",
    "migrate": "it drops keys with leases if it interrupts a sync",
    "refill": "at a follower cluster, it ends the replication",
    "promote": "it sends local tables to other clusters, and the old leader may not step down",
    "lose_volume": "a follower cluster cannot adopt a rebuilt leader",
    "recover": "a follower cluster does not continue afterwards",
    "revert": "followers, watches and mirrors do not notice it",
    "copy_directories": "a revert to this copy would bring the release back",
    "remove_member": "it stalls if that member is elected meanwhile",
    "replace_member": "it removes a member",
}
# With these thresholds, `replace` and `sync` swap the table, which loses leases and revisions.
SWAP_THRESHOLDS = {"replacement_changes_max", "txn.max-operations"}


def is_postponed(step: Step, script: Script, earlier: list[Step]) -> bool:
    if step.name in ("replace", "sync"):
        return not SWAP_THRESHOLDS.isdisjoint({*script.limits, *script.flags})
    if step.name == "switchover":
        # An interrupted one back to a former leader never ends, and an empty topic becomes local.
        return "kafka" in script.setup or any(one.name == "switchover" for one in earlier)
    if step.name == "release":  # with --net, it shows a copy that began before the hold
        return "net" in step.arguments
    return step.name in POSTPONED


def with_upgrades(script: Script) -> Script:
    """Upgrade each node during the first half, and begin the second with the postponed steps."""
    if not script.setup.get("release"):
        return script
    draw, half = Random(script.setup.get("seed", 0)), len(script.steps) // 2
    mixed, postponed = [], []
    for step in script.steps[:half]:
        (postponed if is_postponed(step, script, mixed) else mixed).append(step)
    for cluster in CLUSTERS:
        for node in range(1, script.setup.get(cluster, 0) + 1):  # added nodes are never older
            upgrade = Step("upgrade", {"at": cluster, "node": node})
            index = draw.randint(len(mixed) // 2, len(mixed))
            mixed[index:index] = upgrade, Step("wait")  # or else the next steps are only refused
    return replace(script, steps=(*mixed, SETTLE, *postponed, *script.steps[half:]))
