"""The page without a mouse, in the dark, on a phone, and with many keys."""

import os
import time

from browser import KEYS
from page import count, redis, visit

MANY = int(os.environ.get("UNDERPIN_PAGE_KEYS", 20_000))
PARTS = [
    "", "buckets", 'keys?key="user:7"', "buckets?name=ordered", "tree", "locks", "ids", "services", "slow", "users", "console",
]

# The least contrast of any text with what is behind it, as WCAG 2 measures it, and how bright the page is.
CONTRAST = r"""
    const linear = (part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4);
    const bright = (colour) => [0.2126, 0.7152, 0.0722].reduce((sum, weight, at) => sum + weight * linear(colour.match(/[\d.]+/g)[at] / 255), 0.05);
    const behind = (node) => {
        const colour = getComputedStyle(node).backgroundColor;
        return colour === "rgba(0, 0, 0, 0)" ? behind(node.parentElement) : bright(colour);
    };
    const texts = [...document.querySelectorAll("body *")].filter((node) => node.checkVisibility() && node.innerText);
    const ratios = texts.map((node) => bright(getComputedStyle(node).color) / behind(node));
    return [Math.min(...ratios.map((ratio) => Math.max(ratio, 1 / ratio))), behind(document.body)];
"""


def keyboard(browser):
    """A key is found and changed, a question declined, by keys alone; the focus is never lost."""

    def focus():
        return browser.js("const it = document.activeElement; return it.ariaLabel ?? (it.labels?.[0] ?? it).innerText")

    def reach(name):
        browser.until(f"focus on {name}", lambda: browser.press(KEYS["tab"]) or focus().startswith(name))

    redis("SET", "motto", "")
    redis("ACL", "SETUSER", "carl")
    visit(browser, "keys")
    browser.press("/mot*" + KEYS["enter"])
    browser.sees("1 key in total", "main")
    assert focus().startswith("Pattern"), focus()
    reach("motto")
    browser.press(KEYS["enter"])
    browser.field("Value")
    reach("Value")
    browser.press("hi")
    reach("Save")
    browser.press(KEYS["enter"])
    browser.sees("done", "#command-result")
    assert redis("GET", "motto") == "hi"
    assert count(browser, "main :focus") == 1
    visit(browser, "users")
    reach("Delete carl")
    browser.press(KEYS["enter"])
    assert focus() == "No"
    browser.press(KEYS["escape"])
    browser.until("the focus back", lambda: focus() == "Delete carl")
    assert "carl" in redis("ACL", "USERS")


def looks(browser):
    """On a phone only tables are scrolled sideways, and all text stands out, in dark and in light."""
    browser.emulate("setDeviceMetricsOverride", width=360, height=740, deviceScaleFactor=1, mobile=True)
    for part in PARTS:
        visit(browser, part)
        widths = browser.js("return [...document.querySelectorAll('html, #scroll')].map((it) => it.scrollWidth)")
        assert max(widths) <= 360, (part, widths)
        for scheme in ["dark", "light"]:
            browser.emulate("setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
            contrast, brightness = browser.js(CONTRAST)
            assert contrast >= 4.5 and (brightness < 0.5) == (scheme == "dark"), (part, scheme, contrast, brightness)
    browser.emulate("clearDeviceMetricsOverride")


def many_keys(browser):
    """A page of keys costs a few requests, however many there are. UNDERPIN_PAGE_KEYS=1000000 is the full size."""
    for first in range(0, MANY, 10_000):
        redis("MSET", *(word for at in range(first, first + 10_000) for word in (f"key:{at}", at)), db=1)
    for match, expected in [("", "100 keys"), ("key:7", "1 key in total"), ("key:*", "100 keys")]:
        browser.requests()
        started = time.monotonic()
        visit(browser, f"keys?db=1&match={match}")
        browser.sees(expected, "main")
        print(f"{match!r} of {MANY} keys: {time.monotonic() - started:.2f} s")
        assert len([url for url in browser.requests() if "db=1" in url]) <= 6
    browser.button("More").click()
    browser.sees("200 keys", "main")
    assert browser.js("return new Set([...document.querySelectorAll('.list a')].map((it) => it.href)).size") == 200
    started = time.monotonic()
    visit(browser, "keys?db=1&match=*:7777")
    browser.sees("1 key in total", "main")
    print(f"a search through all: {time.monotonic() - started:.2f} s")
