"""The SQL tab of the web page, and what else one node can show.

sql.py http://127.0.0.1:7480 [STEP...]
"""

import sys
from concurrent.futures import ThreadPoolExecutor

import shop
from browser import Browser
from page import BASE, count, fill, redis, reload, visit
from tour_services import shows_keys
from views import picture

STATEMENTS = (
    "CREATE DATABASE shop; CREATE TABLE shop.`<i>t` (a TEXT); SET long_query_time = 0;"
    "INSERT INTO shop.`<i>t` VALUES ('<b>plain</b>'); SELECT 6 * 7 AS answer; SELECT missing"
)


def run(browser, text, button="Run"):
    browser.find("main textarea").write(text)
    browser.button(button).click()


def value(browser, selector="main textarea"):
    browser.find(selector)
    return browser.js("return document.querySelector(arguments[0]).value", selector)


def tables(browser):
    visit(browser, "sql?part=console")
    run(browser, STATEMENTS)
    browser.sees("42", "main table")
    browser.sees("Error 1054", "main")
    for link in ("Databases", "shop", "<i>t"):
        browser.find(f'//main//a[text()="{link}"]', "xpath").click()
    browser.sees("CREATE TABLE `<i>t`", "main pre")
    browser.sees("<b>plain</b>", "main table")
    browser.find('//main//a[text()="Slow statements"]', "xpath").click()
    browser.sees("SELECT 6 * 7", "main table")


def the_text_after_a_reload(browser):
    visit(browser, "sql?part=console")
    harmless = "SELECT password_hash FROM users WHERE name = 'ann'"
    browser.find("main textarea").write(harmless)
    reload(browser)
    assert value(browser) == harmless
    run(browser, "SET @p = 'hu''sh'; -- hush\nCREATE USER ann IDENTIFIED BY \"hush\"")
    browser.sees("OK", "main [role=status]")
    assert "hush" not in browser.js("return JSON.stringify({ ...sessionStorage })")
    visit(browser, "locks")
    browser.ask("POST", "/back", {})
    assert value(browser) == "SET @p = ?; /* ? */\nCREATE USER ann IDENTIFIED BY ?"
    browser.sees("mentions a password", "main [role=status]")
    picture(browser, "kept text")
    run(browser, "ALTER USER ann IDENTIFIED BY ?")
    browser.sees("Error 1064", "main")


def use(browser):
    visit(browser, "sql?part=console")
    run(browser, "CREATE DATABASE used; USE used")
    browser.sees("OK", "main [role=status]")
    run(browser, "SELECT CONCAT('in ', DATABASE()) AS place; DROP DATABASE used")
    browser.sees("in used", "main table")
    assert value(browser, "input[aria-label=Database]") == ""


def lines_of_errors(browser):
    visit(browser, "sql?part=console")
    run(browser, "\nDO 1; -- first\nDO 2;\nSELEC 3")
    browser.sees("near 'SELEC 3' at line 4", "main")
    run(browser, "DO 1; -- first\n\nSELECT missing")
    browser.sees("(in the statement at line 3)", "main")


def explain(browser):
    visit(browser, "sql?part=console")
    run(browser, "-- one\n# two\n/* three */ (SELECT 1); -- four", "Explain")
    browser.sees("->", "main [role=status] pre")
    run(browser, "/* SELECT */ DROP DATABASE shop /* */ SELECT", "Explain")
    browser.sees("Only a query", "main")


def the_page_of_records(browser):
    shop.api("/v1/topics", {"name": "paged", "partitions": 2})
    records = [
        {"key": f"order-{at}", "partition": at % 2, "timestamp_ms": shop.FIRST_ORDER_MS + at}
        for at in range(110)
    ]
    shop.api("/v1/topics/paged/records", {"records": records})
    visit(browser, "topics?topic=paged")
    browser.button("Older records").click()
    shows_keys(browser, range(59, 9, -1))
    reload(browser)
    shows_keys(browser, range(59, 9, -1))
    browser.button("Newer records").click()
    shows_keys(browser, range(109, 59, -1))
    assert browser.js("return location.hash") == "#/topics?topic=paged"
    visit(browser, "topics?topic=paged&from=earliest")
    browser.button("Next page").click()
    shows_keys(browser, range(50, 100))
    visit(browser, "locks")
    browser.ask("POST", "/back", {})
    shows_keys(browser, range(50, 100))


def a_user_without_a_password(browser):
    visit(browser, "users")
    fill(browser, {"Name": "robot"})
    browser.button("Create").click()
    assert count(browser, "main input[type=password]:invalid") == 1
    assert redis("ACL", "GETUSER", "robot") is None
    browser.field("None: only access keys").click()
    picture(browser, "no password")
    browser.button("Create").click()
    browser.sees("robot\ton, has no password", "main table")


def ending_a_statement(browser):
    with ThreadPoolExecutor() as pool:
        pool.submit(shop.api, "/v1/sql", {"sql": "SELECT SLEEP(50)"})
        for view, button, answer in [
            ("requests", "End", "No"),
            ("sql?part=sessions", "End statement", "Yes"),
        ]:
            visit(browser, view)
            browser.button(button, "//tr[td='SELECT SLEEP(50)']").click()
            browser.sees("SELECT SLEEP(50)", "dialog")
            picture(browser, f"ending {view}")
            browser.button(answer, "//dialog").click()


ALL = [
    tables,
    the_text_after_a_reload,
    use,
    lines_of_errors,
    explain,
    the_page_of_records,
    a_user_without_a_password,
    ending_a_statement,
]

with Browser() as browser:
    browser.go(BASE)
    for step in [it for it in ALL if it.__name__ in sys.argv[2:] or len(sys.argv) == 2]:
        step(browser)
    assert browser.complaints() == []
