"""Drives every view of the page on a cluster with data in every service.

    tour.py http://127.0.0.1:7480 all           on a new cluster with all listeners
    tour.py http://127.0.0.1:7480 without_n3    on the same, once its node n3 was killed

The names of other functions run only those. With UNDERPIN_SCREENSHOTS, that folder gets a picture
of each view at both widths.
"""

import base64
import json
import os
import re
import subprocess
import sys
import tempfile
import urllib.request

import shop
import tour_services
from browser import KEYS, Browser
from comfort import CONTRAST
from page import BASE, clean, count, fill, redis, visit

# Views that the sidebar does not link to.
INNER = [
    *(f"?service={it}" for it in ["sql", "topics", "files", "messages", "rpc", "transactions"]),
    *(f"sql?part={it}" for it in ["console", "statements", "slow", "sessions", "locks"]),
    *(f"topics?topic=orders&part={it}" for it in ["", "produce", "partitions", "groups"]),
    *(f"files?bucket=order-scans&part={it}" for it in ["", "versions", "uploads"]),
    "sql?part=replication",
    "sql?database=shop&table=orders",
    "topics?group=billing",
    "files?bucket=media",
    "users?part=keys",
    "users?part=quotas",
]
OVERFLOWS = """
    const boxes = [...document.querySelectorAll("body, #scroll")];
    return boxes.map((it) => it.scrollWidth - it.clientWidth);
"""
LINKS = "return [...document.querySelectorAll(arguments[0])].map((it) => it.hash.slice(2))"


def resize(browser, width, height):
    browser.emulate(
        "setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False
    )


def picture(browser, name):
    if folder := os.environ.get("UNDERPIN_SCREENSHOTS"):
        browser.screenshot(f"{folder}/{re.sub(r'[^a-z0-9]+', '-', name)}.png")


def views(browser):
    visit(browser, "locks")
    return browser.js(LINKS, "#sidebar a") + INNER


def data(_):
    shop.fill()


def overview(browser):
    """Each service's load reaches its card, and the points of a day are there after a reload."""
    rates = "return [...document.querySelectorAll('.cards .rate strong')].map((it) => it.innerText)"
    with shop.customers():
        visit(browser, "")
        browser.until("four rates", lambda: not {"0", "–"} & set(browser.js(rates)))
        browser.until("four services", lambda: count(browser, ".cards .badge.good") == 4)
    visit(browser, "?service=files&range=day")
    browser.ask("POST", "/refresh", {})
    browser.sees("Time to the first byte")
    browser.until("a line", lambda: count(browser, ".chart path.line-0[d^=M]") > 0)
    points = shop.api("/v1/overview?step_ms=300000")["series"]
    for service in ["sql", "topics", "files"]:
        assert any(point["services"][service]["latency_p99_ms"] for point in points), service


def layout(browser):
    """Every view opens by its address, without an error and without scrolling sideways."""
    for part in views(browser):
        visit(browser, part)
        assert count(browser, "main .problem.is-bad") == 0, browser.find("main").text
        if part[:1] in "?":
            browser.sees("cover all nodes", "#coverage")
        for width, height in [(390, 844), (1366, 768)]:
            resize(browser, width, height)
            assert browser.js(OVERFLOWS) == [0, 0], (part, width)
            picture(browser, f"{width} {part}")
        assert part == "lab" or browser.js(CONTRAST)[0] >= 4.5, part
    resize(browser, 390, 844)
    browser.button("Menu", "//header").click()
    picture(browser, "390 menu")
    browser.find("Key buckets", "link text").click()
    browser.sees("order-cache", "main")
    resize(browser, 1366, 768)


def found(browser, text):
    visit(browser, "locks")
    browser.find("#search input").write(text + KEYS["enter"])
    browser.sees("Search for", "main")
    browser.until("all sources", lambda: "Loading…" not in browser.find("main").text)
    assert count(browser, "main .problem") == 0, browser.find("main").text
    return set(
        browser.js("return [...document.querySelectorAll('.results a')].map((it) => it.innerText)")
    )


def search(browser):
    names = {"orders", "order-audit", "order-scans", "order-cache", "orders-value"}
    assert found(browser, "ORDER") == names | {"shop.orders", "payroll.order_bonuses"}
    picture(browser, "1366 search")
    browser.find("shop.orders", "link text").click()
    browser.sees("CREATE TABLE `orders`")
    assert found(browser, "'%\\") == set()


def long_lists(browser):
    """The lists of topics make and measure only a page of rows, however many there are."""
    visit(browser, "locks")
    browser.js("""
        const topic = (_, at) => ({ name: `t${at}`, partitions: 1, type: "normal", config: {} });
        const [topics, real] = [Array.from({ length: 10000 }, topic), fetch];
        const lists = { "/v1/topics": { topics }, "/v1/messages": topics };
        window.fetch = (path, how) => path in lists ? Response.json(lists[path]) : real(path, how);
    """)
    visit(browser, "topics?page=200")
    browser.sees("10,000 topics, page 200 of 200")
    assert count(browser, "td[data-head=topic]") == 50
    browser.find("main input[type=search]").write("t999")
    browser.sees("11 topics")
    assert browser.js("return location.hash") == "#/topics?filter=t999"
    visit(browser, "messages")
    browser.sees("10,000 topics, page 1 of 200")
    browser.ask("POST", "/refresh", {})


def archive(browser):
    visit(browser, "archive")
    browser.sees("This cluster has no archive.")
    with tempfile.TemporaryDirectory() as folder:
        run = shop.command("archive", "run", f"{folder}/archive", "--every=1h")
        with subprocess.Popen(**run, stdout=subprocess.PIPE) as archiver:
            try:
                assert archiver.stdout.readline().startswith(b"point 1 ")
                browser.button("Refresh").click()
                browser.sees("\trunning\t1", "main table")
            finally:
                archiver.terminate()
    tour_services.refresh_until(browser, "not running")


def restricted(browser):
    """A user with a few rights finds no other name in any view, nor the lag in other topics."""
    rights = ["topics:read:orders", "topics:group:billing", "files:*:media/*", "sql:select:shop.*"]
    redis("ACL", "SETUSER", "clerk", "on", ">sesame", *(f"%S~{it}" for it in rights))
    visit(browser, "users?part=quotas")
    fill(browser, {"User": "clerk", "Requests": "5000"})
    browser.button("Save").click()
    browser.sees("5,000", "main table")
    assert "maxrequests" in redis("ACL", "GETUSER", "clerk")

    browser.button("Log in", "//header").click()
    fill(browser, {"User": "clerk", "Password": "sesame" + KEYS["enter"]})
    browser.sees("Log out clerk", "header")
    assert found(browser, "order") == {"orders", "shop.orders"}
    hidden = [
        "order-audit",
        "clicks",
        "payroll",
        "order-cache",
        "orders-value",
        shop.KEY[0],
        "onerror",
    ]
    for part in views(browser):
        visit(browser, part)
        text = browser.find("main").text
        assert text and not [name for name in hidden if name in text], (part, text)
    visit(browser, "topics")
    picture(browser, "1366 restricted")
    login = {"Authorization": "Basic " + base64.b64encode(b"clerk:sesame").decode()}

    def get(path):
        return json.load(urllib.request.urlopen(urllib.request.Request(BASE + path, headers=login)))

    sizes = get("/v1/topic-sizes?names=orders,order-audit,missing")["topics"]
    assert [it["name"] for it in sizes] == ["orders"]
    assert get("/v1/consumer-groups/billing/lag")["series"][0]["lag"] == shop.ORDERS
    browser.button("Log out clerk", "//header").click()
    assert [it for it in browser.complaints() if "status of 403" not in it] == []


def without_n3(browser):
    visit(browser, "")
    browser.sees("n3 is down", "#problems")
    browser.sees("all nodes except n3", "#coverage")
    browser.until("SQL", lambda: shop.api("/v1/sql", {"sql": "TABLE shop.orders"})["results"], 120)
    picture(browser, "1366 down")
    for part in views(browser):
        visit(browser, part)
        if part[:1] not in "?":
            assert count(browser, "main .problem.is-bad") == 0, browser.find("main").text
    visit(browser, "topics?topic=orders")
    tour_services.shows_keys(browser, range(599, 549, -1))
    visit(browser, "files")
    browser.sees("n3\tdown", "main")
    visit(browser, "sql?part=statements")
    browser.sees("Warning", "main")


ALL = [data, overview, layout, search, long_lists, *tour_services.ALL, archive, restricted]

if __name__ == "__main__":
    by_name = {step.__name__: step for step in [*ALL, without_n3]}
    with Browser() as chromium:
        resize(chromium, 1366, 768)
        chromium.go(BASE)
        for step in ALL if sys.argv[2] == "all" else [by_name[name] for name in sys.argv[2:]]:
            step(chromium)
            clean(chromium)
            print(step.__name__, "done", flush=True)
