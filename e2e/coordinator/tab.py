"""The Transactions tab in Chromium."""

import os
import sys

from support import NODES, Participant, until

sys.path.append(os.path.join(os.path.dirname(__file__), "..", "browser"))
from browser import Browser
from underpin.transactions import Coordinator, Step

GID = "<b>order</b> 7/#?"
service = Participant()
service.answers["/in"] = lambda call: (500, "<img src=x> is down")
coordinator = Coordinator(NODES)
steps = [
    Step(service.url + path, {"amount": 30}, f"{service.url}/undo") for path in ["/out", "/in"]
]
coordinator.saga(GID, steps, retry_interval=3600, request_timeout=60)
until("the stuck saga", lambda: coordinator.request("all?status=stuck")["transactions"])

with Browser() as browser:
    browser.go(f"{NODES[0]}/#/transactions?status=stuck")
    browser.sees("submitted (stuck)")
    browser.find("main td a").click()
    browser.sees(f"saga {GID}")
    browser.sees("<img src=x> is down")
    assert browser.js("return document.querySelectorAll('.txn-track > div').length") == 2
    assert browser.js("return document.querySelector('.txn-track').offsetHeight") > 0
    if picture := os.environ.get("UNDERPIN_SCREENSHOT"):
        browser.screenshot(picture)
    browser.button("Abort").click()
    browser.button("Yes", "//dialog").click()
    until("the compensation", lambda: coordinator.status(GID) == "failed")
    browser.button("Refresh").click()
    browser.sees("01 compensate")
    assert browser.complaints() == []
