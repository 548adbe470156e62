"""The console with an ACL file: who is logged in, and what each subject is shown."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, expect

from regatta_client import Client
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.auth import files
from tests.integration.console.page_objects import WIDTHS, check, opened_as
from tests.integration.console.requests import ask, b64

pytestmark = pytest.mark.long
CLUSTER = "<i>a-cluster-whose-name-is-too-long-for-a-phone</i>"
TEAM = "<img src=x onerror=alert(1)> and a name that is too long for a phone"
TEAM_GRANTS: list[dict[str, object]] = [
    {"rights": "read", "table": "orders", "key-prefix": "us/"},
    {"rights": "read", "table": "orders", "key-prefix": "us/east/"},
    {"rights": "read", "table-prefix": "ord", "key-prefix": "eu/"},
    {"rights": "read", "table": "orders", "key-prefix-base64": b64(b"\xff")},
    {"rights": "write", "table": "orders", "key-prefix": "secret/"},
    {"rights": "read", "table": "others", "key-prefix": "other/"},
]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A node whose table `orders` is full, and whose table `orders-old` is deleted."""
    directory = tmp_path_factory.mktemp("subjects")
    subjects = {name: files.subject(grants, name) for name, grants in files.GRANTS.items()}
    subjects[TEAM] = files.subject(TEAM_GRANTS, "team")
    access = f"--api.access-filename={files.write(directory / 'access.yaml', subjects)}"
    with Daemon(directory, certificate, access, f"--memberlist.cluster-name={CLUSTER}") as node:
        with operator_of(node) as client:
            for key in b"eu/1", b"eu/2", b"secret/1", b"us/1", b"\xffraw":
                client.table("orders").put(key, "v")
            client.tables.set_quota("orders", max_keys=5)
            client.table("orders-old").put("eu/1", "v")
            client.tables.delete("orders-old")
        yield node


def operator_of(node: Daemon) -> Client:
    """Return a client with all permissions."""
    ca = node.certificate.certificate_path
    return Client(f"localhost:{node.port}", ca=ca, token="operator", timeout_s=TIMEOUT_S)


@pytest.mark.parametrize("width", WIDTHS)
def test_header_names_cluster_and_subject(
    browser: Browser, node: Daemon, axe: str, width: str
) -> None:
    with opened_as("team", browser, node, "browse/orders", width) as page:
        expect(page.locator("#cluster-name")).to_have_text(f"Cluster {CLUSTER}")
        expect(page.locator("#subject")).to_have_text(f"Logged in as {TEAM}")
        expect(page).to_have_title(f"Browse · node-1 · {CLUSTER} · Regatta")
        for name in "#node .badge", "#forget":
            expect(page.locator(name)).to_be_in_viewport(ratio=1)
        expect(page.get_by_role("treeitem").first).to_be_visible()
        check(page, axe, f"long-names-{width}")
        page.get_by_role("button", name="Forget token").click()
        page.get_by_label("Token").fill("operator")
        page.keyboard.press("Enter")
        expect(page.locator("#subject")).to_have_text("Logged in as operator")


@pytest.mark.parametrize("width", WIDTHS)
def test_subject_with_one_prefix_gets_its_keys(
    browser: Browser, node: Daemon, axe: str, width: str
) -> None:
    with opened_as("reader", browser, node, "browse/orders", width) as page:  # without any 403
        expect(page.get_by_role("treeitem")).to_have_text(["eu/1", "eu/2"])
        expect(page.locator(".scope")).to_have_text("You may read the keys with the prefix eu/")
        expect(page.locator(".quotas")).to_have_text("Quota: 5 keys")
        check(page, axe, f"prefix-{width}")
        page.get_by_label("Search key names").fill("1")
        expect(page.get_by_label("Search results").get_by_role("option")).to_have_text(["eu/1"])
    with opened_as("reader", browser, node, "browse/orders//history", width) as page:
        expect(page.locator("a.change")).to_contain_text(["eu/2", "eu/1"])
        expect(page.locator("a.change")).to_have_count(2)


def test_subject_chooses_among_its_prefixes(browser: Browser, node: Daemon) -> None:
    with opened_as("team", browser, node, "browse/orders/us%2F1", fails=("403",)) as page:
        keys, choice = page.get_by_role("treeitem"), page.get_by_label("You may read")
        expect(keys).to_have_text(["us/1"])
        expect(choice.get_by_role("option")).to_have_text(["eu/", "us/", "\\xff"])
        choice.press("ArrowDown")
        expect(keys).to_have_text(["\\xffraw"])
        page.get_by_label("Key prefix").fill("e")
        expect(keys).to_have_text(["eu/1", "eu/2"])
        expect(choice).to_have_value("eu/")
        page.get_by_label("Key prefix").fill("eu/2")
        expect(keys).to_have_text(["eu/2"])
        page.get_by_label("Key prefix").fill("secret/")
        expect(page.get_by_role("alert")).to_contain_text("may not read these keys")
        choice.select_option("us/")
        expect(keys).to_have_text(["us/1"])


def test_subject_without_read_permission_gets_the_error(browser: Browser, node: Daemon) -> None:
    with opened_as("writer", browser, node, "browse/orders", fails=("403",)) as page:
        expect(page.get_by_role("alert")).to_contain_text("writer may not read these keys")
        expect(page.locator(".scope")).to_be_hidden()


def test_use_of_a_quota_needs_permission_on_the_whole_table(node: Daemon) -> None:
    limit = {"unit": "keys", "limit": 5}
    use = limit | {"used": 5, "is_high": True}
    for token, quota in {"reader": limit, "writer": limit, "operator": use}.items():
        assert ask(node, "table", token, table=b"orders").fields["quotas"] == [quota]
        assert ask(node, "tables", token).fields["tables"][0]["quotas"] == [quota]
        warnings = ask(node, "health", token).fields["quota_warnings"]
        assert (warnings["count"], len(warnings["tables"])) == (quota is use, quota is use)
    health = ask(node, "health", "keeper").fields
    assert (health["quota_warnings"], health["table_count"]) == ({"count": 0, "tables": []}, 0)


def test_other_tables_look_like_missing_ones(node: Daemon) -> None:
    missing = ask(node, "table", "operator", table=b"never")
    assert missing.status == 404
    assert ask(node, "table", "keeper", table=b"orders") == missing
    assert ask(node, "table", "reader", table=b"orders-old") == missing
    assert ask(node, "table", "writer", table=b"orders-old").fields["deletion"]["can_undelete"]


def test_revisions_count_only_readable_keys(node: Daemon) -> None:
    with operator_of(node) as client:
        table = client.table("others")
        for key in "other/1", "other/2", "secret/1":
            table.put(key, "v")
        table.delete_range(start="other/", end="t")
    fields = {"table": b"others", "prefix": b"other/"}
    newest = ask(node, "revisions", "team", **fields).fields["revisions"][0]
    assert newest["count"] == 2
    at = newest["changes"][0]["revision"]
    assert len(ask(node, "history", "team", **fields, at=at).fields["changes"]) == 2
    assert ask(node, "revisions", "team", table=b"others").status == 403
    assert ask(node, "history", "team", table=b"others", at=at).status == 403
