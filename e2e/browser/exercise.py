"""Uses the web page as people do, in a real browser, and compares with what the cluster has.

    exercise.py http://127.0.0.1:7480        every part, on a cluster of three without data
    exercise.py http://127.0.0.1:7480 n3     the same page once the node n3 was killed

A balancer is started by UNDERPIN_BIN, with the cluster at UNDERPIN_ENDPOINT and its API at UNDERPIN_BALANCE.
"""

import http.server
import sys
import threading

from administration import buckets, services, slow, users
from browser import KEYS, Browser
from comfort import keyboard, looks, many_keys
from page import BASE, HOSTILE, clean, key_at, redis


def empty(browser):
    """Every part, with nothing to show."""
    redis("FLUSHALL")
    browser.go(BASE)
    browser.sees("Healthy")
    for text in ["n1", "n3", "the coordination tree", "Requests"]:
        browser.sees(text, "main")
    browser.sees("n3", ".charts")
    browser.sees("ms", ".charts .chart:nth-child(2) .y-axis")
    for part, text in [
        ("keys", "0 keys in total"), ("tree", "of 1 children"), ("locks", "No lock is held."), ("ids", "default"),
        ("buckets", "only the sixteen databases"), ("services", "No balancer"), ("slow", "Threshold"),
        ("users", "Nothing was refused."), ("console", "Command"),
    ]:
        browser.find(f"nav a[href='#/{part}']").click()
        browser.sees(text, "main")


def edit_a_list_that_moves(browser):
    redis("RPUSH", "moving", "first", "second")
    for pops, shown in [(1, "it has changed"), (0, "edited")]:
        browser.go(key_at("moving"))
        browser.ask("POST", "/refresh", {})
        browser.find("button[aria-label='Edit 0']").click()
        redis("LPOP", "moving", pops)
        browser.find("td form textarea").write("edited")
        browser.find("td form button").click()
        browser.sees(shown)
        expected = ["second" if pops else "edited"]
        browser.until("the list", lambda it=expected: redis("LRANGE", "moving", 0, -1) == it)
    redis("DEL", "moving")


def values(browser):
    """Each type is made, changed and removed, and the cluster has it so."""
    browser.go(f"{BASE}/#/keys?new=")
    browser.field("Name").write("greeting")
    browser.field("value").write("hello")
    browser.button("Create").click()
    browser.field("Value").write("hello, world")
    browser.sees("underpin.cas greeting".upper().replace("GREETING", "greeting"), "#command-text")
    browser.button("Save").click()
    browser.sees("done", "#command-result")
    assert redis("GET", "greeting") == "hello, world"

    redis("HSET", "user:7", "name", "Ada", "visits", "12")
    redis("RPUSH", "queue", "first", "second")
    redis("SADD", "tags", "red")
    redis("ZADD", "ranks", "1.5", "ann")
    redis("XADD", "events", "1-1", "what", "login")
    edit_a_list_that_moves(browser)
    browser.go(key_at("user:7"))
    browser.field("field").write("city")
    browser.field("value").write("London")
    browser.button("Add").click()
    browser.sees("London", "main table")
    browser.field("field").write("name")
    browser.button("Add").click()
    browser.sees("that exists already")
    browser.find("button[aria-label='Edit visits']").click()
    browser.find("td form textarea").write("13")
    browser.find("td form button").click()
    browser.until("the field", lambda: redis("HGET", "user:7", "visits") == "13")
    browser.find("button[aria-label='Remove name']").click()
    browser.sees("HDEL user:7 name", "dialog")
    browser.button("Yes", "//dialog").click()
    browser.until("the field's end", lambda: redis("HGETALL", "user:7") == ["visits", "13", "city", "London"])
    for key, fields, read, expected in [
        ("queue", {"value": "third"}, ["LRANGE", "queue", 0, -1], ["first", "second", "third"]),
        ("tags", {"member": "blue"}, ["SCARD", "tags"], 2),
        ("ranks", {"score": "0.5", "member": "bob"}, ["ZRANGE", "ranks", 0, -1], ["bob", "ann"]),
        ("events", {"field": "what", "value": "logout"}, ["XLEN", "events"], 2),
    ]:
        browser.go(key_at(key))
        for name, text in fields.items():
            browser.field(name).write(text)
        browser.button("Add").click()
        browser.until(f"{key} to grow", lambda: redis(*read) == expected)
    browser.go(key_at("ranks"))
    browser.find("button[aria-label='Edit ann']").click()
    browser.find("td form textarea").write("2.5")
    browser.find("td form button").click()
    browser.until("the score", lambda: redis("ZSCORE", "ranks", "ann") == "2.5")
    browser.go(key_at("queue"))
    browser.button("Remove the first").click()
    redis("LPOP", "queue")
    browser.button("Yes", "//dialog").click()
    browser.sees("it has changed")
    browser.button("Remove the last").click()
    browser.button("Yes", "//dialog").click()
    browser.until("the item's end", lambda: redis("LRANGE", "queue", 0, -1) == ["second"])
    browser.go(key_at("tags"))
    browser.find("summary").click()
    browser.button("Delete the key").click()
    browser.button("Yes", "//dialog").click()
    browser.until("the key's end", lambda: redis("EXISTS", "tags") == 0)


def names(browser):
    """Names that would be more than text stay text, in every place that shows them."""
    for name in HOSTILE:
        redis("HSET", name, name, name)
        redis("LOCK.ACQUIRE", name, name, 60_000)
    redis("SET", {"base64": "//4A"}, {"base64": "AP8="})
    browser.go(f"{BASE}/#/keys?match=*")
    browser.sees(HOSTILE[0], "main .list")
    browser.sees("\\xff\\xfe\\x00", "main .list")
    browser.sees("two\\nlines\\u{202e}turned", "main .list")
    for name in HOSTILE:
        browser.go(key_at(name))
        browser.sees("hash, about", "main")
        browser.sees("Edit", "main table")
    browser.go(key_at({"base64": "//4A"}))
    field = browser.field("Value")
    assert browser.js("return document.querySelector('main form textarea.large').value") == "\\x00\\xff"
    field.write("\\xff\\n")
    browser.button("Save").click()
    browser.until("the bytes", lambda: redis("GET", {"base64": "//4A"}) == {"base64": "/wo="})
    browser.go(f"{BASE}/#/locks")
    browser.sees(HOSTILE[0], "main table")
    browser.sees(f"{len(HOSTILE)} locks", "main")


def others(browser):
    """The tree, ids, the console; and a way through the page without a mouse."""
    browser.go(f"{BASE}/#/tree")
    browser.field("Name").write("app")
    browser.button("Create a child").click()
    browser.sees("app", "main .list")
    browser.go(f"{BASE}/#/tree?path=/app")
    browser.field("Data").write("<b>configured</b>")
    browser.button("Save").click()
    browser.sees("version 1", "main")
    browser.sees("underpin tree set /app '<b>configured</b>' --version 0", "#command-text")
    browser.button("Delete this node").click()
    browser.button("Yes", "//dialog").click()
    browser.sees("of 1 children", "main")
    browser.go(f"{BASE}/#/ids")
    browser.button("New ID").click()
    made = browser.until("an id", lambda: browser.js("return document.querySelector('main pre').textContent"))
    browser.field("ID").write(made)
    browser.button("Explain").click()
    browser.sees("worker", "main pre")
    browser.go(f"{BASE}/#/console")
    browser.field("Command").type('HSET typed "a b" 1' + KEYS["enter"])
    browser.sees("(integer) 1", "#answers")
    browser.field("Command").type("NONSENSE" + KEYS["enter"])
    browser.sees("unknown command", "#answers")
    browser.go(f"{BASE}/#/keys?match=*")
    browser.sees("in total", "main")
    browser.find("body").type("/")
    assert browser.js("return document.activeElement.type") == "search"
    browser.find(".list a").type(KEYS["down"])
    active = "return document.activeElement.textContent"
    second = browser.js("return document.querySelectorAll('.list a')[1].textContent")
    assert browser.js(active) == second
    browser.find(".list li:nth-child(2) a").type(KEYS["enter"])
    browser.sees("about", "main")
    assert browser.js(active) == second, "who goes on with the keyboard is where it was"


class Foreign(http.server.BaseHTTPRequestHandler):
    """A page of somebody else that tries to change what the cluster has."""

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<title>foreign</title>")

    def log_message(self, *_):
        pass


def foreigners(browser):
    server = http.server.HTTPServer(("127.0.0.1", 0), Foreign)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    browser.go(f"http://127.0.0.1:{server.server_port}/")
    script = """
        const [url, done] = arguments, body = '["SET", "greeting", "owned"]';
        const kinds = ['text/plain', 'application/json', 'application/x-www-form-urlencoded'];
        const ask = (mode) => (kind) => fetch(url, {method: 'POST', mode, body, headers: {'Content-Type': kind}})
            .then((answer) => answer.type, () => 'refused');
        Promise.all([...kinds.map(ask('cors')), ...kinds.map(ask('no-cors'))]).then(done);
    """
    told = browser.ask("POST", "/execute/async", {"script": script, "args": [f"{BASE}/v1/redis"]})
    assert set(told) <= {"refused", "opaque"}, told
    assert redis("GET", "greeting") == "hello, world"
    server.shutdown()
    browser.complaints(), browser.requests()  # Of that page, not of ours.


with Browser() as browser:
    if len(sys.argv) > 2:
        browser.go(BASE)
        browser.sees(f"{sys.argv[2]} is down", "#problems")
        browser.sees("start it again: underpin server", "#problems")
        browser.sees("n3\tdown", "main table")
        browser.sees(f"all nodes except {sys.argv[2]}", "#coverage")
        browser.sees("1 warning", "#health")
        clean(browser)
    else:
        for part in [empty, values, names, others, buckets, services, slow, users, keyboard, looks, many_keys]:
            part(browser)
            clean(browser)
            print(part.__name__, "done")
        foreigners(browser)
        print("foreigners done")
