"""Where the user is and may go, and the view of caches, for `trust.py`."""

import shop
from page import BASE, choose, count, fill, log_in, redis, reload, visit
from tour_services import column, confirm, shows_keys
from trust_truth import sql
from views import VIEWS, picture

OFFERED = "return [...document.querySelectorAll('#sidebar a:not([hidden])')].map((it) => it.hash)"
FOR_ALL = {"#/availability", "#/requests", "#/usage", "#/rpc", "#/lab"}


def paging_through_records(browser):
    shop.api("/v1/topics", {"name": "paged", "partitions": 3})
    records = [
        {"key": f"order-{at}", "partition": at % 3, "timestamp_ms": shop.FIRST_ORDER_MS + at}
        for at in range(130)
    ]
    shop.api("/v1/topics/paged/records", {"records": records})
    visit(browser, "topics?topic=paged")
    for button, numbers in [
        ("Older records", range(79, 29, -1)),
        ("Older records", range(29, -1, -1)),
        ("Newer records", range(79, 29, -1)),
        ("Newer records", range(129, 79, -1)),
    ]:
        browser.button(button).click()
        shows_keys(browser, numbers)
    visit(browser, "topics?topic=paged&offset=30")
    shows_keys(browser, range(90, 130))
    browser.button("Previous page").click()
    shows_keys(browser, range(40, 90))
    picture(browser, "paged records")


def the_sql_console_after_a_reload(browser):
    sql("CREATE DATABASE kept")
    visit(browser, "sql?part=console")
    browser.find("input[aria-label=Database]").write("kept")
    for text, answer in [("SELECT 6 * 7", "42"), ("CREATE USER u IDENTIFIED BY 'hush'", "OK")]:
        browser.find("main textarea").write(text)
        browser.button("Run").click()
        browser.sees(answer, "main [role=status]")
    assert "hush" not in browser.js("return JSON.stringify({ ...sessionStorage })")
    browser.find("main textarea").write("SELECT unfinished")
    reload(browser)
    values = (
        "return [...document.querySelectorAll('main :is(textarea, input)')].map((it) => it.value)"
    )
    browser.until("the text", lambda: browser.js(values) == ["SELECT unfinished", "kept"])
    browser.button("SELECT 6 * 7").click()
    assert browser.js(values) == ["SELECT 6 * 7", "kept"]


def long_lists(browser):
    redis("MSET", *(it for at in range(400) for it in (f"long:{at}", at)), db=2)
    visit(browser, "keys?db=2")
    browser.sees("100 keys", "main")
    browser.button("More").click()
    browser.sees("200 keys", "main")
    browser.js("document.querySelector('.list').scrollTop = 4000")
    browser.until(
        "the place", lambda: "4000" in browser.js("return JSON.stringify({ ...sessionStorage })")
    )
    reload(browser)
    top = "return document.querySelector(arguments[0])?.scrollTop"
    browser.until("the same place", lambda: browser.js(top, ".list") == 4000)

    for at in range(60):
        sql(f"CREATE DATABASE many_{at}")
    visit(browser, "sql")
    browser.js("document.querySelector('#scroll').scrollTop = 600")
    browser.until("the place", lambda: browser.js("return history.state?.scrollTop") == 600)
    visit(browser, "locks")
    browser.ask("POST", "/back", {})
    browser.until("the same place", lambda: browser.js(top, "#scroll") == 600)


def a_restricted_user(browser):
    sql("CREATE DATABASE shop; CREATE DATABASE own; CREATE TABLE own.t (id INT PRIMARY KEY)")
    redis("SET", "app:1", "mine")
    redis("ACL", "SETUSER", "clerk", "on", ">sesame", "%S~sql:select:own.t")
    log_in(browser, "clerk", "sesame")
    browser.sees("own", "main table")
    assert set(browser.js(OFFERED)) == {"#/sql", *FOR_ALL}
    assert "Replication" not in browser.find("main").text
    picture(browser, "restricted start")
    assert not [it for it in redis("ACL", "LOG") if "clerk" in it]
    for part in {it for it in VIEWS if "=" not in it or it.startswith("sql?")}:
        visit(browser, part)
        assert count(browser, "main :is(.is-bad, p.bad)") == 0, (part, browser.find("main").text)

    redis("ACL", "SETUSER", "clerk", "%R~app:*", "+@read")
    browser.until("more views", lambda: "#/keys" in browser.js(OFFERED))
    visit(browser, "keys")
    browser.sees("app:1", "main .list")
    redis("ACL", "SETUSER", "clerk", "resetpass", ">another")
    browser.sees("Your session has ended.", "main")
    assert "app:1" not in browser.find("body").text and browser.js(OFFERED) == []


def caches(browser):
    visit(browser, "caches")
    choose(browser, "3")
    fill(browser, {"Limit in MiB": "1"})
    confirm(browser, "Set the limit")
    browser.sees("database 3", "main table")
    assert redis("UNDERPIN.BUCKET", "LIMITS")[0][1::2] == ["3", 1 << 20, "allkeys-lru"]
    for at in range(300):
        redis("SET", f"page:{at}", "x" * 10_000, db=3)
    used = "return document.querySelector('meter').value"
    browser.until("a full cache", lambda: 1 << 19 < browser.js(used) < 1 << 21)
    browser.until("evictions", lambda: "evicted 0 keys" not in browser.find("main").text)
    assert column(browser, "limit") == ["1.0 MiB"]
    picture(browser, "caches")
    confirm(browser, "Lift the limit")
    browser.sees("No database or bucket has a limit", "main")
    visit(browser, "keys?db=3")
    browser.sees("string, 9.8 KiB", "main .list")


def measured():
    return shop.api("/v1/usage?kind=sql-database")["items"]


def kib(size):
    return f"{size / 1024:.1f} KiB"


def sizes(browser):
    """The cards, the lists and the view of sizes have the same figures."""
    sql("CREATE DATABASE sized; CREATE TABLE sized.t AS SELECT REPEAT('x', 50000) AS b")
    browser.until("the row", lambda: measured()[0]["bytes"] > 50_000)
    own = kib(measured()[0]["bytes"])
    # The view of sizes also has a table of the disks' parts.
    rows = "tr:not(:has([data-head='part']))"
    for part in ["sql?filter=sized", "sql?database=sized", "usage?kind=sql-table&filter=sized"]:
        visit(browser, part)
        browser.until(f"the size in {part}", lambda: column(browser, "size", rows) == [own])
    visit(browser, "")
    browser.sees(kib(sum(it["bytes"] for it in measured())), ".card[href='#/sql']")


def the_raft_scene(browser):
    """It follows the scene's hint, and pauses the leader before the script would kill it."""
    faults = "return document.querySelector('.faults').innerText"
    browser.go(f"{BASE}/#/lab?scene=raft")
    browser.sees("not known to be committed", ".legend")
    leader = browser.js(faults).split()[1]
    browser.find("//*[@class='story']/li[contains(., 'x=1 is committed')]", "xpath").click()
    browser.button(leader).click()
    browser.button("Pause").click()
    browser.sees(f"pause {leader}", ".faults")
    assert "kill" not in browser.js(faults)
    for node in sorted({"n1", "n2", "n3"} - {leader})[:2]:
        browser.button(node).click()
        browser.button("Kill").click()
        browser.sees(f"kill {node}", ".faults")
    browser.sees("The majority is gone", ".sentence")
    picture(browser, "raft")
    browser.press(" ")
    browser.find("[aria-label='Pause (Space)']")
    browser.press(" ")
    assert "restart" not in browser.js(faults)


ALL = [
    paging_through_records,
    the_sql_console_after_a_reload,
    a_restricted_user,
    long_lists,
    caches,
    sizes,
    the_raft_scene,
]
