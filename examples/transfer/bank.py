"""A bank with a database of its own. It takes part in transfers in four ways.

Every route takes JSON. An `amount` is negative for the payer and positive for the payee.
"""

import argparse
import contextlib
import json
import queue
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from underpin.transactions import Barrier, Call, Failure, Inbox, Outbox, Xa, http_reply

barrier, inbox, outbox, xa = Barrier(), Inbox(), Outbox(), Xa()


def connect(url: str) -> Any:
    if url.startswith("postgres"):
        import psycopg

        return psycopg.connect(url, autocommit=True)
    import pymysql

    parts = urlsplit(url)
    return pymysql.connect(
        host=parts.hostname,
        port=parts.port or 3306,
        user=unquote(parts.username or ""),
        password=unquote(parts.password or ""),
        database=parts.path[1:],
        autocommit=True,
        # Setting up TLS takes far longer than a transfer, and XA needs a connection for each.
        ssl_disabled=parts.hostname in ("127.0.0.1", "localhost"),
    )


def change(db: Any, account: str, balance: int, frozen: int = 0, check: bool = True) -> None:
    """Add to an account's two columns. With `check`, refuse an overdraft or an unknown account."""
    with db.cursor() as cursor:
        cursor.execute("SELECT balance FROM accounts WHERE name = %s FOR UPDATE", (account,))
        row = cursor.fetchone()
        if check and row is None:
            raise Failure(f"there is no account {account}")
        if check and balance < 0 and row[0] + balance < 0:
            raise Failure(f"{account} has only {row[0]}")
        cursor.execute(
            "UPDATE accounts SET balance = balance + %s, frozen = frozen + %s WHERE name = %s",
            (balance, frozen, account),
        )


def saga(db: Any, call: Call, body: dict[str, Any]) -> None:
    """The action moves the money at once, and the compensation moves it back."""
    forward = call.op == "action"
    amount = body["amount"] if forward else -body["amount"]
    barrier.run(db, call, lambda db: change(db, body["account"], amount, check=forward))


def tcc(db: Any, call: Call, body: dict[str, Any]) -> None:
    """The try freezes the payer's money, and the payee gets it only with the confirm."""
    debit, credit = max(-body["amount"], 0), max(body["amount"], 0)
    changes = {"try": (-debit, debit), "confirm": (credit, -debit), "cancel": (debit, -debit)}
    balance, frozen = changes[call.op]
    barrier.run(db, call, lambda db: change(db, body["account"], balance, frozen, call.op == "try"))


def two_phase(db: Any, call: Call, body: dict[str, Any]) -> None:
    """The database keeps the change prepared, and the account locked, until the decision."""
    if call.op == "action":
        xa.prepare(db, call, lambda db: change(db, body["account"], body["amount"]))
    else:
        xa.finish(db, call)


def send(db: Any, transfer: dict[str, Any]) -> None:
    """Debit the payer, and add a message for the payee's bank in the same local transaction."""

    def debit(db: Any) -> None:
        change(db, transfer["payer"], -transfer["amount"])
        outbox.add(db, "credit", transfer["payee"], transfer)

    # The inbox also makes it safe for the client to repeat its request.
    inbox.handle(db, transfer["id"], debit)


def receive(db: Any, topic: str, message_id: str, transfer: dict[str, Any]) -> None:
    """Credit the payee. If that is impossible, send the money back with another message."""
    if topic == "refund":
        inbox.handle(db, message_id, lambda db: change(db, transfer["payer"], transfer["amount"]))
        return
    inbox.handle(
        db,
        message_id,
        lambda db: change(db, transfer["payee"], transfer["amount"]),
        compensate=lambda db, failure: outbox.add(db, "refund", transfer["payer"], transfer),
    )


class Bank(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, port: int, url: str) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.url = url
        self.idle: queue.SimpleQueue[Any] = queue.SimpleQueue()

    @contextlib.contextmanager
    def connection(self) -> Iterator[Any]:
        """Lend a connection. One that has failed, or that XA has closed, is not used again."""
        try:
            db = self.idle.get_nowait()
        except queue.Empty:
            db = connect(self.url)
        yield db
        if getattr(db, "open", True):
            self.idle.put(db)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Bank

    def do_GET(self) -> None:
        with self.server.connection() as db, db.cursor() as cursor:
            cursor.execute("SELECT name, balance, frozen FROM accounts ORDER BY name")
            rows = cursor.fetchall()
        self.reply(200, {name: {"balance": free, "frozen": frozen} for name, free, frozen in rows})

    def do_POST(self) -> None:
        url = urlsplit(self.path)
        text = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            body = json.loads(text or "{}")
            with self.server.connection() as db:
                if url.path == "/send":
                    send(db, body)
                elif url.path.startswith("/messages/"):
                    topic = url.path.removeprefix("/messages/")
                    receive(db, topic, self.headers["Underpin-Message-Id"], body)
                else:
                    branch = {"/saga": saga, "/tcc": tcc, "/xa": two_phase}[url.path]
                    branch(db, Call.from_query(dict(parse_qsl(url.query))), body)
        except Exception as error:
            self.log_error("%s: %r", self.path, error)
            self.reply(*http_reply(error))
        else:
            self.reply(*http_reply(None))

    def reply(self, status: int, body: object) -> None:
        data = json.dumps(body).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--database", required=True, help="a mysql:// or postgresql:// URL")
    parser.add_argument("--port", type=int, required=True)
    parser.add_argument("accounts", nargs="*", metavar="NAME=BALANCE", help="accounts to open")
    arguments = parser.parse_args()
    bank = Bank(arguments.port, arguments.database)
    with bank.connection() as db, db.cursor() as cursor:
        barrier.create_table(db)
        inbox.create_table(db)
        cursor.execute(
            "CREATE TABLE IF NOT EXISTS accounts "
            "(name VARCHAR(40) PRIMARY KEY, balance BIGINT NOT NULL, frozen BIGINT NOT NULL)"
        )
        cursor.execute("SELECT name FROM accounts")
        existing = {name for (name,) in cursor.fetchall()}
        for name, balance in (account.split("=") for account in arguments.accounts):
            if name not in existing:
                cursor.execute("INSERT INTO accounts VALUES (%s, %s, 0)", (name, int(balance)))
    bank.serve_forever()


if __name__ == "__main__":
    main()
