"""What the page says is so, for `trust.py`."""

import base64
import contextlib
import json
import os
import signal
import tempfile
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import shop
from browser import KEYS
from page import BASE, choose, count, fill, log_in, redis, reload, visit
from tour_archive import archiver
from tour_services import column, confirm
from views import picture

OPACITY = "return getComputedStyle(document.querySelector('main')).opacity"


def sql(text):
    answer = shop.api("/v1/sql", {"sql": text})
    assert answer["error"] is None, answer
    return answer["results"][-1].get("rows")


def run(browser, *commands):
    browser.field("Command").type("".join(it + KEYS["enter"] for it in commands))


def redis_console(browser):
    redis("SET", "precious", "0")
    redis("SET", "cached", "1", db=1)
    visit(browser, "console")
    run(browser, "select 1")
    browser.sees("OK", "#answers")
    run(browser, "flushdb")
    browser.until("a question", lambda: count(browser, "dialog") or not redis("DBSIZE"))
    assert redis("GET", "precious") == "0"
    browser.sees("all keys of database 1?", "dialog")
    browser.button("Yes", "//dialog").click()
    browser.until("an empty database", lambda: redis("DBSIZE", db=1) == 0)
    run(browser, "FLUSHALL")
    browser.button("No", "//dialog").click()
    browser.sees("The command was not sent.", "#answers")
    run(browser, "multi", "set a dropped", "discard", "multi", "incr a", "incr a")
    browser.until("three queued", lambda: browser.find("#answers").text.count("QUEUED") == 3)
    assert redis("GET", "a", db=1) is None
    run(browser, "exec")
    browser.sees("1) (integer) 1\n2) (integer) 2", "#answers")
    run(browser, "watch a", "multi", "incr a", "select 0", "exec")
    browser.sees("WATCH was not sent", "#answers")
    browser.sees("EXECABORT", "#answers")
    picture(browser, "redis console")
    assert (redis("GET", "a", db=1), redis("GET", "precious")) == ("2", "0")


def back_after_a_logout(browser):
    sql("CREATE DATABASE hr; CREATE TABLE hr.pay AS SELECT 'confidential' AS note")
    redis("ACL", "SETUSER", "eve", "on", ">sesame", "%S~sql:select:hr.pay")
    log_in(browser, "eve", "sesame")
    visit(browser, "sql?database=hr&table=pay")
    browser.sees("confidential", "main table")
    browser.js("""addEventListener("pageshow", (event) => {
        if (event.persisted) localStorage.setItem("restored", `[${document.body.innerText}]`);
    })""")
    browser.go(f"{BASE}/livez")
    browser.go(f"{BASE}/#/sql")
    browser.button("Log out eve", "//header").click()
    browser.button("Log in", "//header")
    for _ in range(2):
        browser.ask("POST", "/back", {})
    restored = "return localStorage.getItem('restored')"
    shown = browser.until("the page from the back/forward cache", lambda: browser.js(restored))
    assert "confidential" not in shown, shown
    browser.button("Log in", "//header")


def ending_a_request(browser):
    sql("CREATE DATABASE ending; CREATE TABLE ending.t (id INT PRIMARY KEY)")
    body = json.dumps({"sql": "SELECT SLEEP(50); INSERT INTO ending.t VALUES (1)"}).encode()
    request = urllib.request.Request(f"{BASE}/v1/sql", body, {"Content-Type": "application/json"})
    with ThreadPoolExecutor() as pool:
        status = pool.submit(shop.status_of, request)
        browser.until("the statement", lambda: "SLEEP" in json.dumps(shop.api("/v1/requests")))
        visit(browser, "requests")
        rows = [it for it in column(browser, "what") if "SLEEP" in it or "/v1/sql" in it]
        assert rows == ["SELECT SLEEP(50)"], rows
        confirm(browser, "End", "//tr[td='SELECT SLEEP(50)']")
        assert status.result() == 500
    browser.until("its session's end", lambda: len(sql("SHOW PROCESSLIST")) == 1)
    assert sql("TABLE ending.t") == []


def may(user, password, path, body):
    login = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()
    headers = {"Authorization": login, "Content-Type": "application/json"}
    request = urllib.request.Request(BASE + path, json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request) as answer:
        return json.load(answer).get("error") is None


def users(browser):
    sql("CREATE DATABASE `my.shop`; CREATE TABLE `my.shop`.t (id INT PRIMARY KEY)")
    read, write = {"sql": "TABLE `my.shop`.t"}, {"sql": "DELETE FROM `my.shop`.t"}
    redis("ACL", "SETUSER", "ann", "on", ">old", "(~a:* +get)", "%S~topics:read:*")
    before = redis("ACL", "GETUSER", "ann")
    visit(browser, "users")
    browser.field("Name").write("ann")
    browser.find("main input[type=password]").write("new" + KEYS["enter"])
    browser.until("an outcome", lambda: browser.find("#command-result").text)
    assert redis("ACL", "GETUSER", "ann") == before
    browser.sees("The user ann exists", "#command-result")

    choose(browser, "Read a SQL database")
    fill(browser, {"Name": "reader", "Database": "my.shop"})
    picture(browser, "new user")
    browser.button("Create").click()
    browser.sees("reader", "main table")
    assert may("reader", "new", "/v1/sql", read) and not may("reader", "new", "/v1/sql", write)

    browser.find("a[aria-label='Change ann']").click()
    choose(browser, "Read and write a SQL database")
    browser.field("Database").write("my.shop" + KEYS["enter"])
    browser.sees("sql:delete", "#rules")
    assert may("ann", "old", "/v1/sql", write) and may("ann", "old", "/v1/redis", ["GET", "a:1"])
    choose(browser, "Read and write the keys with a prefix")
    browser.field("Prefix").write("b:" + KEYS["enter"])
    browser.sees("~b:*", "#rules")
    for command in ["SET b:1 x", "UNDERPIN.GET b:1", "PING"]:
        assert may("ann", "old", "/v1/redis", command.split()), command
    for command in ["SET a:1 x", "FLUSHDB", "FUNCTION FLUSH", "CLIENT PAUSE 1", "CLIENT LIST"]:
        assert not may("ann", "old", "/v1/redis", command.split()), command
    sql("ALTER USER ann REQUIRE SSL")
    browser.go(f"{BASE}/#/users")
    browser.find("a[aria-label='Change ann']").click()
    browser.sees("require:ssl", "#rules")
    picture(browser, "one user")
    confirm(browser, "Remove all rights")
    browser.until("no rights", lambda: "topics" not in browser.find("#rules").text)
    assert browser.find("#rules").text == "%S~mysql:require:ssl -@all"
    assert not may("ann", "old", "/v1/redis", ["GET", "a:1"])


def a_running_statement(browser):
    visit(browser, "sql?part=console")
    browser.find("main textarea").write("DO 1")
    browser.button("Run").click()
    browser.sees("OK, affected rows", "main")
    browser.find("main textarea").write("SELECT SLEEP(51)")
    browser.button("Run").click()
    browser.until("the statement", lambda: "SLEEP(51)" in str(sql("SHOW PROCESSLIST")))
    assert "OK" not in browser.find("main").text
    picture(browser, "running statement")
    browser.button("Stop").click()
    browser.sees("Stopped.", "main")
    browser.until("its end", lambda: "SLEEP(51)" not in str(sql("SHOW PROCESSLIST")))


def running_requests(browser):
    """The list follows the cluster, and does not disturb whoever types in its filter."""
    with ThreadPoolExecutor() as pool:
        pool.submit(sql, "SELECT SLEEP(52)")
        browser.until("the first", lambda: "SLEEP(52)" in str(shop.api("/v1/requests")))
        visit(browser, "requests?filter=sle")
        browser.js("document.querySelector('main input').focus()")
        browser.js("document.activeElement.setSelectionRange(3, 3)")
        pool.submit(sql, "SELECT SLEEP(53)")
        browser.sees("SLEEP(53)", "main")
        browser.press("ep")
        assert browser.js("return document.activeElement.value") == "sleep"
        for session, *rest in sql("SHOW PROCESSLIST"):
            if "SLEEP" in str(rest):
                sql(f"KILL QUERY {session}")


def a_dead_archiver(browser):
    with tempfile.TemporaryDirectory() as folder, archiver(f"{folder}/archive", "1s") as process:
        browser.until("a point", lambda: "archive_age_seconds{" in metrics(), 60)
        visit(browser, "archive")
        browser.sees("Archiver\nrunning", "main")
        process.kill()
        browser.sees("No archiver is running.", "main")
        shop.underpin("archive", "forget", f"{folder}/archive")


def metrics():
    with urllib.request.urlopen(f"{BASE}/metrics") as answer:
        return answer.read().decode()


@contextlib.contextmanager
def frozen(*pids):
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def looks_healthy(browser):
    browser.until("health", lambda: "Healthy" in browser.find("#health").text, 60)
    browser.until("colors", lambda: browser.js(OPACITY) == "1" and count(browser, ".cards .good"))


def a_silent_node(browser):
    own, *others = map(int, os.environ["UNDERPIN_PIDS"].split())
    visit(browser, "")
    looks_healthy(browser)
    with frozen(own):
        browser.sees("No answer", "#health")
        assert float(browser.js(OPACITY)) < 1
        for address in os.environ["UNDERPIN_PAGES"].split()[1:]:
            browser.find(f"#silence a[href='http://{address}/']")
        picture(browser, "frozen")
    looks_healthy(browser)
    with frozen(*others):
        browser.sees("Requests are failing", "#health")
        browser.until("no green card", lambda: count(browser, ".cards .good") == 0)
        picture(browser, "no majority")
        reload(browser)
        browser.sees("Requests are failing", "#health")
        browser.sees("n2 is down", "#problems")
    looks_healthy(browser)
    os.kill(own, signal.SIGKILL)
    browser.sees("What you see is from", "#silence")


ALL = [
    redis_console,
    back_after_a_logout,
    ending_a_request,
    users,
    a_running_statement,
    running_requests,
    a_dead_archiver,
    a_silent_node,
]
