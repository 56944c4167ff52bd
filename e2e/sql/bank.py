"""Transfers between accounts on all nodes, until standard input ends, while nodes are killed.

Every snapshot must add up, an acknowledged transfer must be there in the end and a refused one must
not, and every index must agree with its table, also one that is built meanwhile. It prints a line
for every 20 transfers.
"""

import itertools
import random
import select
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pymysql
from conftest import PORTS, connect, rows, until

ACCOUNTS, BALANCE = 10, 100
# A deadlock or lost locks, a lock wait, and an unavailable cluster: nothing was committed.
REFUSED = {1213, 1205, 1297}
# A commit whose outcome is unknown, and the client's errors for a lost connection.
UNKNOWN = {0, 1180, 2003, 2006, 2013}
ids, acknowledged, refused = itertools.count(1), set(), set()


def transfer(connection):
    number, (source, target) = next(ids), random.sample(range(ACCOUNTS), 2)
    level = random.choice(["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
    try:
        rows(connection, f"SET TRANSACTION ISOLATION LEVEL {level}")
        rows(connection, "BEGIN")
        lock = "" if level == "SERIALIZABLE" else "FOR UPDATE"
        [(balance,)] = rows(connection, f"SELECT balance FROM account WHERE id = {source} {lock}")
        amount = random.randint(0, balance)
        rows(connection, f"UPDATE account SET balance = {balance - amount} WHERE id = {source}")
        rows(connection, f"UPDATE account SET balance = balance + {amount} WHERE id = {target}")
        rows(connection, f"INSERT INTO transfer VALUES ({number}, {source}, {target}, {amount})")
        rows(connection, "COMMIT")
    except pymysql.MySQLError as error:
        if error.args[0] in REFUSED:
            refused.add(number)
        raise
    acknowledged.add(number)
    if len(acknowledged) % 20 == 0:
        print(len(acknowledged), "transfers", flush=True)


def audit(connection):
    rows(connection, "START TRANSACTION READ ONLY")
    balances = rows(connection, "SELECT id, balance FROM account ORDER BY id")
    expected = dict.fromkeys(range(ACCOUNTS), BALANCE)
    for source, target, amount in rows(connection, "SELECT source, target, amount FROM transfer"):
        expected[source] -= amount
        expected[target] += amount
    rows(connection, "COMMIT")
    assert balances == list(expected.items()), (balances, expected)
    time.sleep(0.2)


def build_an_index(connection):
    if rows(connection, "SHOW INDEX FROM transfer WHERE key_name = 'by_amount'"):
        assert rows(connection, "CHECK TABLE transfer")[0][3] == "OK"
        rows(connection, "DROP INDEX by_amount ON transfer")
    rows(connection, "CREATE INDEX by_amount ON transfer (amount, target)")
    time.sleep(1)


def repeat(work):
    connection = None
    while not select.select([sys.stdin], [], [], 0)[0]:
        try:
            connection = connection or connect(random.randrange(len(PORTS)), database="bank")
            work(connection)
        except pymysql.MySQLError as error:
            # An audit's snapshot may be older than the index, and a resumed build may finish first.
            assert error.args[0] in REFUSED | UNKNOWN | {1412, 1061}, error
            if connection and connection.open:
                connection.close()
            connection = None
            time.sleep(0.1)


def main():
    connection = connect()
    rows(connection, "CREATE DATABASE bank")
    connection.select_db("bank")
    rows(connection, "CREATE TABLE account (id INT PRIMARY KEY, balance INT, KEY (balance))")
    rows(
        connection, "CREATE TABLE transfer (id INT PRIMARY KEY, source INT, target INT, amount INT)"
    )
    for number in range(ACCOUNTS):
        rows(connection, f"INSERT INTO account VALUES ({number}, {BALANCE})")
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(repeat, [audit, build_an_index] + [transfer] * 4))
    connection = until(lambda: connect(database="bank"))
    audit(connection)
    stored = {number for (number,) in rows(connection, "SELECT id FROM transfer")}
    assert acknowledged <= stored, f"lost: {acknowledged - stored}"
    assert not refused & stored, f"refused but stored: {refused & stored}"
    assert [row[3] for row in rows(connection, "CHECK TABLE account, transfer")] == ["OK", "OK"]
    print(f"{len(acknowledged)} acknowledged, {len(refused)} refused, {len(stored)} stored")


if __name__ == "__main__":
    main()
