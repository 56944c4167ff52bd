"""Transfers through the example's banks in each of its four ways, and an audit afterwards.

    transfers.py COUNT THREADS PAYER_BANK PAYEE_BANK

It prints "progress" after every hundred transfers, and "transfers done" when the faults should
stop. One transfer in ten has no payee, and one in ten is more than the payer has.
"""

import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import statistics
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from bank import connect
from pay import WAYS, Transfer
from support import NODES, gid, until
from underpin.transactions import Coordinator, Failure, Ongoing, Unavailable

COUNT, THREADS, BANKS = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:5]
coordinator = Coordinator(NODES, timeout=60)
started = itertools.count(1)


def accounts():
    found = {}
    for bank in BANKS:
        with urllib.request.urlopen(bank, timeout=60) as answer:
            found |= json.load(answer)
    return found


def retry(work):
    """Repeat `work` until the servers that it needs are there."""

    def attempt():
        with contextlib.suppress(Unavailable, OSError, http.client.HTTPException):
            return [work()]

    return until("the servers", attempt, 600)[0]


def pay(way, transfer):
    """Whether the client was told that the transfer happens, if it was told anything."""
    try:
        if way == "outbox":
            retry(lambda: WAYS[way](coordinator, transfer))
            return transfer.payee != "nobody"
        WAYS[way](coordinator, transfer)
    except Failure:
        return False
    except (Ongoing, Unavailable):
        # A pause keeps an outage from using up the transfers.
        time.sleep(0.5)
        return None
    return True


def timed(way, transfer):
    if next(started) % 100 == 0:
        os.write(1, b"progress\n")
    began = time.monotonic()
    return pay(way, transfer), time.monotonic() - began


def count(variable, query):
    with contextlib.closing(connect(os.environ[variable])) as db, db.cursor() as cursor:
        cursor.execute(query)
        return len(cursor.fetchall())


def settled():
    # A refund is in PostgreSQL's outbox before its cause leaves MariaDB's, so the order matters.
    tables = ["UNDERPIN_MARIADB_URL", "UNDERPIN_POSTGRES_URL"]
    outboxes = [count(variable, "SELECT id FROM underpin_outbox LIMIT 1") for variable in tables]
    return not any(outboxes) and not coordinator.request("all?status=unfinished")["transactions"]


def main():
    before, draw, made = retry(accounts), random.Random(1), []
    payers, payees = ([name for name in before if name.startswith(p)] for p in ["bob", "smith"])
    for way in WAYS:
        transfers = [
            Transfer(
                gid(),
                BANKS[0],
                draw.choice(payers),
                BANKS[1],
                "nobody" if number % 10 == 3 else draw.choice(payees),
                10**12 if number % 10 == 7 else draw.randint(1, 99),
            )
            for number in range(COUNT)
        ]
        began = time.monotonic()
        with ThreadPoolExecutor(THREADS) as pool:
            results = list(pool.map(lambda transfer, way=way: timed(way, transfer), transfers))
        rate, told = COUNT / (time.monotonic() - began), [answer for answer, _ in results]
        assert True in told
        median_ms = statistics.median(seconds for answer, seconds in results if answer) * 1000
        answers = dict(collections.Counter(told))
        print(f"{way}: {rate:.0f} a second, median {median_ms:.1f} ms, told {answers}", flush=True)
        made += [(way, *pair) for pair in zip(transfers, told, strict=True)]
    print("transfers done", flush=True)

    until("every transfer to finish", lambda: time.sleep(0.2) or settled(), 600)
    print(f"{way}: {COUNT / (time.monotonic() - began):.0f} a second until all had arrived")
    expected = {name: account["balance"] for name, account in before.items()}
    for way, transfer, told in made:
        happened = told if way == "outbox" else coordinator.status(transfer.id) == "succeed"
        assert told in (None, happened), (way, transfer, told)
        if happened:
            expected[transfer.payer] -= transfer.amount
            expected[transfer.payee] += transfer.amount
    after = retry(accounts)
    assert after == {name: {"balance": n, "frozen": 0} for name, n in expected.items()}, (
        after,
        expected,
    )
    assert count("UNDERPIN_MARIADB_URL", "XA RECOVER") == 0
    assert count("UNDERPIN_POSTGRES_URL", "SELECT gid FROM pg_prepared_xacts") == 0


if __name__ == "__main__":
    main()
