"""Drives every view of the page on a cluster with data in every service.

    tour.py http://127.0.0.1:7480 all           on a new cluster with all listeners
    tour.py http://127.0.0.1:7480 without_n3    on the same, once its node n3 was killed

The names of other functions run only those. With UNDERPIN_SCREENSHOTS, that folder gets a picture
of each view at both widths.
"""

import base64
import json
import sys
import time
import urllib.request
from urllib.parse import unquote

import shop
import tour_services
import views
from browser import KEYS, Browser
from comfort import CONTRAST
from page import BASE, clean, count, fill, redis, visit
from tour_archive import archive
from views import VIEWS, check_widths, picture, resize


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


def every_view(browser):
    """Every view opens by its address, and shows its data."""
    views.check_complete(browser)
    for part in VIEWS:
        views.show(browser, part)
    views.check_log(browser)


def layout(browser):
    """Every view fits both widths, and its text has enough contrast."""
    for part in VIEWS:
        views.show(browser, part)
        check_widths(browser, part)
        assert part == "lab" or browser.js(CONTRAST)[0] >= 4.5, part
    views.check_log(browser)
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
    check_widths(browser, "search")
    browser.find("shop.orders", "link text").click()
    browser.sees("CREATE TABLE `orders`")
    assert found(browser, "'%\\") == set()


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
        "order-scans",
        "payments",
        "refunds",
        "reporter",
        "cart:7",
        "cart-1",
        "worker-1",
    ]
    for part in VIEWS:
        visit(browser, part)
        text = browser.find("main").text
        # A refusal may repeat a name that the address has.
        shown = [name for name in hidden if name in text and name not in unquote(part)]
        assert text and not shown, (part, text)
        picture(browser, f"restricted {part}")
    for part in ["topics", "sql?database=shop&table=orders", "files?bucket=media"]:
        views.show(browser, part)
    login = {"Authorization": "Basic " + base64.b64encode(b"clerk:sesame").decode()}

    def get(path):
        return json.load(urllib.request.urlopen(urllib.request.Request(BASE + path, headers=login)))

    sizes = get("/v1/topic-sizes?names=orders,order-audit,missing")["topics"]
    assert [it["name"] for it in sizes] == ["orders"]
    lags = browser.until("a lag", lambda: get("/v1/consumer-groups/billing/lag")["series"], 120)
    assert lags[0]["lag"] == shop.ORDERS
    browser.button("Log out clerk", "//header").click()
    views.check_log(browser, "status of 403")


def without_n3(browser):
    visit(browser, "")
    browser.sees("n3 is down", "#problems")
    browser.sees("all nodes except n3", "#coverage")
    browser.until("SQL", lambda: shop.api("/v1/sql", {"sql": "TABLE shop.orders"})["results"], 120)
    check_widths(browser, "down")
    for part in VIEWS:
        views.show(browser, part)
        picture(browser, f"down {part}")
    views.check_log(browser)
    visit(browser, "topics?topic=orders")
    tour_services.shows_keys(browser, range(599, 549, -1))
    visit(browser, "files")
    browser.sees("n3\tdown", "main")
    visit(browser, "sql?part=statements")
    browser.sees("Warning", "main")


ALL = [data, overview, layout, search, *tour_services.ALL, archive, restricted]

if __name__ == "__main__":
    by_name = {step.__name__: step for step in [*ALL, every_view, without_n3]}
    with Browser() as chromium:
        resize(chromium, 1366, 768)
        chromium.go(BASE)
        for step in ALL if sys.argv[2] == "all" else [by_name[name] for name in sys.argv[2:]]:
            began = time.monotonic()
            step(chromium)
            clean(chromium)
            print(f"{step.__name__} took {time.monotonic() - began:.0f} s", flush=True)
