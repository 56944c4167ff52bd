"""The web page tells the truth about a standby, and about a cluster in trouble."""

import json

import pytest
from browser import Browser
from page import count, log_in
from servers import Background, Cluster

LEADERS = "main td[data-head=leader]"
STATUS_ONLY = "ACL SETUSER watcher on >sesame +underpin.status +info"


@pytest.fixture(scope="module")
def primary(tmp_path_factory):
    folder = tmp_path_factory.mktemp("console")
    with Cluster(folder, 3, '[auth]\nmetrics = "login"\n') as cluster:
        cluster.sql("CREATE DATABASE shop", "CREATE TABLE shop.t AS SELECT REPEAT('x', 5000) AS b")
        cluster.redis().set("visits", "x" * 3000)
        cluster.redis().execute_command(STATUS_ONLY)
        cluster.redis().execute_command("ACL SETUSER admin on >sesame ~* +@all")
        cluster.run("archive", "run", cluster.folder / "archive", "--once")
        age_archive(cluster)
        yield cluster


def age_archive(cluster):
    """The cluster then takes its archive to be three days old."""
    own = cluster.redis().client()
    own.execute_command("UNDERPIN.BUCKET SYSTEM SELECT _archive")
    [key] = own.keys("progress/*")
    progress = json.loads(own.get(key))
    own.set(key, json.dumps(progress | {"current_ms": progress["current_ms"] - 3 * 86_400_000}))


@pytest.fixture(scope="module")
def browser():
    with Browser() as browser:
        yield browser


def visit(browser, cluster, view="", user=None, node=0):
    """Loads the page anew, without the session of an earlier test."""
    page = f"http://{cluster.address('http', node)}"
    browser.go(f"{page}/livez")
    browser.js("sessionStorage.clear()")
    browser.go(f"{page}/#/{view}")
    if user:
        log_in(browser, user, "sesame")


def texts(browser, selector):
    script = "return [...document.querySelectorAll(arguments[0])].map((it) => it.innerText)"
    return browser.js(script, selector)


def menu(browser):
    return texts(browser, "#sidebar a:not([hidden])")


def follow_links(browser, within):
    """Each link that is offered leads to an answer."""
    for name in texts(browser, f"{within} a:not([hidden])"):
        link = browser.find(f"//{within}//a[.='{name}']", "xpath")
        link.click()
        browser.until(name, lambda: "Loading…" not in browser.find("main").text)
        assert count(browser, "main :is(.is-bad, .refusal):not(#problems *)") == 0, name


def test_a_standby_says_what_it_is_and_offers_only_what_works(primary, browser, tmp_path):
    with Cluster(tmp_path) as standby:
        standby.redis().execute_command(STATUS_ONLY)
        words = ["standby", "follow", primary.folder / "archive", *standby.flags]
        with Background(tmp_path / "follower.log", *words) as follower:
            follower.wait_for("is applied")
            visit(browser, standby)
            browser.sees("Standby: Following", "#health")
        assert texts(browser, ".cards .badge") == ["standby"] * 4
        assert {"Overview", "Shards"} <= set(menu(browser)) and "SQL" not in menu(browser)
        follow_links(browser, "aside")
        assert "/v1/ids/default" not in texts(browser, "footer a:not([hidden])")
        browser.js("location.hash = '#/search?q=shards'")
        browser.until("all sources", lambda: texts(browser, "main [role=status]") == [""])
        assert texts(browser, "main h2") == ["Pages"]

        visit(browser, standby, "sql", user="watcher")
        browser.sees("Use the primary's page", "main")
        browser.sees("Standby: No follower runs", "#health")
        assert "no follower runs" in standby.run("status", code=None)
        standby.run("standby", "promote", primary.folder / "archive", "--drill")
        visit(browser, standby, "sql")
        browser.sees("shop", "main table")
        assert "Standby" not in browser.find("#health").text


def test_the_footer_has_only_links_that_work_for_the_user(primary, browser):
    visit(browser, primary, user="watcher")
    assert texts(browser, "footer a:not([hidden])") == ["/readyz", "/livez", "/commands"]
    visit(browser, primary, user="admin")
    browser.find("/metrics", "link text").click()
    browser.sees("underpin_up", "main pre")
    browser.find("/v1/ids/default", "link text").click()
    browser.until("an ID", lambda: browser.find("main pre").text.isdigit())


def test_the_right_to_the_status_shows_the_total_sizes(primary, browser):
    visit(browser, primary, user="watcher")
    browser.until("sizes", lambda: "".join(texts(browser, ".cards")).count(" KiB") == 2)
    primary.redis().execute_command("ACL SETUSER clerk on >sesame %S~sql:select:shop.*")
    clerk = {"Authorization": "Basic Y2xlcms6c2VzYW1l"}
    assert primary.http("GET", "/v1/usage?total", headers=clerk)[0] == 403


def test_an_archive_that_is_behind_fails_no_request(primary, browser):
    visit(browser, primary)
    browser.sees("no archiver writes the archive", "#problems")
    assert browser.find("#health").text == "✖ The archive is behind"


def test_a_dead_leader_leaves_the_list_of_shards(primary, browser):
    """It comes last, since the node stays down."""
    visit(browser, primary, "shards")
    leader = browser.find(LEADERS).text
    dead = int(leader.removeprefix("n")) - 1
    visit(browser, primary, "shards", node=(dead + 1) % 3)
    browser.find(LEADERS)
    primary.processes[dead].kill()
    browser.until("other leaders", lambda: (now := texts(browser, LEADERS)) and leader not in now)
