"""Visits every world of the role model within some bounds: `make role-model`."""

import argparse
import time
from collections import defaultdict
from typing import NamedTuple

from tests.unit.replication.roles import model
from tests.unit.replication.roles.model import NAMES, Bounds, Message, Model, World

chain_length_max = 6  # a request that goes round in a cycle times out


class Moves(NamedTuple):
    """Where moves lead from one world. Worlds are given by their numbers."""

    reached: set[int]
    sent: set[tuple[int, Message]]  # each with the world in which it is under way


class Exploration:
    """A search whose states are a world and its late messages."""

    def __init__(self, bounds: Bounds) -> None:
        self._model = Model(bounds)
        self.worlds = [self._model.initial()]
        self._numbers = {self.worlds[0]: 0}
        self._origins: list[tuple[int, Message] | None] = [None]
        self._sources: list[list[int]] = [[]]  # the worlds that lead to each one without a fault
        self._moves: dict[int, Moves] = {}

    def run(self) -> int:
        """Return the number of states. Raises AssertionError with the way to a violation."""
        count, starts = 0, {frozenset(): {0}}
        while starts:  # each round keeps one more message
            current, starts = starts, defaultdict(set)
            for late, numbers in current.items():
                count += self._search(late, numbers, starts)
            self._check_progress()
        return count

    def _search(self, late: frozenset, seen: set[int], starts: dict[frozenset, set[int]]) -> int:
        """Visit all worlds in which *late* is under way, and note where another message can be."""
        pending = sorted(seen)
        for number in pending:
            arrivals = Moves(set(), set())
            for message in late:
                self._follow(number, message, arrivals)
            for moves in self._moves_of(number), arrivals:
                pending += moves.reached - seen
                seen |= moves.reached
                for start, message in moves.sent if len(late) < self._model.bounds.late else ():
                    if message not in late:
                        starts[late | {message}].add(start)
        return len(seen)

    def _moves_of(self, number: int) -> Moves:
        if number not in self._moves:
            world, moves = self.worlds[number], self._moves.setdefault(number, Moves(set(), set()))
            for move in self._model.own_moves(world):
                self._sources[self._follow(number, move, moves)].append(number)
            for move in self._model.other_moves(world):
                self._follow(number, move, moves)
        return self._moves[number]

    def _follow(self, number: int, move: Message, moves: Moves) -> int:
        """Add the world after each message of a move, and return the last one."""
        world, message, reached = self.worlds[number], move, number
        for _ in range(chain_length_max):
            before, (world, message) = world, self._model.deliver(world, message)
            if world is not before:
                moves.reached.add(reached := self._add(world, number, move))
            if message is None:
                break
            moves.sent.add((reached, message))
        return reached

    def _add(self, world: World, source: int, move: Message) -> int:
        number = self._numbers.setdefault(world, len(self.worlds))
        if number == len(self.worlds):
            self.worlds.append(world)
            self._origins.append((source, move))
            self._sources.append([])
            if violation := model.violation_in(world):
                raise AssertionError(self._report(violation, number))
        return number

    def _check_progress(self) -> None:
        """Check that each world can become healthy without a fault or an operator."""
        pending = [number for number, world in enumerate(self.worlds) if model.is_healthy(world)]
        stuck = set(range(len(self.worlds))).difference(pending)
        while pending:
            sources = stuck.intersection(self._sources[pending.pop()])
            stuck -= sources
            pending += sources
        if stuck:
            raise AssertionError(self._report("stuck", min(stuck)))

    def _report(self, violation: str, number: int) -> str:
        lines = [describe(cluster) for cluster in reversed(self.worlds[number].clusters)]
        while origin := self._origins[number]:
            states = ", ".join(cluster.role.state.name for cluster in self.worlds[number].clusters)
            number, move = origin
            lines.append(f"{NAMES[move.to]} {move.handler} {move.arguments[:1]}: {states}")
        return "\n".join([violation, *reversed(lines)])


def describe(cluster: model.Cluster) -> str:
    return f"{cluster.role[2:]} {cluster[2:]}".replace("\\x00", "")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--flags", choices=("chain", "star", "mesh"), default="chain")
    for name, default in list(Bounds()._asdict().items())[1:]:
        parser.add_argument(f"--{name}", type=type(default), default=default)
    options, begun_s = vars(parser.parse_args()), time.monotonic()
    bounds = Bounds(**options | {"flags": getattr(model, options["flags"].upper())})
    count = Exploration(bounds).run()
    print(f"{bounds}: {count:,} states in {time.monotonic() - begun_s:.0f} s, no violation")


if __name__ == "__main__":
    main()
