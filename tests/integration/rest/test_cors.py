"""Requests from web pages, with --api.allowed-origins."""

from collections.abc import Iterator

import pytest

from testing.browser import browser_path, running_browser
from testing.daemon import Certificate, Daemon
from tests.integration.daemon.scrape import fetch
from tests.integration.rest.connections import Connection

APP, OTHER = "https://app.example", "https://other.example"
PAGE = {"Origin": APP, "Sec-Fetch-Site": "cross-site"}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    flag = "--api.allowed-origins=HTTPS://App.example:443/,http://localhost:3000"
    with Daemon(tmp_path_factory.mktemp("node"), certificate, flag) as started:
        yield started


def test_allowed_origin_gets_preflight_responses_and_errors(http: Connection, keys: str) -> None:
    asked = {"Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "if-match"}
    preflight = http.ask("OPTIONS", f"{keys}/a", b"", PAGE | asked)
    assert (preflight.status, preflight.headers["access-control-allow-headers"]) == (
        204,
        "if-match",
    )
    assert "PUT" in preflight.headers["access-control-allow-methods"]
    responses = [
        preflight,
        http.put(f"{keys}/a", b"1", PAGE),
        http.get(f"{keys}/a", PAGE | {"If-None-Match": "*"}),
        http.get(f"{keys}?format=jsonl", PAGE),
        http.get(f"{keys}/missing", PAGE),
        http.ask("POST", "/v1/kv/range", b"{", PAGE),
    ]
    assert [response.status for response in responses] == [204, 200, 304, 200, 404, 400]
    for response in responses:
        assert response.headers["access-control-allow-origin"] == APP
        exposed = response.headers["access-control-expose-headers"].lower().split(", ")
        own = {name for name in response.headers if name.startswith(("etag", "regatta-"))}
        assert own <= set(exposed)
        assert response.pairs.count(("vary", "Origin")) == 1


@pytest.mark.parametrize(
    "headers",
    [
        {"Origin": OTHER},
        {"Origin": "null"},
        {"Origin": "http://app.example"},
        {"Origin": f"{APP}:8443"},
        {"Origin": f"{APP}.other.example"},
        {"Sec-Fetch-Site": "cross-site"},
    ],
)
@pytest.mark.quick_cases(2)
def test_other_origin_is_refused_with_name_of_setting(
    http: Connection, keys: str, headers: dict[str, str]
) -> None:
    for method in ("OPTIONS", "PUT"):
        asked = headers | {"Access-Control-Request-Method": "PUT"}
        response = http.ask(method, f"{keys}/a", b"1", asked)
        assert response.status == 403
        assert "--api.allowed-origins" in response.json["message"]
        assert "access-control-allow-origin" not in response.headers
    assert http.get(f"{keys}/a").status == 404


def test_admin_port_admits_allowed_origin_only_behind_proxy(node: Daemon) -> None:
    for origin, site, status in (
        (APP, "same-origin", 200),
        (APP, "cross-site", 403),
        (OTHER, "same-origin", 403),
    ):
        assert (
            fetch(node, "/healthz", **{"Origin": origin, "Sec-Fetch-Site": site}).status == status
        )


SCRIPT = """async url => {
  const put = await fetch(url, {method: "PUT", body: "1", headers: {"If-None-Match": "*"}});
  const again = await fetch(url, {method: "PUT", body: "2", headers: {"If-None-Match": "*"}});
  const get = await fetch(url);
  return [again.status, await get.text(), get.headers.get("ETag") === put.headers.get("ETag"),
          get.headers.has("ETag")];
}"""


@pytest.mark.long
@pytest.mark.skipif(browser_path() is None, reason="needs Chromium")
def test_browser_lets_only_allowed_page_use_api(node: Daemon) -> None:
    url = f"https://localhost:{node.port}/v1/tables/pages/keys/a.html"
    with (
        running_browser() as browser,
        browser.new_context(
            ignore_https_errors=True, permissions=["local-network-access"]
        ) as context,
    ):
        page = context.new_page()
        page.route("**/page", lambda route: route.fulfill(content_type="text/html", body=""))
        page.goto(f"{OTHER}/page")
        with pytest.raises(Exception, match="Failed to fetch"):
            page.evaluate(SCRIPT, url)
        page.goto(f"{APP}/page")
        assert page.evaluate(SCRIPT, url) == [412, "1", True, True]
