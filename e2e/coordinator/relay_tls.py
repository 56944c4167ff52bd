"""`underpin outbox` with databases whose certificates are for 127.0.0.1."""

import contextlib
import os
import select
import socket
import socketserver
import tempfile
import threading
import unittest
from pathlib import Path
from urllib.parse import quote, urlsplit

from relay import Fixture
from support import underpin, until

USAGE, UNAVAILABLE = 2, 3


class Forwarder(socketserver.ThreadingTCPServer):
    """Leads to a database from an address that its certificate lacks, and records the traffic."""

    daemon_threads = True

    def __init__(self, url):
        super().__init__(("127.0.0.2", 0), Forward)
        self.port, self.traffic = urlsplit(url).port, b""
        self.url = url.replace(f"127.0.0.1:{self.port}", f"127.0.0.2:{self.server_address[1]}")
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()


class Forward(socketserver.BaseRequestHandler):
    def handle(self):
        database = socket.create_connection(("127.0.0.1", self.server.port))
        other = {self.request: database, database: self.request}
        with database, contextlib.suppress(ConnectionError):
            while data := (source := select.select(other, [], [])[0][0]).recv(65536):
                self.server.traffic += data
                other[source].sendall(data)


def new_authority(test):
    """The file of a new authority. `db.pem` and `db.key` beside it are for 127.0.0.1."""
    folder = tempfile.TemporaryDirectory()
    test.addCleanup(folder.cleanup)
    underpin("cert", "create", "db", "127.0.0.1", "--directory", folder.name)
    return Path(folder.name) / "ca.pem"


class Tls(Fixture):
    """The options have the names that the database's own client gives them."""

    mode_option, ca_option = "ssl-mode", "ssl-ca"
    disable, require, verify_ca, verify_full = (
        "DISABLED",
        "REQUIRED",
        "VERIFY_CA",
        "VERIFY_IDENTITY",
    )

    def setUp(self):
        super().setUp()
        self.url, self.ca = os.environ[self.variable], self.authority()
        self.forwarder = Forwarder(self.url)
        self.addCleanup(self.forwarder.server_close)
        self.addCleanup(self.forwarder.shutdown)

    def authority(self):
        return Path(os.environ[self.variable.replace("_URL", "_CA")])

    def with_options(self, url, mode=None, ca=None):
        options = {self.mode_option: mode, self.ca_option: ca and quote(str(ca))}
        query = "&".join(f"{name}={value}" for name, value in options.items() if value)
        return f"{url}?{query}" if query else url

    def ask(self, url, mode=None, ca=None, code=0):
        url = self.with_options(url, mode, ca)
        return underpin("outbox", "status", "--database", url, "--table", self.table, code=code)

    def test_the_relay_delivers_over_a_verified_connection(self):
        self.source[1] = self.with_options(self.url, self.verify_full, self.ca)
        self.relay()
        self.outbox.add(self.db, "paid", "a", 7)
        until("the row", lambda: self.delivered() == [7])

    def test_traffic_is_encrypted_unless_tls_is_disabled(self):
        for mode in [None, self.require, self.disable]:
            self.ask(self.forwarder.url, mode)
            self.assertEqual(self.table.encode() in self.forwarder.traffic, mode == self.disable)

    def test_a_certificate_of_another_authority_is_refused(self):
        other = new_authority(self)
        for mode in [None, self.require, self.verify_ca, self.verify_full]:
            self.ask(self.url, mode, self.ca)
            said = self.ask(self.url, mode, other, UNAVAILABLE)
            self.assertIn("invalid peer certificate", said)
        self.assertIn("UnknownIssuer", self.ask(self.url, self.verify_full, code=UNAVAILABLE))

    def test_a_certificate_for_another_host_is_refused(self):
        said = self.ask(self.forwarder.url, self.verify_full, self.ca, UNAVAILABLE)
        self.assertIn("not valid for name", said)
        self.assertNotIn(self.table.encode(), self.forwarder.traffic)

    def test_wrong_options_are_reported(self):
        self.assertIn(self.mode_option, self.ask(self.url, "verify", code=USAGE))
        missing = self.ca.with_name("missing.pem")
        self.assertIn("missing.pem", self.ask(self.url, self.verify_ca, missing, USAGE))
        self.assertIn("sslkey", self.ask(f"{self.url}?sslcert={self.ca}", code=USAGE))


class MariaDb(Tls, unittest.TestCase):
    variable = "UNDERPIN_MARIADB_URL"

    def test_mariadbs_own_option_verifies(self):
        url = self.url + "?ssl-verify-server-cert=true"
        self.assertIn("UnknownIssuer", self.ask(url, code=UNAVAILABLE))


class Postgres(Tls, unittest.TestCase):
    variable = "UNDERPIN_POSTGRES_URL"
    mode_option, ca_option = "sslmode", "sslrootcert"
    disable, require, verify_ca, verify_full = "disable", "require", "verify-ca", "verify-full"

    def test_verify_ca_takes_any_name(self):
        self.ask(self.forwarder.url, self.verify_ca, self.ca)

    def test_a_question_mark_in_the_password_hides_no_option(self):
        url = self.url.replace("@", ":a?b@")
        self.assertIn("UnknownIssuer", self.ask(url, self.verify_full, code=UNAVAILABLE))

    def test_the_server_sees_the_clients_certificate(self):
        self.db.execute(f"ALTER SYSTEM SET ssl_ca_file = '{self.ca}'")
        self.db.execute("SELECT pg_reload_conf()")
        until("the setting", lambda: self.connect().execute("SHOW ssl_ca_file").fetchone()[0])
        self.source[1] += f"?sslcert={self.ca.parent}/db.pem&sslkey={self.ca.parent}/db.key"
        self.relay()
        names = self.db.execute("SELECT client_dn FROM pg_stat_ssl").fetchall()
        self.assertIn(("/CN=db",), names)


if __name__ == "__main__":
    unittest.main()
