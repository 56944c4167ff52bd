"""Transfers between accounts, each with a row in a ledger.

Every snapshot must hold the same total and every transfer that was acknowledged before it began.
In the end the ledger has all acknowledged transfers and no refused one, and explains each balance.
"""

import contextlib
import functools
import itertools
import random
import time
from collections.abc import Callable
from typing import Any

import pymysql
from harness import HOSTS, answered, check, eventually, failed, mysql, peace, run

ACCOUNTS, BALANCE = 10, 1000
# With these errors from COMMIT, the server says that the transaction has had no effect.
REFUSED = {1205, 1213, 1297}

ids = itertools.count(1)
acknowledged: list[int] = []
in_doubt: set[int] = set()


def rows(db: pymysql.Connection, statement: str, *values: Any) -> list[Any]:
    with db.cursor() as cursor:
        cursor.execute(statement, values or None)
        return list(cursor.fetchall())


def prepare() -> None:
    with mysql(0) as db:
        rows(db, "CREATE DATABASE IF NOT EXISTS bank")
        rows(db, "USE bank")
        rows(db, "CREATE TABLE IF NOT EXISTS accounts (id INT PRIMARY KEY, balance INT)")
        rows(db, "CREATE TABLE IF NOT EXISTS ledger (id INT PRIMARY KEY, a INT, b INT, sum INT)")
        for account in range(ACCOUNTS):
            rows(db, "INSERT IGNORE INTO accounts VALUES (%s, %s)", account, BALANCE)


def transfer(db: pymysql.Connection) -> None:
    number, amount = next(ids), random.randint(1, 50)
    source, target = random.sample(range(ACCOUNTS), 2)
    rows(db, "BEGIN")
    # Reading and then writing the value loses an update if a lock is lost unnoticed.
    for account, change in sorted([(source, -amount), (target, amount)]):
        [(balance,)] = rows(db, "SELECT balance FROM accounts WHERE id = %s FOR UPDATE", account)
        rows(db, "UPDATE accounts SET balance = %s WHERE id = %s", balance + change, account)
    rows(db, "INSERT INTO ledger VALUES (%s, %s, %s, %s)", number, source, target, amount)
    in_doubt.add(number)
    try:
        rows(db, "COMMIT")
    except pymysql.Error as error:
        if error.args[0] in REFUSED:
            in_doubt.remove(number)
        raise
    acknowledged.append(number)


def audit(db: pymysql.Connection) -> None:
    last = acknowledged[-1:]
    rows(db, "BEGIN")
    half = "SELECT SUM(balance) FROM accounts WHERE id %% 2 = %s"
    total = sum(rows(db, half, rest)[0][0] for rest in (0, 1))
    check("snapshots", total == ACCOUNTS * BALANCE, f"a snapshot has the total {total}")
    for number in last:
        found = rows(db, "SELECT id FROM ledger WHERE id = %s", number)
        check("fresh reads", bool(found), f"a later snapshot lacks transfer {number}")
    rows(db, "COMMIT")


def work(node: int, step: Callable[[pymysql.Connection], None]) -> None:
    """Stays with one node, so that a node which is cut off keeps its clients."""
    db, is_done = None, False
    while not is_done:
        is_last = peace.is_set()
        try:
            db = db or mysql(node, database="bank", read_timeout=20, connect_timeout=5)
            step(db)
            answered()
            is_done = is_last
        except pymysql.Error as error:
            failed(error.args[0], unknown=error.args[0] in (1180, 2013))
            if db:
                with contextlib.suppress(pymysql.Error):
                    db.close()
            db = None
        time.sleep(0.02)


def finish() -> None:
    def read() -> tuple[list[Any], list[Any]]:
        with mysql(0, database="bank") as db:
            rows(db, "BEGIN")
            return rows(db, "SELECT * FROM ledger"), rows(db, "SELECT * FROM accounts")

    ledger, accounts = eventually(read)
    stored = {row[0] for row in ledger}
    lost, refused = set(acknowledged) - stored, stored - in_doubt
    check("transfers", not lost, f"acknowledged transfers are lost: {lost}", len(acknowledged))
    check("transfers", not refused, f"refused transfers have happened: {refused}", 0)
    expected = dict.fromkeys(range(ACCOUNTS), BALANCE)
    for _, source, target, amount in ledger:
        expected[source] -= amount
        expected[target] += amount
    check("balances", dict(accounts) == expected, f"{accounts} is not {expected}", ACCOUNTS)


eventually(prepare)
steps = itertools.product(range(len(HOSTS)), (transfer, audit))
run([functools.partial(work, node, step) for node, step in steps], finish)
