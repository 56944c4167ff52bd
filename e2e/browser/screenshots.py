"""Takes the picture for the guide and the README, of a new `underpin dev` under a light load.

UNDERPIN_BIN=target/release/underpin screenshots.py http://127.0.0.1:7480
"""

import time
from pathlib import Path

import shop
from browser import Browser
from page import visit
from views import resize

PICTURE = Path(__file__).parents[2] / "docs/guide/console.png"

shop.fill()
with shop.customers(), Browser() as browser:
    time.sleep(90)  # The charts need some history.
    resize(browser, 1366, 768)
    browser.emulate("setScrollbarsHidden", hidden=True)
    visit(browser, "?service=sql")
    browser.until("the disks", lambda: "iB" in browser.find("td[data-head='disk used']").text)
    browser.sees("up", ".cards")
    browser.screenshot(PICTURE)
