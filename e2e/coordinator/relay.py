"""`underpin outbox` with MariaDB and PostgreSQL."""

import json
import os
import signal
import subprocess
import threading
import unittest
import urllib.request

import redis
from bank import connect
from support import NODES, Participant, gid, underpin, until
from underpin.transactions import Outbox


class Fixture:
    """An outbox table in the database that the environment's `variable` names."""

    def setUp(self):
        self.table = f"outbox_{gid()[:8]}"
        self.source = ["--database", os.environ[self.variable], "--table", self.table]
        self.outbox, self.db = Outbox(self.table), self.connect()
        self.service = Participant()
        self.addCleanup(self.service.close)
        for _ in range(2):
            underpin("outbox", "init", *self.source)

    def connect(self):
        db = connect(os.environ[self.variable])
        self.addCleanup(db.close)
        return db

    def relay(self, *words, to=None, says="relaying"):
        to = to or self.service.url + "/{topic}"
        command = [os.environ["UNDERPIN_BIN"], "outbox", "relay", *self.source, "--to", to, *words]
        process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
        self.addCleanup(lambda: (process.kill(), process.communicate()))
        self.assertIn(says, process.stderr.readline())
        return process

    def delivered(self, path="/paid"):
        return [json.loads(call["body"]) for call in self.service.calls if call["path"] == path]

    def status(self):
        return json.loads(underpin("outbox", "status", "--json", *self.source))


class Relay(Fixture):
    def test_a_row_that_commits_after_a_higher_id_is_not_lost(self):
        self.relay()
        slow = self.connect()
        slow.cursor().execute("BEGIN")
        self.outbox.add(slow, "paid", "a", "early id")
        message_id = self.outbox.add(self.db, "paid", "b é\n", "late id 🙂")
        until("the later row", lambda: self.delivered() == ["late id 🙂"])
        slow.cursor().execute("COMMIT")
        until("the earlier row", lambda: self.delivered() == ["late id 🙂", "early id"])
        headers = self.service.calls[0]["headers"]
        self.assertEqual(
            (headers["Underpin-Message-Id"], headers["Underpin-Key"]), (message_id, "b%20%C3%A9%0A")
        )

    def test_a_waiting_key_keeps_its_order_and_blocks_no_other_through_a_failover(self):
        self.service.answers["/slow"] = lambda call: (503, "")
        self.outbox.add(self.db, "slow", "a", 0)
        for number in range(300):
            self.outbox.add(self.db, "paid", "a", number)
        self.outbox.add(self.db, "other", "b", 0)
        first = self.relay("--max-failures", "1")
        self.relay(says="standing by")
        until(
            "the other key", lambda: self.delivered("/other") and len(self.delivered("/slow")) > 1
        )
        self.assertEqual(self.delivered(), [])
        first.kill()
        del self.service.answers["/slow"]
        until("an empty table", lambda: self.status()["pending"] == 0)
        self.assertEqual((self.delivered(), self.status()["set_aside"]), (list(range(300)), 0))

    def test_a_frozen_relay_is_replaced_and_does_not_go_on_with_its_batch(self):
        thawed = threading.Event()
        self.addCleanup(thawed.set)
        self.service.answers["/first/paid"] = lambda call: (thawed.wait() and 200, "")
        for number in range(5):
            self.outbox.add(self.db, "paid", "a", number)
        words = ["--lease-ms", "2000", "--timeout-ms", "300000"]
        first = self.relay(*words, to=self.service.url + "/first/{topic}")
        until("the first delivery", lambda: self.service.calls)
        first.send_signal(signal.SIGSTOP)
        self.relay(says="relay")
        until("an empty table", lambda: len(self.delivered()) >= 5 and not self.status()["pending"])
        first.send_signal(signal.SIGCONT)
        thawed.set()
        self.assertIn("lease on the table is lost", first.stderr.readline())
        self.assertIn("standing by", first.stderr.readline())
        self.assertEqual((self.delivered("/first/paid"), self.delivered()), ([0], [0, 1, 2, 3, 4]))

    def test_a_row_that_can_never_be_delivered_is_set_aside(self):
        self.service.answers = {"/bad": lambda call: (422, "no"), "/crash": lambda call: (500, "")}
        for topic in ["bad", "crash", "paid"]:
            self.outbox.add(self.db, topic, "a", topic)
        self.relay("--max-failures", "2")
        until(
            "the good row", lambda: self.status() == {"pending": 0, "retrying": 0, "set_aside": 2}
        )
        paths = [call["path"] for call in self.service.calls]
        self.assertEqual(paths, ["/bad", "/crash", "/crash", "/paid"])
        self.assertRegex(
            underpin("outbox", "list", "--set-aside", *self.source), r"1 +bad +a +1 +HTTP 422"
        )
        self.service.answers = {}
        underpin("outbox", "discard", "1", *self.source)
        underpin("outbox", "discard", "1", *self.source, code=1)
        underpin("outbox", "retry", "--all", *self.source)
        until("an empty table", lambda: not any(self.status().values()))
        self.assertEqual((len(self.delivered("/bad")), len(self.delivered("/crash"))), (1, 3))

    def test_a_notification_wakes_the_relay_which_appends_to_a_stream(self):
        for url in [
            os.environ["UNDERPIN_REDIS_URL"],
            f"redis://{os.environ['UNDERPIN_ENDPOINT']}/1",
        ]:
            client, mysql = redis.Redis.from_url(url), "POSTGRES" not in self.variable
            words = ["--poll-ms", "300000", "--stream", self.table + ":{topic}"]
            process = self.relay(*words, *(["--wake", url] if mysql else []), to=url, says="relay")
            stream = f"{self.table}:paid"
            for count in [1, 2]:
                self.db.cursor().execute(
                    f"INSERT INTO {self.table} (topic, message_key, payload) "
                    "VALUES ('paid', 'a', '7')"
                )
                if mysql:
                    client.publish(self.table, "")
                until("the entry", lambda c=client, s=stream, n=count: c.xlen(s) == n)
            (_, first), (_, second) = client.xrange(stream)
            self.assertEqual((first[b"key"], first[b"payload"]), (b"a", b"7"))
            self.assertNotEqual(first[b"id"], second[b"id"])
            until("an empty table", lambda: self.status()["pending"] == 0)
            process.kill()

    def test_rows_reach_a_topic_once_and_in_order_although_the_relay_is_killed(self):
        topic, keys = self.table, ["a", "b é"]
        underpin("topic", "create", topic, "--partitions", "1")
        for number in range(60):
            self.outbox.add(self.db, topic, keys[number % 2], number)

        def records():
            url = f"{NODES[0]}/v1/topics/{topic}/partitions/0/records?limit=1000"
            with urllib.request.urlopen(url, timeout=60) as answer:
                return json.load(answer)["records"]

        to = NODES[0] + "/v1/topics/{topic}/outbox"
        first = self.relay(to=to)
        until("the first record", records)
        first.kill()
        self.relay(to=to, says="relay")
        until("all rows", lambda: self.status()["pending"] == 0 and len(records()) >= 60)
        for start, key in enumerate(keys):
            values = [int(one["value"]) for one in records() if one["key"] == key]
            self.assertEqual(values, list(range(start, 60, 2)))

    def test_mistakes_are_reported_at_once(self):
        relay = ["outbox", "relay", *self.source[:2]]
        self.assertIn(
            "outbox init", underpin(*relay, "--table", "none", "--to", self.service.url, code=1)
        )
        self.assertIn("--to", underpin(*relay, "--to", "ftp://127.0.0.1", code=2))
        self.assertIn(
            "table name", underpin(*relay, "--table", "a;b", "--to", self.service.url, code=2)
        )


class WithoutTls:
    def test_a_server_without_tls_is_refused_if_the_url_requires_it(self):
        url = os.environ[self.variable] + "?sslmode=require"
        said = underpin("outbox", "status", "--database", url, "--table", self.table, code=3)
        self.assertRegex(said, "does not (support TLS|have this capability)")


class FromPostgres(Relay, WithoutTls, unittest.TestCase):
    variable = "UNDERPIN_POSTGRES_URL"


class FromMariaDb(Relay, WithoutTls, unittest.TestCase):
    variable = "UNDERPIN_MARIADB_URL"

    def test_a_relay_that_cannot_delete_delivers_nothing(self):
        self.outbox.add(self.db, "paid", "a", 1)
        # A view with DISTINCT refuses DELETE, as a read-only database does.
        cursor, stored = self.db.cursor(), f"{self.table}_rows"
        cursor.execute(f"RENAME TABLE {self.table} TO {stored}")
        cursor.execute(f"CREATE VIEW {self.table} AS SELECT DISTINCT * FROM {stored}")
        self.relay(says="not updatable")
        self.assertEqual(self.delivered(), [])


if __name__ == "__main__":
    unittest.main()
