"""Entity tags, and the headers If-Match and If-None-Match (RFC 9110, 8.8.3 and 13.1)."""

import re
from collections.abc import Mapping
from typing import NamedTuple, Self

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, InvalidArgument, Reason
from regatta.pb.mvcc_pb2 import Compare
from regatta.server.api.rest_calls import StatusError

# The quotes are optional, since shells remove them easily.
TAG = re.compile(r'(W/)?"?([0-9a-f]{32})-([1-9][0-9]{0,17})"?')
ANY = ("*", '"*"')


class EntityTag(NamedTuple):
    """Identifies a version of a key, on every node and in follower clusters."""

    incarnation: bytes  # of the table
    revision: int  # the key's mod_revision

    @property
    def header(self) -> tuple[str, str]:
        """The header ETag."""
        return "ETag", f'"{self.incarnation.hex()}-{self.revision}"'


class TagList(NamedTuple):
    """The value of one of the two headers. Tags that no node can have made are left out."""

    is_any: bool
    tags: frozenset[EntityTag]
    has_weak: bool

    @classmethod
    def parse(cls, name: str, headers: Mapping[str, str]) -> Self | None:
        """Parse a header, or return None if it is missing. Raises InvalidArgument."""
        text, accepts_weak = headers.get(name.lower()), name == "If-None-Match"
        if text is None:
            return None
        if text.count(",") >= limits.entity_tags_max:
            raise InvalidArgument(f"{name} may list at most {limits.entity_tags_max} ETags")
        items = [item.strip() for item in text.split(",")]
        found = [match for match in map(TAG.fullmatch, items) if match]
        tags = frozenset(
            EntityTag(bytes.fromhex(match[2]), int(match[3]))
            for match in found
            if accepts_weak or not match[1]
        )
        return cls(any(item in ANY for item in items), tags, any(match[1] for match in found))

    def matches(self, current: EntityTag) -> bool:
        """Return whether an existing key with the tag *current* matches."""
        return self.is_any or current in self.tags

    def revisions(self, incarnation: bytes) -> list[int]:
        """Return the revisions in the tags of one incarnation, in ascending order."""
        return sorted(tag.revision for tag in self.tags if tag.incarnation == incarnation)


class Preconditions(NamedTuple):
    """The conditions of a request; None for a missing header."""

    match: TagList | None
    none_match: TagList | None

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> Self:
        """Return the conditions in headers with lower-case names."""
        return cls(TagList.parse("If-Match", headers), TagList.parse("If-None-Match", headers))

    @property
    def needs_table(self) -> bool:
        """Whether a write must look up the table and its incarnation first."""
        return self.match is not None or bool(self.none_match and self.none_match.tags)

    def alternatives(self, key: bytes, incarnation: bytes) -> list[list[Compare]]:
        """Return lists of comparisons; a write may proceed if all of one list are true.

        Trying them in order misses no version, since a key's revision only increases.
        """

        def compare(result: Compare.CompareResult, revision: int) -> Compare:
            target = Compare.MOD_REVISION  # 0 for a missing key
            return Compare(key=key, target=target, result=result, mod_revision=revision)

        common = []
        if self.none_match is not None:
            revisions = self.none_match.revisions(incarnation)
            common = [compare(Compare.NOT_EQUAL, revision) for revision in revisions]
            common += [compare(Compare.EQUAL, 0)] if self.none_match.is_any else []
        if self.match is None:
            return [common]
        if self.match.is_any:
            return [[*common, compare(Compare.GREATER, 0)]]
        revisions = self.match.revisions(incarnation)
        return [[*common, compare(Compare.EQUAL, revision)] for revision in revisions]

    def failure(self, suffix: str = "") -> StatusError:
        """Return the error for a request whose conditions are false."""
        if self.match is None:
            text = "If-None-Match: the key exists"
            text += "" if self.none_match and self.none_match.is_any else " with this ETag"
        elif self.match.has_weak and not self.match.tags:
            text = "If-Match: a weak ETag never matches; remove the W/, which a proxy has added"
        elif self.none_match is not None:
            text = "If-Match or If-None-Match is false for the current version of the key"
        elif self.match.is_any:
            text = "If-Match: the key does not exist"
        else:
            text = "If-Match: the key has another ETag, or does not exist; read it again"
        return StatusError(412, FailedPrecondition(text + suffix, reason=Reason.CONDITION_FAILED))
