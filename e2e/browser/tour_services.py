"""The views of topics, files and SQL, for `tour.py`. Other clients check each action."""

import json
import re
import time
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest
import shop
from page import BASE, HOSTILE, agree, count, fill, visit


def column(browser, head, rows="tr"):
    script = "return [...document.querySelectorAll(arguments[0])].map((it) => it.innerText)"
    return browser.js(script, f"main {rows} td[data-head='{head}']")


def confirm(browser, name, within="//main"):
    browser.button(name, within).click()
    browser.button("Yes", "//dialog").click()


def shows_keys(browser, numbers):
    expected = [f"order-{number}" for number in numbers]
    browser.until(f"the records {expected}", lambda: column(browser, "key") == expected)


def rates(browser):
    for span_ms in [3_600_000, 86_400_000]:
        answer = shop.api(f"/v1/topics/orders/rates?span_ms={span_ms}")
        per_second = [point["records_per_s"] for point in answer["series"]]
        assert round(sum(per_second) * answer["step_ms"] / 1000) == shop.ORDERS, answer
        assert max(per_second) <= 1.5, "the orders came at one a second"
    assert shop.status_of(f"{BASE}/v1/topics/orders/rates?span_ms=0") == 400
    assert shop.status_of(f"{BASE}/v1/topic-sizes?names={'a,' * 100}") == 400
    visit(browser, "topics?filter=ORDERS")
    browser.until("the size", lambda: column(browser, "records, at most") == [str(shop.ORDERS)])


def records(browser):
    visit(browser, "topics?topic=orders")
    shows_keys(browser, range(599, 549, -1))
    visit(browser, "topics?topic=orders&partition=1&offset=10")
    shows_keys(browser, range(31, 181, 3))
    at = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(shop.FIRST_ORDER_MS // 1000 + 500))
    visit(browser, f"topics?topic=orders&time={at}")
    shows_keys(browser, range(500, 550))
    browser.button("Next page").click()
    shows_keys(browser, range(550, 600))
    visit(browser, "topics?topic=orders")
    browser.field("Filter").write("<IMG")
    browser.button("Show").click()
    shows_keys(browser, [77])
    browser.ask("POST", "/refresh", {})
    browser.sees(HOSTILE[0], "main table")

    subject = shop.api("/subjects/wide-value/versions", {"schema": '"long"'})
    kafka = shop.producer()
    header = b"\0" + subject["id"].to_bytes(4, "big")
    # This is Avro's encoding of 2**60 + 1.
    kafka.produce("clicks", header + b"\x82" + 7 * b"\x80" + b"\x20")
    kafka.flush(30)
    visit(browser, f"topics?topic=clicks&filter={2**60 + 1}")
    browser.sees(f"{2**60 + 1} (schema", "main table")

    visit(browser, "topics?topic=clicks&filter=needle")
    browser.find("label.check input").click()
    kafka.produce("clicks", b"a needle")
    kafka.flush(30)
    browser.sees("a needle", "main table")
    visit(browser, "topics?topic=clicks&part=produce")
    fill(browser, {"Key": "k", "Value": "by hand", "Headers": "from=a=b"})
    browser.button("Produce").click()
    browser.sees("Stored in partition")
    last = [
        json.loads(it)
        for it in shop.underpin("topic", "consume", "clicks", "--json").split("\n")[:-1]
    ]
    assert [it["headers"] for it in last if it["value"] == "by hand"] == [[["from", "a=b"]]]
    visit(browser, "topics?topic=clicks&part=configuration")
    fill(browser, {"Setting": "retention.ms", "Value": "86400000"})
    confirm(browser, "Set")
    browser.sees("86400000", "main table")


def groups(browser):
    path = "/v1/consumer-groups/billing"
    browser.until("a lag", lambda: shop.api(f"{path}/lag")["series"][-1:], seconds=120)
    visit(browser, "topics?group=billing&range=day")
    browser.sees("607 records", ".chart")
    browser.field("Topic").write("orders")
    browser.find("option[value=offset]").click()
    browser.field("Offset").write("150")
    browser.button("Reset").click()
    browser.button("No", "//dialog").click()
    assert shop.api(path)["lag"] == 607
    confirm(browser, "Reset")
    browser.sees("lag 157")


def versions(browser):
    client, place = shop.s3(), {"Bucket": "order-scans", "Key": shop.ODD_KEY}
    visit(browser, "files")
    browser.field("Name").write("media/logs")
    browser.button("Create bucket").click()
    browser.sees("is not the name of a bucket")
    visit(browser, "files?bucket=order-scans")
    browser.sees("Incomplete uploads are still stored")
    browser.find("Show the versions", "link text").click()
    states = ["delete marker", "older", "older"]
    browser.until("the versions", lambda: column(browser, "state") == states)
    confirm(browser, "Remove")
    browser.sees("current", "main table")
    assert client.get_object(**place)["Body"].read() == b"second"
    confirm(browser, "Restore")
    browser.until("a third version", lambda: count(browser, "tbody tr") == 3)
    assert client.get_object(**place)["Body"].read() == b"first"
    browser.find("Incomplete uploads", "link text").click()
    confirm(browser, "Abort")
    browser.sees("no incomplete uploads")
    assert "Uploads" not in client.list_multipart_uploads(Bucket="order-scans")
    # Later steps expect a hidden object and an incomplete upload again.
    client.delete_object(**place)
    client.create_multipart_upload(**place)


def bucket_settings(browser):
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    statement["Resource"] = "arn:aws:s3:::media/text/*"
    public = f"http://127.0.0.1:{shop.PORTS['s3']}/media/text/a"
    visit(browser, "files?bucket=media&part=settings")
    browser.field("Policy").write(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    confirm(browser, "Save policy")
    browser.until("a public object", lambda: shop.status_of(public) == 200)
    confirm(browser, "Delete policy")
    browser.until("a private object", lambda: shop.status_of(public) == 403)
    browser.field("Limit").write("2")
    browser.button("Set quota").click()
    browser.sees("of 2.0 GiB")
    confirm(browser, "Enable")
    browser.sees("Versioning is enabled.")
    assert shop.s3().get_bucket_versioning(Bucket="media")["Status"] == "Enabled"
    # Chromium logs the answer for a bucket without a policy.
    assert [it for it in browser.complaints() if "policy" not in it] == []


def keys_and_links(browser):
    visit(browser, "users?part=keys")
    browser.field("User").write("default")
    browser.button("Create").click()
    key, secret = re.findall("=(.*)", browser.find("main pre").text)
    visit(browser, "files?" + urllib.parse.urlencode({"bucket": "media", "prefix": "a b/"}))
    browser.find("Share", "link text").click()
    fill(browser, {"Access key": key, "Secret": secret})
    browser.button("Create link").click()
    browser.find("textarea[readonly]")
    link = browser.js("return document.querySelector('textarea[readonly]').value")
    with urllib.request.urlopen(link) as answer:
        assert answer.read() == b"shared"
    visit(browser, "users?part=keys")
    assert secret not in browser.js("return document.body.innerHTML")
    agree(browser, f"Delete {key}")
    browser.until("a dead link", lambda: shop.status_of(link) == 403)


def statements(browser):
    sql = shop.mysql()
    for _ in range(3):
        sql.execute("SELECT COUNT(*) FROM orders WHERE item = %s", HOSTILE[0])
    visit(browser, "sql?part=statements&order=rows&filter=count")
    browser.find("//main//a[contains(., 'WHERE `item` = ?')]", "xpath").click()
    browser.button("Explain").click()
    browser.sees("Table scan on orders", "main")
    visit(browser, "sql?part=console&database=shop")
    browser.find("main textarea").write("SELECT 1; DROP TABLE orders")
    browser.button("Explain").click()
    browser.find("main .problem")
    sql.execute("SELECT * FROM orders")


def lock_waits(browser):
    holder, waiter = shop.mysql(), shop.mysql()
    holder.execute("BEGIN")
    holder.execute("UPDATE orders SET total = 1 WHERE id = 5")
    holder.execute("DO GET_LOCK('nightly', 0)")
    waiter.execute("SET innodb_lock_wait_timeout = 600")
    with ThreadPoolExecutor() as pool, holder.connection:
        update = pool.submit(waiter.execute, "UPDATE orders SET total = 2 WHERE id = 5")
        named = pool.submit(shop.mysql().execute, "DO GET_LOCK('nightly', 600)")
        for part, text in [
            ("sql?part=sessions", "SET total = 2"),
            ("requests", "SET total = 2"),
            ("sql?part=locks", "nightly"),
            ("sql?part=locks", "SET total = 2"),
        ]:
            visit(browser, part)
            refresh_until(browser, text)
        agree(browser, f"End session {holder.connection.thread_id()}")
        assert update.result(60) == 1
        named.result(60)
        sleeper = pool.submit(waiter.execute, "SELECT SLEEP(100) FROM orders")
        visit(browser, "requests?filter=sleep")
        refresh_until(browser, "SLEEP(100)")
        confirm(browser, "End")
        with pytest.raises(pymysql.OperationalError):
            sleeper.result(60)


def refresh_until(browser, text):
    def look():
        browser.button("Refresh").click()
        time.sleep(0.3)
        return text in browser.js("return document.querySelector('main').innerText")

    browser.until(text, look)


ALL = [rates, records, groups, versions, bucket_settings, keys_and_links, statements, lock_waits]
