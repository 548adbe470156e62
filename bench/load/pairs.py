"""The keys and values that the load tools store and expect, and the order of their requests.

Key n of a family is "<family><n in 12 digits>" (16 bytes). Its value repeats the key's last eight
digits unless the family lists its values, so that every response can be checked by itself.
"""

import itertools
import random
from array import array
from dataclasses import dataclass

TABLE = b"regatta"
DRAWS = 1 << 18  # requests until the sequence repeats
ZIPF_EXPONENT = 0.99
SEED = 1
DISTRIBUTIONS = ("one", "zipfian", "uniform", "ascending")


@dataclass(frozen=True)
class Family:
    """A set of keys with a common prefix, and their values."""

    name: bytes  # four bytes
    pair_count: int
    value_bytes: int  # with listed values: of the largest
    values: tuple[bytes, ...] = ()  # used cyclically

    def key(self, number: int) -> bytes:
        """Return key *number*."""
        return self.name + b"%012d" % number

    def value(self, number: int) -> bytes:
        """Return the value of key *number*."""
        if self.values:
            return self.values[number % len(self.values)]
        pattern = (b"%012d" % number)[-8:]
        return (pattern * (self.value_bytes // 8 + 1))[: self.value_bytes]


def numbers(distribution: str, count: int, seed: int = SEED) -> "array[int]":
    """Return the sequence of key numbers to request, out of *count* keys.

    zipfian: the key of rank r occurs in proportion to 1 / r ** 0.99. Ranks are assigned to the keys
    at random, so that popular keys do not share a page.
    """
    chance = random.Random(seed)
    if distribution == "one":
        return array("I", [count // 2])
    if distribution == "ascending":
        return array("I", range(count))
    if distribution == "uniform":
        return array("I", chance.choices(range(count), k=DRAWS))
    dealt = list(range(count))
    chance.shuffle(dealt)
    weights = itertools.accumulate(rank**-ZIPF_EXPONENT for rank in range(1, count + 1))
    return array("I", chance.choices(dealt, cum_weights=list(weights), k=DRAWS))


def mixed(reads: "array[int]", write_share: float, mark: int, seed: int = SEED) -> "array[int]":
    """Return *reads*, with the fraction *write_share* turned into Puts by adding *mark*."""
    if write_share <= 0:
        return reads
    chance = random.Random(seed)
    calls = reads if len(reads) > 1 else reads * DRAWS
    return array("I", [call | mark * (chance.random() < write_share) for call in calls])
