"""The Cluster, Replication and Kafka pages."""

import re
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from regatta.pb.regatta_pb2 import PutRequest
from testing.broker import Broker
from testing.daemon import KV, Certificate, Daemon
from testing.nodes import make_nodes, running
from testing.waiting import wait_until
from tests.integration.console.page_objects import keep_picture, opened
from tests.integration.console.requests import ask
from tests.integration.daemon.scrape import fetch
from tests.integration.kafka.records import Account, Writer
from tests.integration.replication.clusters import sites, wait_until_equal


@pytest.mark.long
def test_cluster_page_shows_unreachable_and_lagging_nodes(browser: Browser, tmp_path: Path) -> None:
    tables = [b"table_%d" % number for number in range(6)]  # so that each node leads some
    nodes = make_nodes(tmp_path, 3)
    give_hosts(nodes)
    for node, name in zip(nodes, ("one", "two", "<b>three</b>"), strict=True):
        node.flags += (f"--memberlist.node-name={name}",)
    with running(nodes), nodes[0].channel() as channel:
        kv = KV(channel)

        def write() -> None:
            for name in tables:
                kv.put(PutRequest(table=name, key=b"k", value=b"v"))

        write()
        wait_until(lambda: leads_some(nodes[0]), "node 1 leads no table")
        with opened(browser, nodes[0], "overview") as page:
            expect(page.locator("#node")).to_have_text("one Ready")
            page.get_by_role("link", name="two").click()  # its own console
            expect(page.locator("#node")).to_have_text("two Ready")
            expect(page).to_have_title("Overview · two · Regatta")
            page.go_back()
            page.get_by_role("link", name="Cluster").click()
            expect(page.get_by_text("reachable", exact=True)).to_have_count(3)
            nodes[2].kill_9()
            expect(page.locator("#node")).to_have_text("one Needs attention")
            write()
            gone = page.get_by_role("row").filter(has_text="unreachable")
            expect(gone.get_by_role("cell").first).to_have_text("<b>three</b>")
            expect(gone.get_by_role("cell").nth(6)).to_have_text(re.compile("[1-9]"))
            led = page.get_by_role("row").filter(has_text="table_").filter(has_text="<b>three</b>:")
            expect(led.get_by_role("cell").nth(1).first).to_have_text("one")
            keep_picture(page, "cluster-of-three")
            nodes[1].kill_9()
            page.get_by_role("link", name="Overview").click()
            expect(page.locator("#node")).to_have_text("one Not ready")
            expect(page.get_by_role("alert")).to_contain_text("leader")
            assert "leader" in fetch(nodes[0], "/readyz").text
            keep_picture(page, "not-ready")


@pytest.mark.long
def test_replication_page_shows_tables_and_followers(
    browser: Browser, tmp_path: Path, certificate: Certificate
) -> None:
    for site in sites(tmp_path, certificate):
        core = site.node("core")
        site.start(core, region := site.node("region", leaders=(core,)))
        there, here = site.client(core), site.client(region)
        for name in "first", "<b>second":
            there.table(name).put("key", "1")
            wait_until_equal(there, here, name)
        with opened(browser, core, "replication") as page:
            expected = r"^[0-9a-f]{8} edge following lag\s.*s"  # a cluster without a name
            expect(page.locator(".card").last).to_have_text(re.compile(expected))
            expect(page.get_by_role("list", name="Nodes")).to_contain_text("127.0.0.1:")
        here.hold("first")
        with opened(browser, region, "replication") as page:
            rows = page.get_by_role("row")
            expect(rows.nth(1)).to_have_text(re.compile("^first.*is held"))
            expect(rows.nth(2)).to_have_text(re.compile("^<b>second.*followed$"))
            keep_picture(page, "follower")
            core.kill_9()
            expect(page.locator("main .warning")).to_contain_text("Not connected")


def give_hosts(nodes: list[Daemon]) -> None:
    """Give each node its own loopback address, with the same admin port."""
    for number, node in enumerate(nodes, 1):
        flags = " ".join(node.flags)
        for host, other in enumerate(nodes, 1):
            flags = flags.replace(
                f"127.0.0.1:{other.raft_port}", f"127.0.0.{host}:{other.raft_port}"
            )
        node.flags = (
            *flags.split(),
            f"--rest.address=http://127.0.0.{number}:{nodes[0].rest_port}",
        )


def test_expiring_certificate_shows_warning(browser: Browser, tmp_path: Path) -> None:
    certificate = Certificate.make(tmp_path, ends_in_days=10.5)
    with (
        Daemon(tmp_path, certificate) as node,
        opened(browser, node, "overview") as page,
    ):
        expect(page.locator("main .warning")).to_have_text("the certificate expires in 10 days")


def test_node_waiting_for_peers_shows_reason(browser: Browser, tmp_path: Path) -> None:
    node = make_nodes(tmp_path, 3)[0]
    node.launch()
    try:
        wait_until(lambda: is_responding(node), "the console does not respond")
        with opened(browser, node, "overview", fails=("503",)) as page:
            expect(page.locator("#node")).to_have_text("This node Not ready")
            expect(page.get_by_role("alert")).to_contain_text("a majority is up")
            keep_picture(page, "waiting")
    finally:
        node.kill_9()


def is_responding(node: Daemon) -> bool:
    """Return whether a starting node responds on its admin port."""
    try:
        return ask(node, "health").status == 503
    except OSError:
        return False


def leads_some(node: Daemon) -> bool:
    """Return whether *node* has all tables, and sees node 1 leading at least one."""
    tables = ask(node, "tables").fields["tables"]
    return len(tables) == 6 and any(table["leader"] == 1 for table in tables)


def test_kafka_page_warns_if_no_broker_responds(
    browser: Browser, tmp_path: Path, certificate: Certificate
) -> None:
    topics = ",".join(["orders", *(f"topic_{number:02}" for number in range(11))])
    flags = "--kafka.brokers=127.0.0.1:1", f"--kafka.topics={topics}"
    with Daemon(tmp_path, certificate, *flags) as node, opened(browser, node, "kafka") as page:
        expect(page.get_by_role("heading", name="orders")).to_contain_text("lag unknown")
        expect(page.locator("main .warning")).to_contain_text("--kafka.brokers")
        expect(page.locator("#node")).to_contain_text("Needs attention")
        page.get_by_label("Filter topics").fill("C_07")
        expect(page.get_by_role("heading", level=2)).to_have_text(["topic_07 lag unknown"])
        page.locator("#node").click()
        expect(page.locator("main .warning")).to_contain_text("no Kafka broker is connected")


@pytest.mark.long
def test_kafka_page_shows_consumer_progress(
    browser: Browser,
    broker: Broker,
    tmp_path: Path,
    certificate: Certificate,
) -> None:
    topic = "console-orders"
    broker.create_topic(topic, 3)
    writer = Writer(broker.address, Account())
    for partition in range(3):
        writer.send_all(topic, partition, [(b"key_%d" % n, b"value") for n in range(100)])
    flags = f"--kafka.brokers={broker.address}", f"--kafka.topics={topic}"
    with Daemon(tmp_path, certificate, *flags, "--console.write") as node:
        with opened(browser, node, "kafka") as page:
            expect(page.get_by_role("heading", name=topic)).to_contain_text("up to date")
            expect(page.get_by_role("row")).to_have_count(4)
            expect(page.get_by_role("row").last).to_have_text("21001000")
            keep_picture(page, "topics")
            expect(page.locator("#node")).to_contain_text("Ready")
            broker.kill_9()
            expect(page.locator("#node")).to_contain_text("Needs attention")
            expect(page.get_by_role("heading", name=topic)).to_contain_text("lag unknown")
        with opened(browser, node, f"browse/{topic}") as page:  # only Kafka writes to this table
            expect(page.get_by_role("treeitem").first).to_be_visible()
            expect(page.get_by_role("button", name="New key")).to_have_count(0)
            expect(page.get_by_text("written by Kafka")).to_be_visible()
