"""The page stores what was typed, and shows what is stored, for `trust.py`."""

import tempfile
from pathlib import Path

import shop
from browser import KEYS
from page import BASE, count, fill, key_at, redis, visit
from tour_services import column
from views import picture

TEXTS = {
    "family": "👨\u200d👩\u200d👧 ❤\ufe0f\u200d🔥",
    "persian": "می\u200cخواهم",
    "columns": "one\ttwo",
    "windows": "first\r\nsecond",
}
CELLS = "return [...document.querySelectorAll('td.data')].map((it) => it.textContent)"


def enter_in_a_field(browser):
    browser.go(f"{BASE}/#/keys?new=")
    browser.field("value").write("hello")
    browser.field("Name").write("entered" + KEYS["enter"])
    browser.until("the key", lambda: redis("KEYS", "entered*") == ["entered"], 10)
    redis("HSET", "entered:hash", "a", "1")
    browser.go(key_at("entered:hash"))
    fill(browser, {"field": "b", "value": "2" + KEYS["enter"]})
    browser.until("the field", lambda: redis("HGET", "entered:hash", "b") == "2")


def unsaved_edits(browser):
    redis("HSET", "edited", "a", "1", "b", "2")
    browser.go(key_at("edited"))
    for name in "ab":
        browser.find(f"button[aria-label='Edit {name}']").click()
        browser.find(f"//tr[td='{name}']//textarea", "xpath").write(f"new {name}")
    browser.field("field").write("c")
    browser.button("Save", "//tr[td='a']").click()
    browser.until("the first", lambda: "new a" in browser.js(CELLS))
    drafts = "return [...document.querySelectorAll('main textarea')].map((it) => it.value)"
    assert {"new b", "c"} <= set(browser.js(drafts)), browser.js(drafts)
    picture(browser, "unsaved edits")
    browser.button("Save", "//tr[td='b']").click()
    browser.until("both", lambda: redis("HMGET", "edited", "a", "b") == ["new a", "new b"])

    # A draft outlasts a new TTL, but does not overwrite somebody else's value.
    redis("SET", "draft", "old")
    browser.go(key_at("draft"))
    browser.field("Value").write("mine")
    browser.find("summary").click()
    browser.field("Seconds").write("1000" + KEYS["enter"])
    browser.button("Yes", "//dialog").click()
    browser.sees("expires in", "main")
    redis("SET", "draft", "theirs")
    browser.button("Save").click()
    browser.sees("it has changed", "#command-result")
    redis("SET", "draft", "old")
    browser.button("Save").click()
    browser.until("the draft", lambda: redis("GET", "draft") == "mine")


def ordinary_text(browser):
    redis(
        "HSET", "texts", "disguised", "ad\u200dmin", *(it for pair in TEXTS.items() for it in pair)
    )
    browser.go(key_at("texts"))
    browser.sees("family", "main table")
    assert set(TEXTS.values()) <= set(browser.js(CELLS)), browser.js(CELLS)
    assert "ad\\u{200d}min" in browser.js(CELLS)
    browser.find("button[aria-label='Edit windows']").click()
    assert browser.js("return document.activeElement.value") == "first\nsecond"
    picture(browser, "texts")
    browser.find("td textarea").type("!" + KEYS["enter"])
    browser.until("the line end", lambda: redis("HGET", "texts", "windows") == "first\r\nsecond!")


def a_long_record(browser):
    shop.api("/v1/topics", {"name": "long"})
    shop.api("/v1/topics/long/records", {"records": [{"value": "word " * 1000 + "the end"}]})
    visit(browser, "topics?topic=long")
    picture(browser, "long record")
    browser.button("Show all 5,007 characters").click()
    browser.sees("word the end", "main table")


def new_partitions(browser):
    shop.api("/v1/topics", {"name": "growing"})
    shop.api("/v1/topics/growing/records", {"records": [{"value": "before"}]})
    visit(browser, "topics?topic=growing&follow=1")
    browser.sees("before", "main table")
    shop.underpin("topic", "set", "growing", "--partitions=2")
    shop.api("/v1/topics/growing/records", {"records": [{"value": "after", "partition": 1}]})
    browser.until("both records", lambda: column(browser, "value") == ["after", "before"])


def bucket(name):
    redis("ACL", "SETUSER", "default", "accesskey:{}:{}".format(*shop.KEY))
    client = shop.s3()
    client.create_bucket(Bucket=name)
    client.put_object(Bucket=name, Key="b", Body=b"old")
    return client


def deleting_a_file(browser):
    client = bucket("deleting")
    visit(browser, "files?bucket=deleting")
    browser.button("Delete").click()
    browser.sees("Delete b permanently?", "dialog")
    browser.button("No", "//dialog").click()
    client.put_bucket_versioning(Bucket="deleting", VersioningConfiguration={"Status": "Enabled"})
    browser.button("Delete").click()
    browser.sees("it can be restored", "dialog")


def several_uploads(browser):
    client = bucket("uploading")
    visit(browser, "files?bucket=uploading")
    with tempfile.TemporaryDirectory() as folder:
        # The node refuses the second one while the browser is still sending it.
        for name, size in [("a", 1), ("b", 30 << 20), ("c", 3)]:
            Path(folder, name).write_bytes(b"x" * size)
        browser.field("Files").type("\n".join(f"{folder}/{name}" for name in "abc"))
        browser.button("Upload").click()
        browser.until("the outcome", lambda: count(browser, "#command-result.bad"), 60)
    stored = client.list_objects_v2(Bucket="uploading")["Contents"]
    assert [(it["Key"], it["Size"]) for it in stored] == [("a", 1), ("b", 3), ("c", 3)], stored
    first, second, third = column(browser, "upload")
    assert first == third == "uploaded" and second.startswith("not uploaded It exists."), second
    picture(browser, "uploads")
    browser.field("Folder").write("new één" + KEYS["enter"])
    browser.sees("new één", "h1")
    assert client.head_object(Bucket="uploading", Key="new één/")["ContentLength"] == 0


ALL = [
    enter_in_a_field,
    unsaved_edits,
    ordinary_text,
    a_long_record,
    new_partitions,
    deleting_a_file,
    several_uploads,
]
