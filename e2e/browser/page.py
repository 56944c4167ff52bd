"""What all uses of the web page share. Its address is the first word of the command line."""

import json
import sys
import urllib.parse
import urllib.request

BASE = sys.argv[1]
HOSTILE = [
    "<img src=x onerror=document.title='owned'>",
    "\"><script>document.title='owned'</script>",
    "'); document.title='owned'; ('",
    "two\nlines\u202eturned",
    "../../?#&%00",
]


def redis(*words, db=0):
    body = json.dumps(words).encode()
    request = urllib.request.Request(f"{BASE}/v1/redis?db={db}", body, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request) as answer:
        told = json.load(answer)
    assert "error" not in told, (words, told)
    return told["answer"]


def key_at(key, **more):
    return f"{BASE}/#/keys?" + urllib.parse.urlencode({"key": json.dumps(key), **more})


def clean(browser):
    """Nothing was complained of, nothing asked elsewhere, nothing taken for more than text."""
    assert (said := browser.complaints()) == [], said
    foreign = [url for url in browser.requests() if not url.startswith(BASE + "/") and not url.startswith("data:")]
    assert foreign == [], foreign
    assert browser.js("return document.title") == "Underpin"
    assert browser.js("return document.querySelectorAll('main img, main script').length") == 0


def fill(browser, fields):
    for name, text in fields.items():
        browser.field(name).write(text)


def agree(browser, label):
    """Presses a button that asks before it acts."""
    browser.find(f"button[aria-label='{label}']").click()
    browser.button("Yes", "//dialog").click()


def count(browser, selector):
    return browser.js("return document.querySelectorAll(arguments[0]).length", selector)


def visit(browser, part):
    """Goes to a part of the page, and waits until it has its answers."""
    browser.go(f"{BASE}/#/{part}")
    browser.find(f"#sidebar a[aria-current][href='#/{part.split('?')[0]}']")
    browser.until("all answers", lambda: "Loading…" not in browser.js("return document.body.innerText"))


def reload(browser):
    browser.ask("POST", "/refresh", {})


def log_in(browser, user, password):
    """Logs in on a page that lets `default` in without a password."""
    browser.button("Log in", "//header").click()
    fill(browser, {"User": user, "Password": password})
    browser.button("Log in").click()
    browser.sees(f"Log out {user}", "header")


def choose(browser, text):
    browser.find(f'//main//option[.="{text}"]', "xpath").click()
