"""Fetches schemas in the background, so that a slow registry holds up only who needs it."""

import math
from collections.abc import Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import NamedTuple

from regatta.base import clock
from regatta.config.kafka_properties import without_secrets
from regatta.config.topic_settings import JSON
from regatta.kafka.decoding.errors import NotRegistered, SchemaUnavailable, Unreadable
from regatta.kafka.decoding.framing import FramedReader, Reader, remember
from regatta.kafka.decoding.json_format import read_json
from regatta.kafka.decoding.schemas import SchemaName, Schemas

patience_s = 0.5  # spent waiting for the registry, per request of the node
verdict_s = 10.0  # until a schema that a record wrongly names is requested again
# A replica of the registry may not have a new schema yet, so it counts as missing only after
# grace_s. Records with random ids must not hold up a topic, so that is granted once per interval.
grace_s, grace_interval_s = 3.0, 30.0
fetches_max = 4  # at a time
problem_length_max = 300


class Failure(NamedTuple):
    """Why there is no reader for a schema."""

    kind: type[Unreadable | SchemaUnavailable]
    problem: str
    at_s: float = 0.0


class Registry:
    """Fetches the readers for the schemas of a registry. Use it from a single thread."""

    def __init__(self, properties: Mapping[str, str], *, compares_contexts: bool) -> None:
        """The arguments and errors are those of Schemas."""
        self._properties = properties
        self._schemas = Schemas(properties, compares_contexts=compares_contexts)
        self._threads = ThreadPoolExecutor(fetches_max)
        self._fetches: dict[SchemaName, Future[Reader | Failure]] = {}
        self._failures: dict[SchemaName, Failure] = {}
        self._graces: dict[str, tuple[SchemaName | None, float]] = {}  # the last one, by subject
        self._patience_s = 0.0

    def begin_request(self) -> None:
        """Allow waiting for schemas again, for a moment."""
        self._patience_s = patience_s

    def reader(self, form: str, subject: str, serializer: str) -> Reader:
        """Return a function that reads the keys or the values of a topic."""
        # JSON describes itself, and its schemas may be in another registry.
        fallback = read_json if form == JSON else None
        return FramedReader(
            lambda frame: self._find(SchemaName(form, subject, serializer, frame)), fallback
        ).read

    def _find(self, name: SchemaName) -> Reader:
        """Return a new reader. Raises Unreadable or SchemaUnavailable."""
        failure = self._failures.get(name)
        is_waiting = failure is not None and failure.kind is SchemaUnavailable
        if failure and not is_waiting and clock.monotonic() < failure.at_s + verdict_s:
            raise failure.kind(failure.problem)
        if name not in self._fetches:
            remember(self._fetches, name, self._threads.submit(self._fetch, name))
            if not is_waiting:
                begin_s = clock.monotonic()
                wait([self._fetches[name]], max(self._patience_s, 0))
                self._patience_s -= clock.monotonic() - begin_s
        if not self._fetches[name].done():
            problem = failure.problem if failure and is_waiting else f"{name}: no response yet"
            raise SchemaUnavailable(problem)
        found = self._fetches.pop(name).result()
        if not isinstance(found, Failure):
            self._failures.pop(name, None)
            return found
        is_known = failure is not None and failure.kind is NotRegistered
        if found.kind is NotRegistered and not is_known and self._has_grace(name):
            found = found._replace(kind=SchemaUnavailable)
        remember(self._failures, name, found._replace(at_s=clock.monotonic()))
        raise found.kind(found.problem)

    def _has_grace(self, name: SchemaName) -> bool:
        """Return whether a schema that the registry lacks may still appear."""
        now_s = clock.monotonic()
        if now_s >= self._graces.get(name.subject, (None, -math.inf))[1] + grace_interval_s:
            self._graces[name.subject] = name, now_s
        last, since_s = self._graces[name.subject]
        return last == name and now_s < since_s + grace_s

    def _fetch(self, name: SchemaName) -> Reader | Failure:
        kind: type[Unreadable | SchemaUnavailable] = SchemaUnavailable
        try:
            return self._schemas.reader(name)
        except Unreadable as error:
            kind, problem = type(error), str(error)
        except SchemaUnavailable as error:
            problem = str(error)
        except Exception as error:  # the registry has accepted the schema, so no record is at fault
            problem = f"this node cannot use it: {type(error).__name__}: {error}"
        problem = " ".join(without_secrets(problem, self._properties).split())
        return Failure(kind, f"{name}: {problem[:problem_length_max]}")
