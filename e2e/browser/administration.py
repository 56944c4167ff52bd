"""The parts of the page for those who run a cluster: buckets, services, slow commands, users."""

import os
import subprocess
import tempfile

from page import HOSTILE, agree, count, fill, key_at, redis, visit


def buckets(browser):
    """Each kind is made, and its keys are changed. What is meant for a dropped bucket reaches no other."""
    for kind, db in [("leaderless", 1000), ("paxos", 3000), ("ordered", 10000), ("sharded", 5000)]:
        visit(browser, "buckets")
        browser.field("Name").write(kind)
        browser.find(f"option[value={kind}]").click()
        browser.button("Create").click()
        browser.find(f"a[href='#/keys?db={db}']")
        redis("HSET", "cart", "milk", 1, db=db)
        visit(browser, f"keys?db={db}&new=")
        browser.sees(kind, "main select")
        fill(browser, {"Name": "greeting", "value": "a"})
        browser.button("Create").click()
        browser.field("Value").write("b")
        browser.button("Save").click()
        browser.until(f"the value in {kind}", lambda: redis("GET", "greeting", db=db) == "b")
        browser.find(".list a[href*=cart]").click()
        browser.sees("milk", "main table")
    redis("UNDERPIN.PUT", "greeting", "sibling", "", db=1000)
    browser.go(key_at("greeting", db=1000))
    browser.sees("sibling", "main table")
    redis("UNDERPIN.BUCKET", "DROP", "leaderless")
    assert len(redis("UNDERPIN.BUCKET", "LIST")) == 3
    browser.find("summary").click()
    browser.button("Delete the key").click()
    browser.button("Yes", "//dialog").click()
    browser.find("#command-result.bad")
    assert redis("EXISTS", "greeting") == 1

    visit(browser, "buckets?name=sharded")
    browser.until("eight shards", lambda: count(browser, "tbody tr") == 8)
    browser.field("To nodes").write("n1, n2, n3")
    browser.button("Move").click()
    browser.sees("done", "#command-result")
    visit(browser, "buckets?name=ordered")
    browser.field("From key").write("d")
    browser.button("Split").click()
    browser.button("Yes", "//dialog").click()
    browser.until("two shards", lambda: count(browser, "tbody tr") == 2)
    visit(browser, "buckets")
    agree(browser, "Drop paxos")
    browser.until("two buckets", lambda: len(redis("UNDERPIN.BUCKET", "LIST")) == 2)


def services(browser):
    """What a real balancer is told is on the page, and what is done there reaches the balancer."""
    underpin, server = os.environ["UNDERPIN_BIN"], os.environ["UNDERPIN_ENDPOINT"]

    def service(*words):
        return subprocess.run([underpin, "service", *words], capture_output=True, text=True)

    with tempfile.NamedTemporaryFile("w", suffix=".toml") as config:
        print(f'api = "{os.environ["UNDERPIN_BALANCE"]}"\nshare = "edge"', file=config, flush=True)
        with subprocess.Popen([underpin, "balance", "--config", config.name]) as balancer:
            try:
                add = ["add", "web", server, "--id", "one", "--zone", HOSTILE[0]]
                browser.until("the balancer", lambda: service(*add).returncode == 0)
                browser.until("its share", lambda: redis("EXISTS", "balance:edge"))
                redis("HSET", "balance:edge", "of a later version", "{")
                redis("LOCK.ACQUIRE", "balance:address:10.0.0.100", "first", 600_000)
                visit(browser, "services")
                for text in [f"one at {server}", HOSTILE[0], "10.0.0.100\tfirst"]:
                    browser.sees(text, "main")
                agree(browser, "Drain one of web")
                browser.until("a drained server", lambda: "drained" in service("list").stdout)
                browser.button("Take back").click()
                browser.until("its return", lambda: "drained" not in service("list").stdout)
            finally:
                balancer.kill()


def slow(browser):
    """With a threshold of a microsecond every write is slow."""
    visit(browser, "slow")
    browser.field("Threshold").write("0.001")
    browser.button("Set").click()
    browser.sees("done", "#command-result")
    redis("SET", "tardy", "<img src=x>")
    browser.button("Refresh").click()
    browser.sees("SET tardy '<img src=x>'", "main table")
    redis("CONFIG", "SET", "slowlog-log-slower-than", 0)
    redis("SLOWLOG", "RESET")
    visit(browser, "")
    browser.sees("The charts cover all nodes.", "#coverage")
    visit(browser, "slow")
    logged = {words[0] for _, _, _, words, *_ in redis("SLOWLOG", "GET", 128)}
    assert not logged & {"UNDERPIN.STATUS", "UNDERPIN.BUCKET", "UNDERPIN.SHARD"}, logged
    redis("CONFIG", "SET", "slowlog-log-slower-than", -1)
    browser.button("Clear").click()
    browser.button("Yes", "//dialog").click()
    browser.sees("No command was slow.", "main")


def users(browser):
    redis("ACL", "SETUSER", HOSTILE[1], f"~{HOSTILE[1]}")
    visit(browser, "users")
    browser.sees(f"~{HOSTILE[1]}", "main table")
    fill(browser, {"Name": "bob", "Password": "sesame", "Rules": "+nonsense"})
    browser.button("Create").click()
    browser.sees("+nonsense", "#command-result.bad")
    browser.field("Rules").write("~b:* +get")
    browser.sees("ACL SETUSER bob on '~b:*' +get resetpass '>PASSWORD'", "#command-text")
    browser.button("Create").click()
    browser.sees("~b:* -@all +get", "main table")
    assert redis("AUTH", "bob", "sesame") == "OK"
    agree(browser, "Turn off bob")
    browser.button("Turn on", "//tr[td='bob']")
    agree(browser, "Delete bob")
    browser.until("bob's end", lambda: "bob" not in redis("ACL", "USERS"))
