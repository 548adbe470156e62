"""A watch resumed on a follower cluster never goes back in time, and detects lost writes."""

from itertools import pairwise, product
from typing import Any

import grpc
import pytest

from regatta.pb.regatta_pb2 import WatchResponse
from regatta.tables.watch.resume_tokens import parse_token
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.daemon.overrides import override_limits
from tests.integration.daemon.watches import Watch, reported
from tests.integration.replication.clusters import (
    Site,
    problem_of,
    standing_still,
    wait_for_problem,
    wait_until_equal,
)

pytestmark = pytest.mark.long
LARGE = {key: bytes(600_000) for key in ("a", "b", "c")}  # one response per key


def watch_at(site: Site, node: Daemon, name: str, **fields: Any) -> Watch:
    channel = site.stack.enter_context(node.channel())
    return site.stack.enter_context(Watch(channel, name.encode(), **fields))


def token_at(site: Site, node: Daemon, name: str) -> str:
    return watch_at(site, node, name).next().resume_token


def resume(site: Site, node: Daemon, name: str, token: str, **fields: Any) -> WatchResponse | str:
    """Return the first response, or the error code; retry while the node is lagging."""

    def attempt() -> WatchResponse | str | None:
        with node.channel() as channel:
            watch = Watch(channel, name.encode(), resume_token=token, **fields)
            try:
                return watch.next()
            except grpc.RpcError:
                code = watch.call.code().name
                return None if code == "UNAVAILABLE" else code

    return wait_until(attempt, "a response other than UNAVAILABLE")


def test_lagging_follower_rejects_newer_tokens_until_it_catches_up(site: Site) -> None:
    core = site.node("core")
    edge = site.node("edge", leaders=(core,))
    override_limits(edge, watch_resume_wait_s=2)  # a few heartbeats of the leader cluster
    site.start(core, edge)
    there, here = site.client(core), site.client(edge)
    for name in ("written", "recreated"):
        there.table(name).put("old", "")
        wait_until_equal(there, here, name)
    outdated = token_at(site, edge, "recreated")

    def assert_refused(tokens: dict[str, str]) -> None:
        watches = [
            watch_at(site, edge, name, resume_token=token, state=state, linearizable=linearizable)
            for name, token in tokens.items()
            for state, linearizable in product((False, True), repeat=2)
        ]
        assert {watch.first_error()[0] for watch in watches} == {"UNAVAILABLE"}

    here.hold()
    there.tables.delete("recreated")
    tokens = {}
    for name in ("written", "recreated"):
        there.table(name).put("known", "")
        tokens[name] = token_at(site, core, name)
    assert_refused(tokens)
    with standing_still(edge):
        there.table("new").put("known", "")
        tokens["new"] = token_at(site, core, "new")
        core.stop()
    wait_for_problem(here, "localhost")
    assert_refused(tokens)
    core.start()
    here.release()
    for name, token in tokens.items():
        # If the full copy is newer than the token, the changes are gone and the state is sent.
        response = resume(site, edge, name, token, state=True)
        found, known = (parse_token(one, "token") for one in (response.resume_token, token))
        assert found.incarnation == known.incarnation
        assert found.revision >= known.revision
    assert not resume(site, edge, "written", tokens["written"], state=True).state_begin
    assert resume(site, edge, "recreated", outdated) == "OUT_OF_RANGE"
    assert resume(site, edge, "never", outdated) == "NOT_FOUND"


def test_up_to_date_follower_sends_state_for_unknown_higher_token(site: Site) -> None:
    core = site.node("core")
    edge = site.node("edge", leaders=(core,))
    site.start(core, edge)
    there, here = site.client(core), site.client(edge)
    there.table("table").put("key", "")
    wait_until_equal(there, here, "table")
    token = f"1000000-{'0' * 32}"  # from a cluster that has lost its directories
    assert resume(site, edge, "table", token, state=True).state_begin
    assert resume(site, edge, "table", token) == "OUT_OF_RANGE"


def test_partial_revision_resumes_on_follower_unless_lost_in_promotion(site: Site) -> None:
    core = site.node("core")
    edge = site.node("edge", leaders=(core,))
    site.start(core, edge)
    there, here = site.client(core), site.client(edge)
    there.table("table").put("first", "")
    wait_until_equal(there, here, "table")
    watch = watch_at(site, core, "table")
    watch.next()
    parts = watch.until(there.table("table").put_many(LARGE))
    assert [part.more for part in parts] == [True, True, False]
    wait_until_equal(there, here, "table")
    here.hold()
    lost = watch.until(there.table("table").put_many(LARGE))[0]

    def assert_resumes() -> None:
        for before, part in pairwise(parts):
            response = resume(site, edge, "table", before.resume_token)
            assert list(map(reported, response.changes)) == list(map(reported, part.changes))

    assert_resumes()
    core.kill_9()
    wait_until(lambda: problem_of(here), "the loss of the leader")
    here.promote()
    assert_resumes()
    assert resume(site, edge, "table", lost.resume_token) == "OUT_OF_RANGE"
    assert resume(site, edge, "table", lost.resume_token, state=True).state_begin


def test_replaced_leader_rejects_tokens_of_promoted_cluster(site: Site) -> None:
    core = site.node("core")
    edge = site.node("edge", leaders=(core,))
    override_limits(core, watch_resume_wait_s=1)
    site.start(core, edge)
    there, here = site.client(core), site.client(edge)
    there.table("table").put("old", "")
    wait_until_equal(there, here, "table")
    core.kill_9()
    wait_until(lambda: problem_of(here), "the loss of the leader")
    here.promote()
    revision = here.table("table").put("new", "").revision
    token = token_at(site, edge, "table")
    edge.kill_9()
    core.start()
    assert there.table("table").exists("old")
    watch = watch_at(site, core, "table", resume_token=token, state=True, linearizable=True)
    assert watch.first_error()[0] == "UNAVAILABLE"
    # The operator abandons the promoted cluster.
    there.tables.raise_revision("table", revision + 1)
    assert resume(site, core, "table", token, state=True).state_begin
