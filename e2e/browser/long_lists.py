"""The lists and the search on a new cluster with 10,000 topics, tables, objects and keys.

    long_lists.py http://127.0.0.1:7480

It judges how many requests a view makes, how large their answers are, and how many rows it draws.
It prints the times too. UNDERPIN_LIST_LENGTH chooses another number, from 1,000 up to 10,000.
"""

import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

import shop
from browser import KEYS, Browser
from page import BASE, clean, count, redis, visit
from views import check_widths, resize

COUNT = int(os.environ.get("UNDERPIN_LIST_LENGTH", 10_000))
NAMES = [f"item_{at:05}" for at in range(COUNT)]
WRITERS = 16
KIB = 1024
TEXT = "return document.querySelector('main').innerText"
ANSWERS = """
    return performance.getEntriesByType("resource").map((it) => [it.name, it.decodedBodySize]);
"""


def create_topics(names):
    for name in names:
        shop.api("/v1/topics", {"name": name})


def create_tables(names):
    sql = shop.mysql()
    for name in names:
        sql.execute(f"CREATE TABLE {name} (id INT PRIMARY KEY)")


def fill():
    redis("ACL", "SETUSER", "default", "accesskey:{}:{}".format(*shop.KEY))
    shop.mysql(None).execute("CREATE DATABASE shop")
    redis("MSET", *(word for name in NAMES for word in (name, "x")))
    client = shop.s3()
    client.create_bucket(Bucket="media")

    def create_objects(names):
        for name in names:
            client.put_object(Bucket="media", Key=name, Body=b"x")

    for create in [create_objects, create_tables, create_topics]:
        began = time.monotonic()
        with ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(create, [NAMES[at::WRITERS] for at in range(WRITERS)]))
        print(f"{create.__name__}: {time.monotonic() - began:.0f} s", flush=True)


def sizes(browser, path):
    return [size for url, size in browser.js(ANSWERS) if path in url]


def measure(browser, name, act, text, *, requests, kib, rows):
    """Does something, waits for a text, and checks the upper limits of what that took."""
    browser.js("performance.clearResourceTimings()")
    began = time.monotonic()
    act()
    browser.until(text, lambda: text in (now := browser.js(TEXT)) and "Loading…" not in now, 120)
    seconds = time.monotonic() - began
    # These two are asked for whichever view is shown.
    answers = [it for it in browser.js(ANSWERS) if not re.search("/v1/status|favicon", it[0])]
    size, drawn = sum(it for _, it in answers) / KIB, count(browser, "main :is(tbody tr, li)")
    print(f"{name}: {seconds:.2f} s, {len(answers)} requests, {size:.0f} KiB, {drawn} rows")
    assert count(browser, "main .problem") == 0, browser.find("main").text
    assert len(answers) <= requests and size <= kib and drawn <= rows, (name, answers, drawn)


def opens(browser, part, text, **limits):
    browser.go(f"{BASE}/#/search")
    browser.sees("Type a part of a name", "main")
    measure(browser, part, lambda: browser.go(f"{BASE}/#/{part}"), text, **limits)


def presses(browser, button, text, **limits):
    measure(browser, f"  {button}", browser.button(button).click, text, **limits)


def types(browser, keys, text, **limits):
    field = browser.find("main input[type=search]")
    measure(browser, "  filter", lambda: field.write(keys), text, **limits)


def topics(browser):
    """The API has only the whole list, so a view asks for it once, and measures only one page."""
    page = {"requests": 1, "kib": 8, "rows": 50}
    opens(browser, "topics", "item_00049\t1\t0", requests=3, kib=COUNT / 8, rows=50)
    browser.sees(f"{COUNT:,} topics, page 1 of")
    check_widths(browser, "long topics")
    presses(browser, "Next page", "item_00099\t1\t0", **page)
    # A slow typist has the pages in between measured too.
    types(browser, "0099", "item_00999\t1\t0", requests=5, kib=40, rows=11)
    assert browser.js("return location.hash") == "#/topics?filter=0099"
    opens(browser, "topics?topic=item_00999", "Partitions", requests=4, kib=8, rows=0)
    opens(browser, "messages", f"{COUNT:,} topics", requests=1, kib=COUNT / 20, rows=50)
    opens(browser, "messages?topic=item_00999", "Groups", requests=2, kib=1, rows=0)


def tables(browser):
    page = {"requests": 0, "kib": 0, "rows": 50}
    # One request has the names, and one the sizes.
    listed = "item_00049\tBASE TABLE\t0 B"
    opens(browser, "sql?database=shop", listed, requests=2, kib=COUNT / 8, rows=50)
    browser.sees(f"{COUNT:,} tables")
    presses(browser, "Next page", "item_00099", **page)
    types(browser, "0099", "11 tables", **page)
    opens(browser, "sql?database=shop&table=item_00999", "First rows", requests=2, kib=2, rows=0)


def objects(browser):
    page = {"requests": 1, "kib": 100, "rows": 200}
    opens(browser, "files?bucket=media", "item_00199", **page)
    turn = browser.find("Next page", "link text").click
    measure(browser, "  Next page", turn, "item_00399", **page)
    types(browser, "item_0099" + KEYS["enter"], "item_00999", requests=1, kib=8, rows=10)
    # The second request asks whether versioning is enabled.
    opens(browser, "files?bucket=media&part=versions", "item_00199", **page | {"requests": 2})


def keys(browser):
    opens(browser, "keys", "100 keys", requests=4, kib=64, rows=100)
    presses(browser, "More", "200 keys", requests=2, kib=64, rows=200)


def search(browser):
    """It fetches the list of topics, and at most 1,000 names of tables."""
    limits = {"requests": 9, "kib": COUNT / 8 + 32}
    opens(browser, "search?q=item", "shop.item_", rows=100, **limits)
    opens(browser, f"search?q={NAMES[-1]}", f"shop.{NAMES[-1]}", rows=2, **limits)


def shards(browser):
    """Each topic has a shard. The overview and this view fetch their list once."""
    opens(browser, "shards", "_logs", requests=2, kib=COUNT / 4, rows=50)
    browser.js("performance.clearResourceTimings()")
    visit(browser, "")
    browser.until("the list", lambda: any(size > COUNT for size in sizes(browser, "/v1/redis")))
    browser.js("performance.clearResourceTimings()")
    browser.until("three refreshes", lambda: len(sizes(browser, "/v1/overview")) >= 3, 120)
    largest = max(sizes(browser, "/v1/"))
    print(f"the largest answer that the overview asks for again: {largest / KIB:.0f} KiB")
    assert largest <= 32 * KIB and max(sizes(browser, "/v1/status")) <= 4 * KIB


if __name__ == "__main__":
    fill()
    with Browser() as chromium:
        resize(chromium, 1366, 768)
        chromium.go(f"{BASE}/#/search")
        for step in [topics, tables, objects, keys, search, shards]:
            step(chromium)
            clean(chromium)
