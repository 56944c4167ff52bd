"""Takes the guide's pictures, of a cluster of three without data whose third node it kills.

    screenshots.py http://127.0.0.1:7480 PID_OF_NODE_3
"""

import os
import signal
import sys
import time
from pathlib import Path

from browser import Browser
from page import fill, redis, visit

GUIDE = Path(__file__).parents[2] / "docs/guide"

with Browser() as browser:
    for number, name in enumerate(["Ada", "Grace", "Edsger", "Barbara"], 7):
        redis("HSET", f"user:{number}", "name", name, "visits", 12)
    redis("RPUSH", "jobs", "resize:1")
    redis("ZADD", "ranks", 1, "Ada")
    redis("UNDERPIN.BUCKET", "CREATE", "orders", "SHARDS", 4)
    for number in range(1000):  # Something for the charts.
        redis("INCR", "visits")
        redis("SET", f"order:{number}", "paid", db="orders")
        time.sleep(0.05)
    browser.emulate("setDeviceMetricsOverride", width=1200, height=640, deviceScaleFactor=1, mobile=False)
    browser.emulate("setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": "dark"}])
    visit(browser, 'keys?key="user:7"')
    fill(browser, {"field": "city", "value": "London"})
    browser.screenshot(GUIDE / "page-keys.png")

    os.kill(int(sys.argv[2]), signal.SIGKILL)
    browser.emulate("setDeviceMetricsOverride", width=1200, height=1240, deviceScaleFactor=1, mobile=False)
    browser.emulate("setEmulatedMedia", features=[])
    browser.go("about:blank")
    visit(browser, "")
    browser.sees("n3 is down", "#problems")
    browser.sees("works, 1 to look at", "#health")
    for _ in range(240):
        redis("INCR", "visits")
        redis("INCR", "order:count", db="orders")
        time.sleep(0.05)
    browser.screenshot(GUIDE / "page-cluster.png")
