"""Runs switchovers and promotions in a tree under load, as an operator would."""

import itertools
import json
import random
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from functools import partial
from typing import NamedTuple

from testing.faults import under_load
from tests.integration.replication.failovers.checks import Checker
from tests.integration.replication.failovers.load import LEADER, SUCCESSOR, Load
from tests.integration.replication.failovers.record import Promotion, Record, Switchover
from tests.integration.replication.failovers.tree import TABLES, Cluster, Tree

# In the logs.
COPIED, REWOUND = "copied table", "rewound table"
REPLACED = COPIED, REWOUND, "again because"
BROKEN = "Traceback", "differs from the leader's"
# The refusals after which a command is repeated. Nothing has been changed then.
LAGGING = "it lags by more than"
LEADER_IS_THERE = "the leader cluster has responded within"

# The kinds of steps, which take turns.
PLAIN, MISSED, INTERRUPTED = "no partition", "others cut off", "interrupted"
SWITCHOVER_KINDS = PLAIN, MISSED, INTERRUPTED, PLAIN, MISSED
BEHIND, KILLED, CUT_OFF = "successor behind", "leader killed", "successor cut off"
PROMOTION_KINDS = BEHIND, KILLED, CUT_OFF
rewinds_together_max = 3
shown_violations_max = 8


class Plan(NamedTuple):
    """What happens in a run."""

    seed: int = 1
    switchovers: int = 20
    promotions: int = 5
    rate: float = 45.0  # writes per second, at most


class Scenario:
    """Raises AssertionError or TimeoutError after the first step that goes wrong."""

    def __init__(self, tree: Tree, plan: Plan, say: Callable[[str], None] = print) -> None:
        self.record = Record()
        self.contents: dict[str, dict[str, str]] = {}  # of each table in the end
        self._tree, self._plan, self._draw, self._say = tree, plan, random.Random(plan.seed), say
        self._load = Load(tree, self.record, plan.seed, plan.rate)
        self._file_numbers = itertools.count(1)

    def run(self) -> Counter[str]:
        """Run the steps in a random order, and return the counts."""
        tree, plan = self._tree, self._plan
        steps = [self._switch_over] * plan.switchovers + [self._promote] * plan.promotions
        self._draw.shuffle(steps)
        tree.start()
        # This also shows that the logs reveal a copy.
        count = sum(len(one.tables) for one in tree.others(tree.leader))
        tree.wait("the initial copies in the logs", lambda: len(tree.logged(COPIED)) < count)
        with under_load(self._load.workers()):
            for step in steps:
                begun_s = time.monotonic()
                time.sleep(self._draw.uniform(0.5, 2.0))
                step()
                # To stop early. The whole record is checked in the end, without slowing the load.
                self._require(Checker(self.record, begun_s).violations() + tree.logged(*BROKEN))
        self._wait_until_equal()
        checker = Checker(self.record)
        violations = checker.violations() + tree.logged(*BROKEN)
        for table, found in self.contents.items():
            violations += checker.check_contents(table, found, time.monotonic())
        self._require(violations)
        return self._counts(checker)

    def _require(self, violations: list[str]) -> None:
        if violations:
            (path := self._tree.site.directory / "violations.txt").write_text("\n".join(violations))
            shown = "\n".join(violations[:shown_violations_max])
            raise AssertionError(f"{len(violations)} violations in {path}\n{shown}\n{self._tree}")

    def _wait_for_writers(self, *writers: str) -> None:
        load, since_s = self._load, time.monotonic()

        def errors() -> list[str]:
            waiting = (one for one in writers if not load.has_written(one, since_s))
            return [f"{one}: {load.last_error.get(one)}" for one in waiting]

        self._tree.wait("acknowledged writes", errors)

    # Switchovers.

    def _switch_over(self) -> None:
        tree, draw, former, record = self._tree, self._draw, self._tree.leader, self.record
        kind = SWITCHOVER_KINDS[len(record.switchovers) % len(SWITCHOVER_KINDS)]
        earlier_copies = set(tree.logged(*REPLACED))
        successor = tree.successor = draw.choice([c for c in tree.others(former) if c.can_lead])
        chain = tree.ancestors(successor)
        bystanders = tree.others(successor, *chain) if kind == MISSED else []
        if away := draw.sample(bystanders, min(draw.randint(1, 2), len(bystanders))):
            tree.separate(away)
            time.sleep(draw.uniform(0.5, 3.0))
        elif kind == MISSED:
            kind = PLAIN
        self._wait_for_writers(LEADER, SUCCESSOR)
        begun_s = time.monotonic()
        interruption = under_load([partial(self._interrupt, former)])
        with interruption if kind == INTERRUPTED else nullcontext():
            _, errors = tree.command(
                successor, "switchover", may_retry=lambda one: kind == INTERRUPTED or LAGGING in one
            )
        self._wait_for_writers(LEADER, SUCCESSOR)  # the first still uses the former leader
        ended_s, tree.leader = time.monotonic(), successor
        pause_s = max(self._load.pause_s(one, begun_s, ended_s) for one in (LEADER, SUCCESSOR))
        tree.join(away)
        tree.wait_until_following()
        copies = sorted(set(tree.logged(*REPLACED)) - earlier_copies)
        record.switchovers.append(Switchover(kind, begun_s, ended_s, pause_s, copies))
        record.count("switchover commands repeated", len(errors))
        self._say(
            f"switchover {len(record.switchovers)}: {former.name} to {successor.name} at depth "
            f"{len(chain)} ({kind}); writes paused for {pause_s:.2f} s"
        )
        for error in dict.fromkeys(errors):
            self._say(f"    repeated after: {error}")

    def _interrupt(self, former: Cluster, stop: threading.Event) -> None:
        """Cut the leader off for a while as soon as it has begun to hand over."""
        while not former.nodes[0].status().leader:
            if stop.wait(0.005):
                return
        self._tree.separate([former])
        time.sleep(self._draw.uniform(1.0, 4.0))
        self._tree.join([former])

    # Promotions.

    def _promote(self) -> None:
        tree, former, begun_s = self._tree, self._tree.leader, time.monotonic()
        kind = PROMOTION_KINDS[len(self.record.promotions) % len(PROMOTION_KINDS)]
        old_side, successor = self._partition(kind), tree.successor
        promotion = Promotion(former.name, successor.name, {one.name for one in old_side})
        time.sleep(self._draw.uniform(0.5, 2.0))
        self._wait_for_writers(LEADER)  # so that writes are lost
        if kind == KILLED:
            former.kill()
        tree.wait("the successor to miss its leader", partial(hears_leader, successor))
        promotion.begun_s = time.monotonic()
        output, _ = tree.command(
            successor, "promote", "--yes", may_retry=lambda one: LEADER_IS_THERE in one
        )
        rows = (line.split() for line in output.splitlines())
        promotion.kept = {row[0]: int(row[1].replace(",", "")) for row in rows if row[0] in TABLES}
        tree.join([successor], tree.others(successor, *old_side))
        self._wait_for_writers(SUCCESSOR, *[LEADER] * (kind != KILLED))  # both accept writes now
        time.sleep(self._draw.uniform(1.0, 3.0))
        promotion.reached = {one.name: one.revisions() for one in tree.others(successor, former)}
        promotion.healed_s = time.monotonic()
        tree.join(old_side)
        if kind == KILLED:
            former.restart()
        tree.wait(f"{former.name} to step down", partial(may_accept_writes, former))
        promotion.stepped_down_s, tree.leader = time.monotonic(), successor
        promotion.reached[former.name] = former.revisions()
        self.record.promotions.append(promotion)
        tree.wait_until_following(partial(self._rewind_all_ready, promotion))
        lost = Checker(self.record).lost_in(promotion)
        ahead = promotion.saved.keys() - {former.name}
        self._say(
            f"promotion {len(self.record.promotions)}: {former.name} to {successor.name} ({kind}); "
            f"{len(lost)} writes lost, {len(ahead)} followers ahead; "
            f"{time.monotonic() - begun_s:.0f} s"
        )
        assert lost, "the promotion has lost no write"

    def _partition(self, kind: str) -> list[Cluster]:
        """Choose a successor and cut it off; return the clusters that still reach the leader."""
        tree, leader = self._tree, self._tree.leader
        chains = {one: tree.ancestors(one) for one in tree.others(leader)}
        # For each candidate, the followers that receive their changes without it.
        rivals = {
            one: [other for other in chains if one not in (other, *chains[other])]
            for one in chains
            if one.can_lead
        }
        candidates = [one for one in rivals if rivals[one] or kind != BEHIND]
        successor = tree.successor = self._draw.choice(candidates or list(rivals))
        if kind == CUT_OFF:
            tree.separate(old_side := [leader, *rivals[successor]])
            return old_side
        if kind == BEHIND and candidates:
            tree.separate([successor])
            tree.wait("a follower to get ahead", partial(is_foremost, successor, rivals[successor]))
        tree.separate([leader])
        return [leader]

    def _rewind_all_ready(self, promotion: Promotion) -> None:
        """Rewind each cluster that reports diverged tables, unless one above it does, too."""
        tree = self._tree
        statuses = {name: one.nodes[0].status() for name, one in tree.clusters.items()}
        diverged = {
            name for name, one in statuses.items() if any(t.has_diverged for t in one.tables)
        }
        ready = [
            tree.clusters[name]
            for name, one in statuses.items()
            if name in diverged
            and diverged.isdisjoint(one.ancestors)
            and not one.problem
            and one.ancestors[:1] == [tree.leader.name]
        ]
        with ThreadPoolExecutor(rewinds_together_max) as pool:
            list(pool.map(partial(self._rewind, promotion), ready))

    def _rewind(self, promotion: Promotion, cluster: Cluster) -> None:
        path = self._tree.site.directory / f"lost-{next(self._file_numbers)}-{cluster.name}.jsonl"
        self._tree.command(cluster, "rewind", "--yes", "--save", path)
        if path.exists():
            self.record.count("rewinds")
            lines = path.read_text().splitlines()
            promotion.saved.setdefault(cluster.name, []).extend(map(json.loads, lines))

    # The end.

    def _wait_until_equal(self) -> None:
        """Wait until all nodes have the same keys, values, revisions and expiry times."""
        tree = self._tree

        def differing(table: str) -> list[str]:
            expected = list(tree.leader.nodes[0].client.table(table).scan())
            pairs = ((one.key.decode(), one.value.decode()) for one in expected)
            self.contents[table] = {key: value for key, value in pairs if key != "first"}
            return tree.differing(table, expected)

        tree.wait_until_following()
        for table in TABLES:
            tree.wait(f"table {table} to be equal", partial(differing, table))

    def _counts(self, checker: Checker) -> Counter[str]:
        record, counts = self.record, self.record.counts.copy()
        counts["writes acknowledged"] = sum(bool(one.revision) for one in record.writes)
        counts["writes failed"] = sum(bool(one.error) for one in record.writes)
        counts["reads checked, none failed"] = len(record.reads)
        counts["keys in the end, equal in all clusters"] = sum(map(len, self.contents.values()))
        counts.update(f"lag samples checked: {claim.source}" for claim in record.claims)
        counts["lag samples checked against a replaced leader only"] = checker.split_count
        counts["tables rewound with their history"] = len(self._tree.logged(REWOUND))
        counts["tables copied initially or by a rewind"] = len(self._tree.logged(COPIED))
        for switchover in record.switchovers:
            counts["switchovers"] += 1
            counts["tables copied in switchovers"] += len(switchover.copies)
            counts["writes failed in switchovers without a partition"] += sum(
                switchover.kind == PLAIN and switchover.begun_s < one.sent_s < switchover.ended_s
                for one in record.writes
                if one.error
            )
        for promotion in record.promotions:
            counts["promotions"] += 1
            counts["writes lost in promotions, all in files"] += len(checker.lost_in(promotion))
            for cluster, lines in promotion.saved.items():
                where = "former leaders" if cluster == promotion.former else "followers"
                counts[f"lines saved at {where}"] += len(lines)
        return counts


def is_foremost(cluster: Cluster, rivals: list[Cluster]) -> bool:
    """Return whether no rival is clearly ahead: a few changes may still be on their way."""
    own = cluster.revisions()
    return all(last <= own[table] + 3 for one in rivals for table, last in one.revisions().items())


def hears_leader(cluster: Cluster) -> bool:
    status = cluster.nodes[0].status()
    return not status.problem and not any(table.waits_for for table in status.tables)


def may_accept_writes(cluster: Cluster) -> bool:
    statuses = (node.status() for node in cluster.nodes)
    return any(sum(table.has_diverged for table in one.tables) < len(TABLES) for one in statuses)
