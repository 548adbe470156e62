"""Random calls get the same responses from etcd, from Regatta, and from the model of etcd."""

import pytest

from testing.etcd import etcd_client, etcd_cluster, etcd_daemon, real_etcd
from tests.integration.etcd.differential import model, watches
from tests.integration.etcd.differential.differences import Difference
from tests.integration.etcd.differential.run import WEIGHTS, Run
from tests.integration.etcd.situations import SITUATIONS, client_of, empty_store


@pytest.fixture
def etcd():
    """Yield a client of an empty etcd."""
    with real_etcd("--unsafe-no-fsync") as server, server.client() as client:
        yield client


@pytest.fixture
def regatta(tmp_path):
    """Yield a client of an empty Regatta."""
    with etcd_daemon(tmp_path) as node, etcd_client(node) as client:
        yield client


@pytest.mark.smoke
def test_regatta_agrees_with_model(regatta):
    run = Run({"Regatta": regatta}, seed=1)
    run.make_calls(1000)
    assert {kind for kind, _ in run.outcomes} >= set(WEIGHTS) - {"watch_empty"}  # it is rare
    assert run.event_count > 100


@pytest.mark.long
def test_model_agrees_with_etcd(etcd):
    Run({"etcd": etcd}, seed=1).make_calls(10_000)


@pytest.mark.long
@pytest.mark.parametrize("situation", SITUATIONS)
def test_regatta_agrees_with_etcd(etcd, tmp_path, situation):
    with empty_store(tmp_path, situation) as node, client_of(node) as regatta:
        Run({"etcd": etcd, "Regatta": regatta}, seed=2).make_calls(5000)


@pytest.mark.long
def test_raft_follower_agrees_with_model(tmp_path):
    with etcd_cluster(tmp_path, short_elections=False) as nodes:
        for node in nodes:
            with etcd_client(node) as client:
                client.range(key=b"a")  # waits for a leader
                status = client.status()
                if status.leader != status.header.member_id:
                    Run({"Regatta": client}, seed=3).make_calls(3000)
                    return
    pytest.fail("every node claims to be the leader")


select_events = watches.Watch.select
MUTANTS = {
    "event too few": (watches.Watch, "select", lambda *args: select_events(*args)[:3]),
    "event too many": (watches.Watch, "select", lambda _, events: events),
    "no previous pair": (watches.Watch, "_previous", lambda *_: None),
    "other sort field": (model, "SORT_FIELDS", (*model.SORT_FIELDS[:4], "key")),
    "no filters": (model, "_passes_filters", lambda *_: True),
    "other error": (model, "unknown_lease", lambda: model.invalid("requested lease not found")),
    "other limit": (model, "TTL_MIN_S", 1),
}


@pytest.mark.long
@pytest.mark.parametrize("mutant", MUTANTS)
def test_fault_in_model_is_reported(etcd, monkeypatch, mutant):
    monkeypatch.setattr(*MUTANTS[mutant])
    with pytest.raises(Difference, match="Seed 1 differs at call"):
        Run({"etcd": etcd}, seed=1, patience_s=5).make_calls(10_000)
