"""Compares reads of the past, lists of changes and diffs with the reference."""

import operator
from collections.abc import Iterator
from typing import Any

import grpc
import pytest

from regatta.pb.mvcc_pb2 import Compare, KeyValue, RequestOp
from regatta.pb.regatta_pb2 import HistoryChange
from tests.faults.history_model.nodes import Node
from tests.faults.history_model.reference import ALL_KEYS, Keys, State, pair_of, selected
from tests.faults.history_model.run import Moment, Run, expect_equal

RESULTS = {
    Compare.EQUAL: operator.eq,
    Compare.GREATER: operator.gt,
    Compare.LESS: operator.lt,
    Compare.NOT_EQUAL: operator.ne,
}
FILTERS = [f"{bound}_{name}_revision" for bound in ("min", "max") for name in ("mod", "create")]
PAGES_MAX = 8  # of a list with small pages; larger ones follow


def any_query(run: Run) -> dict[str, Any]:
    """Return the fields that Range shares with a range in a transaction."""
    form = run.draw.choice(({}, {}, {}, {"keys_only": True}, {"count_only": True}))
    return {**run.any_keys()._asdict(), "limit": run.draw.choice((0, 0, 0, 1, 5)), **form}


def check_pages(pages: list[Any], state: State, query: dict[str, Any], what: object) -> bool:
    """Compare the responses to a query with a state. Returns whether the limit cut them."""
    found = selected(state, Keys(query["key"], query["range_end"]))
    for name in query.keys() & FILTERS:
        holds = operator.ge if name.startswith("min") else operator.le
        found = [one for one in found if holds(getattr(one, name[4:]), query[name])]
    within = found[: query.get("limit") or None]
    pairs = [pair_of(one, query.get("keys_only", False)) for one in within]
    returned = [pair for page in pages for pair in page.kvs]
    expect_equal(returned, [] if query.get("count_only") else pairs, (what, query))
    assert sum(page.count for page in pages) == len(within), f"the count of {what, query}"
    return len(found) > len(within)


def check_range(run: Run) -> None:
    node, query = run.any_node(), any_query(run)
    moment, iterates = run.any_moment(node), run.chance(0.25)
    for name in run.draw.sample(FILTERS, run.draw.choice((0, 0, 0, 1, 2))):
        query[name] = run.any_moment(node).revision
    # Only the Python handler knows `hold`. After a complete page, nothing stays held.
    hold = not (iterates or query["limit"]) and run.chance(0.4)
    fields = {"table": run.table, "hold": hold, **moment.fields(), **query}
    with run.unless_compacted([node], moment):
        response = node.read("KV/IterateRange" if iterates else "KV/Range", **fields)
        pages = response if iterates else [response]
        [revision] = {run.revision_of(moment, page.revision) for page in pages}
        is_cut = check_pages(pages, run.reference.at(revision).after, query, (node, moment, hold))
        assert pages[-1].more == (is_cut and not iterates), f"`more` of {fields}"
        later = run.reference.between(revision, run.newest)
        is_former = any(step.is_table_event for step in later)
        path = "former table" if is_former else "Python" if hold or moment.time_ms else "native"
        run.seen[f"read: {'range' if query['range_end'] else 'key'}, {path}"] += bool(later)
        run.seen["read: IterateRange"] += iterates
        run.seen["read: time"] += bool(moment.time_ms)
        run.seen["read: count"] += "count_only" in query
        run.seen["read: filter"] += bool(query.keys() & FILTERS)
        run.seen["follower: read"] += node.is_follower


def check_floor(run: Run) -> None:
    """Read the whole table at both ends of the history, and just beyond them."""
    node = run.any_node()
    floor, query = run.status(node).oldest_revision, ALL_KEYS._asdict()
    for revision in {max(floor - 1, 1), floor, run.newest}:
        if run.is_ambiguous(node, revision):
            continue
        with run.unless_compacted([node], Moment(revision)):
            page = node.read("KV/Range", table=run.table, revision=revision, **query)
            check_pages([page], run.reference.at(revision).after, query, (node, revision))
    if not node.is_follower and run.reference.steps[-1].kind != HistoryChange.TABLE_DELETED:
        with pytest.raises(grpc.RpcError, match="is in the future"):
            node.read("KV/Range", table=run.table, revision=run.newest + 1000, **query)
        run.seen["refused: future"] += 1


def any_comparison(run: Run, state: State) -> Compare:
    """Return a comparison with a field of a key, so that the result depends on the revision."""
    keys = run.any_range() if run.chance(0.2) else Keys(run.any_key())
    like = pair_of(next(iter(selected(state, keys)), None)) or KeyValue(value=b"1")
    name = run.draw.choice(("value", "create_revision", "mod_revision"))
    result = run.draw.choice((Compare.EQUAL, *RESULTS))
    return Compare(
        result=result, target=name.upper(), **keys._asdict(), **{name: getattr(like, name)}
    )


def holds(comparison: Compare, state: State) -> bool:
    name = comparison.WhichOneof("target_union")
    found = [
        getattr(one, name) for one in selected(state, Keys(comparison.key, comparison.range_end))
    ]
    if not found and name == "value":
        return False
    return all(RESULTS[comparison.result](one, getattr(comparison, name)) for one in found or [0])


def check_transaction(run: Run) -> None:
    node = run.any_node()
    moment = run.any_moment(node)
    state = run.reference.at(moment.revision).after
    comparisons = [any_comparison(run, state) for _ in range(run.draw.randrange(3))]
    queries = {name: [any_query(run), any_query(run)] for name in ("success", "failure")}
    branches = {
        name: [RequestOp(request_range=query) for query in both] for name, both in queries.items()
    }
    fields = {"table": run.table, "compare": comparisons, **moment.fields(), **branches}
    with run.unless_compacted([node], moment):
        response = node.read("KV/Txn", **fields)
        run.revision_of(moment, response.revision)
        succeeds = all(holds(one, state) for one in comparisons)
        assert response.succeeded == succeeds, f"{comparisons} on {node} at {moment}"
        branch = "success" if succeeds else "failure"
        for query, one in zip(queries[branch], response.responses, strict=True):
            is_cut = check_pages([one.response_range], state, query, (node, moment, "Txn"))
            assert one.response_range.more == is_cut
        run.seen[f"read: transaction, {branch}"] += bool(comparisons)


def pages_of(run: Run, node: Node, method: str, **fields: Any) -> Iterator[Any]:
    """Yield all pages of a list, the first of which may be small."""
    limit, token, count = run.draw.choice((1, 2, 7, 0)), "", 0
    while token or not count:
        limit = limit if count < PAGES_MAX else 1000
        page = node.read(method, table=run.table, limit=limit, page_token=token, **fields)
        items = page.changes if method == "History/Changes" else page.differences
        assert len(items) <= (limit or len(items))
        assert page.next_page_token != (token or None), f"{method} repeats a page of {fields}"
        yield page
        token, count = page.next_page_token, count + 1


def check_changes(run: Run) -> None:
    node, keys, keys_only = run.any_node(), run.any_keys(), run.chance(0.2)
    first, last = sorted(run.any_moment(node, time_share=0.2) for _ in range(2))
    # A node cannot tell the revision of a time that it has skipped or trimmed.
    is_exact = not (node.gaps or node.has_small_budget) and first.revision > node.floor_max
    first, last = (one if is_exact else Moment(one.revision) for one in (first, last))
    first, last = Moment(0) if run.chance(0.3) else first, Moment(0) if run.chance(0.5) else last
    fields = {**keys._asdict(), **first.fields("from_"), **last.fields("to_")}
    pages = []
    with run.unless_compacted([node], *(one for one in (first, last) if any(one)), is_lazy=True):
        pages = list(pages_of(run, node, "History/Changes", keys_only=keys_only, **fields))
    if not pages:
        return
    floor = pages[-1].oldest_revision
    assert node.floor <= floor <= run.status(node).oldest_revision

    def is_known(revision: int) -> bool:
        return revision > floor and not any(after < revision <= end for after, end in node.gaps)

    found = [change for page in pages for change in page.changes]
    assert all(change.revision > pages[0].oldest_revision for change in found)
    found = [change for change in found if is_known(change.revision)]
    for change in found:
        time_ms = run.reference.at(change.revision).time_ms
        assert change.time_ms == (time_ms or change.time_ms), f"the time of {change} on {node}"
        change.ClearField("time_ms")
        change.ClearField("author")
    steps = run.reference.between(max(first.revision, floor), last.revision or 2**63)
    expected = [
        change
        for step in reversed(steps)
        if is_known(step.revision)
        for change in step.changes(keys, keys_only)
    ]
    expect_equal(found, expected, ("Changes", node, fields))
    run.seen[f"changes: {'range' if keys.range_end else 'key'}, paged"] += len(pages) > 1
    run.seen["follower: changes"] += node.is_follower and bool(found)
    run.seen.update({f"changes: {HistoryChange.Kind.Name(change.kind)}" for change in found})


def check_diff(run: Run) -> None:
    node, keys, keys_only = run.any_node(), run.any_keys(), run.chance(0.2)
    first, second = run.any_moment(node), run.any_moment(node)
    fields = {**keys._asdict(), **first.fields("from_"), **second.fields("to_")}
    with run.unless_compacted([node], first, second):
        pages = list(pages_of(run, node, "History/Diff", keys_only=keys_only, **fields))
        [before] = {run.revision_of(first, page.from_revision) for page in pages}
        [after] = {run.revision_of(second, page.to_revision) for page in pages}
        found = [difference for page in pages for difference in page.differences]
        expected = run.reference.differences(before, after, keys, keys_only)
        expect_equal(found, expected, ("Diff", node, fields))
        run.seen[f"diff: {'range' if keys.range_end else 'key'}"] += bool(found)
        run.seen["diff: paged"] += len(pages) > 1
        run.seen["follower: diff"] += node.is_follower and bool(found)
