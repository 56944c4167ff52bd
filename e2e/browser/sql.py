"""The SQL tab of the web page.

sql.py http://127.0.0.1:7480
"""

from browser import Browser
from page import BASE, visit

STATEMENTS = (
    "CREATE DATABASE shop; CREATE TABLE shop.`<i>t` (a TEXT); SET long_query_time = 0;"
    "INSERT INTO shop.`<i>t` VALUES ('<b>plain</b>'); SELECT 6 * 7 AS answer; SELECT missing"
)

with Browser() as browser:
    browser.go(BASE)
    visit(browser, "sql?part=console")
    browser.find("main textarea").write(STATEMENTS)
    browser.button("Run").click()
    browser.sees("42", "main table")
    browser.sees("Error 1054", "main")
    for link in ("Databases", "shop", "<i>t"):
        browser.find(f'//main//a[text()="{link}"]', "xpath").click()
    browser.sees("CREATE TABLE `<i>t`", "main pre")
    browser.sees("<b>plain</b>", "main table")
    browser.find('//main//a[text()="Slow statements"]', "xpath").click()
    browser.sees("SELECT 6 * 7", "main table")
    assert browser.complaints() == []
