"""The tests of participants and the relay with MySQL 8.4, MySQL Connector/Python and psycopg2.

MySQL's user has privileges only in one database.
"""

import os
import time
import unittest
from urllib.parse import urlsplit

import mysql.connector
import participants
import psycopg2
import relay
import relay_tls
from bank import connect
from participants import coordinator, sql, xa
from support import until


class InMySql(participants.InMySqlDialect, unittest.TestCase):
    variable = "UNDERPIN_MYSQL_URL"

    def administrator(self):
        return self.connect("UNDERPIN_MYSQL_ROOT_URL")

    def test_recovery_names_the_privilege_that_it_lacks(self):
        with self.assertRaisesRegex(PermissionError, "GRANT XA_RECOVER_ADMIN"):
            xa.recover(self.db, coordinator)


class WithConnector(InMySql):
    def open(self, url):
        parts = urlsplit(url)
        login = {"user": parts.username, "password": parts.password or ""}
        place = {"host": parts.hostname, "port": parts.port, "database": parts.path[1:]}
        return mysql.connector.connect(**login, **place, autocommit=True)


class WithPsycopg2(participants.InPostgres):
    def open(self, url):
        db = psycopg2.connect(url)
        db.autocommit = True
        return db

    def test_a_connection_in_a_with_block_commits_a_branch_and_keeps_its_transactions(self):
        self.prepare()
        db = self.connect()
        db.autocommit = False
        with db:
            for _ in range(2):
                xa.finish(db, self.call("commit", "xa"))
            self.run_op("try", db)
            self.effect("confirm")(db)
            db.rollback()
        self.assertEqual((self.effects(), db.autocommit), (["action", "try"], False))


class FromMySql(relay.Relay, unittest.TestCase):
    variable = "UNDERPIN_MYSQL_URL"

    def test_a_server_with_its_generated_certificate_can_be_required_to_encrypt(self):
        self.source[1] += "?ssl-mode=REQUIRED"
        self.assertEqual(self.status()["pending"], 0)


class LeaseInMySql(relay.Fixture, unittest.TestCase):
    variable = "UNDERPIN_MYSQL_URL"

    def test_a_delivery_that_is_longer_than_the_lease_does_not_cost_it(self):
        self.service.answers["/paid"] = lambda call: (time.sleep(8) or 200, "")
        self.relay("--lease-ms", "5000", "--timeout-ms", "300000")
        self.relay(says="standing by")
        self.outbox.add(self.db, "paid", "a", 7)
        until("the delivery", self.delivered)
        until("an empty table", lambda: time.sleep(1) or not self.status()["pending"])
        self.assertEqual(self.delivered(), [7])


class LeaseInPostgres(LeaseInMySql):
    variable = "UNDERPIN_POSTGRES_URL"


class TlsOfMySql(relay_tls.Tls, unittest.TestCase):
    variable = "UNDERPIN_MYSQL_URL"

    def authority(self):
        ca = relay_tls.new_authority(self)
        self.root = connect(os.environ["UNDERPIN_MYSQL_ROOT_URL"])
        self.addCleanup(self.root.close)
        files = [str(ca.with_name(name)) for name in ["ca.pem", "db.pem", "db.key"]]
        sql(self.root, "SET GLOBAL ssl_ca = %s, GLOBAL ssl_cert = %s, GLOBAL ssl_key = %s", *files)
        sql(self.root, "ALTER INSTANCE RELOAD TLS")
        return ca

    def test_a_user_who_needs_a_certificate_logs_in_with_it(self):
        sql(self.root, "CREATE USER certified IDENTIFIED BY 'pw' REQUIRE X509")
        sql(self.root, "GRANT ALL ON e2e.* TO certified")
        url = self.url.replace("app:", "certified:")
        self.assertIn("Access denied", self.ask(url, code=1))
        self.ask(f"{url}?ssl-cert={self.ca.parent}/db.pem&ssl-key={self.ca.parent}/db.key")


if __name__ == "__main__":
    unittest.main()
