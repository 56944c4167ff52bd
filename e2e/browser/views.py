"""Every view of the page, and what it shows of the data that `shop.py` makes."""

import json
import os
import re
import urllib.parse

import shop
from page import HOSTILE, count, visit

SHARE = urllib.parse.urlencode({"bucket": "media", "share": shop.ODD_KEY})
# The address of each view, and a text that it must have.
VIEWS = {
    "": "n2\tup",
    "?service=sql": "Rows examined",
    "?service=topics": "Largest consumer lag",
    "?service=files": "Time to the first byte",
    "?service=messages": "Delivered again",
    "?service=rpc": "Calls",
    "?service=transactions": "Stuck",
    "availability": "role\tnode\tepoch",
    "requests": "computed longest",
    "slow-requests": "slowlog-log-slower-than",
    "usage": "what one replica stores",
    "usage?kind=sql-table": "shop.orders",
    "shards": "order-cache",
    "archive": "Archive",
    "users": "default\ton",
    "users?user=reporter": "Remove all rights",
    "users?part=keys": shop.KEY[0],
    "users?part=quotas": "reporter\t20",
    "sql": "payroll",
    "sql?database=shop": "orders\tBASE TABLE",
    "sql?database=shop&table=orders": "19\ttea\t19",
    "sql?part=console": "Each run is one session.",
    "sql?part=statements": "rows examined",
    "sql?part=slow": "long_query_time",
    "sql?part=deadlocks": "The newest deadlocks.",
    "sql?part=sessions": "session",
    "sql?part=locks": "No statement waits for a row.",
    "sql?part=replication": "order_bonuses",
    "topics": f"orders\t3\t{shop.ORDERS}",
    "topics?topic=orders": "order-599",
    "topics?topic=orders&part=produce": "Headers",
    "topics?topic=orders&part=partitions": "2\t0\t200\t200",
    "topics?topic=orders&part=groups": "billing",
    "topics?topic=orders&part=configuration": "All settings have their defaults.",
    "topics?group=billing": "Reset offsets",
    "messages": "payments\ttransaction",
    "messages?topic=payments": HOSTILE[0],
    "messages?topic=refunds": "mailer",
    "messages?topic=refunds&group=mailer": HOSTILE[0],
    "schemas": "orders-value",
    "schemas?subject=orders-value": '"string"',
    "files": "n2\tup",
    "files?bucket=media": "text/",
    "files?bucket=media&part=settings": "Versioning is",
    f"files?{SHARE}": "Secret",
    "files?bucket=order-scans": "Show the versions",
    "files?bucket=order-scans&part=versions": "delete marker",
    "files?bucket=order-scans&part=uploads": HOSTILE[0],
    "keys": "cart:7",
    "keys?" + urllib.parse.urlencode({"key": json.dumps("cart:7")}): "tea\t2",
    "buckets": "order-cache",
    "buckets?name=order-cache": "Change a shard",
    "caches": "No database or bucket has a limit",
    "tree": "checkout",
    "locks": "worker-1",
    "ids": "default",
    "console": "Command",
    "slow": "Threshold",
    "settings": "auth.session_s\t43200",
    "settings?kind=node&filter=node.data": "node.data",
    "transactions": "order-1\ttcc",
    "transactions?gid=order-1": "History",
    "jobs": "s3://media/words/",
    "jobs?id=1": "succeeded",
    "services": "cart-1",
    "rpc": "gRPC calls",
    "lab": "Five servers",
}
LINKS = "return [...document.querySelectorAll('#sidebar a')].map((it) => it.hash.slice(2))"


def check_complete(browser):
    """A view that is added to the sidebar must be added here."""
    visit(browser, "locks")
    assert set(browser.js(LINKS)) <= set(VIEWS)


def show(browser, part):
    """Opens a view by its address, and waits for its data."""
    visit(browser, part)
    browser.sees(VIEWS[part], "main")
    if part[:1] in "?":
        browser.sees("The charts cover all nodes", "#coverage")
    # The overview reports the cluster's problems in the same way as a view reports its own.
    assert count(browser, "main .problem.is-bad:not(#problems *)") == 0, browser.find("main").text


def check_log(browser, *expected):
    """Chromium logs every refusal, also that for a bucket without a policy."""
    expected = ["?policy= - Failed to load", *expected]
    said = [it for it in browser.complaints() if not any(text in it for text in expected)]
    assert said == [], said


def resize(browser, width, height):
    browser.emulate(
        "setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False
    )


def picture(browser, name):
    if folder := os.environ.get("UNDERPIN_SCREENSHOTS"):
        browser.screenshot(f"{folder}/{re.sub(r'[^a-z0-9]+', '-', name)[:60]}.png")


def check_widths(browser, name):
    """What is shown does not scroll sideways on a phone or on a laptop."""
    overflows = """
        const boxes = [...document.querySelectorAll("body, #scroll")];
        return boxes.map((it) => it.scrollWidth - it.clientWidth);
    """
    for width, height in [(390, 844), (1366, 768)]:
        resize(browser, width, height)
        assert browser.js(overflows) == [0, 0], (name, width)
        picture(browser, f"{width} {name}")
