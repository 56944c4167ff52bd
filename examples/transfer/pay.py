"""Bob pays Smith, who is with another bank, in one of four ways."""

import argparse
import json
import urllib.error
import urllib.request
from dataclasses import dataclass

from underpin.transactions import Coordinator, Failure, Ongoing, Step, Unavailable


@dataclass(frozen=True)
class Transfer:
    id: str
    payer_bank: str
    payer: str
    payee_bank: str
    payee: str
    amount: int

    def sides(self) -> list[tuple[str, dict[str, object]]]:
        """Each bank, with the change that it is to make."""
        return [
            (self.payer_bank, {"account": self.payer, "amount": -self.amount}),
            (self.payee_bank, {"account": self.payee, "amount": self.amount}),
        ]


def by_xa(coordinator: Coordinator, transfer: Transfer) -> None:
    with coordinator.xa(transfer.id) as transaction:
        for bank, change in transfer.sides():
            transaction.call(f"{bank}/xa", change)


def by_tcc(coordinator: Coordinator, transfer: Transfer) -> None:
    with coordinator.tcc(transfer.id) as transaction:
        for bank, change in transfer.sides():
            transaction.call(f"{bank}/tcc", f"{bank}/tcc", f"{bank}/tcc", change)


def by_saga(coordinator: Coordinator, transfer: Transfer) -> None:
    steps = [Step(f"{bank}/saga", change, f"{bank}/saga") for bank, change in transfer.sides()]
    coordinator.saga(transfer.id, steps, wait=True)


def by_outbox(_: Coordinator, transfer: Transfer) -> None:
    """This needs no coordinator: the relays carry the message, and a refund if one is due."""
    body = {name: getattr(transfer, name) for name in ("id", "payer", "payee", "amount")}
    try:
        urllib.request.urlopen(f"{transfer.payer_bank}/send", json.dumps(body).encode(), 30).close()
    except OSError as error:
        if isinstance(error, urllib.error.HTTPError) and error.code == 409:
            raise Failure(json.load(error)["message"]) from None
        raise Unavailable(str(error)) from error


WAYS = {"xa": by_xa, "tcc": by_tcc, "saga": by_saga, "outbox": by_outbox}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("way", choices=WAYS)
    parser.add_argument("amount", type=int)
    parser.add_argument("--payee", default="smith")
    parser.add_argument("--payer-bank", default="http://127.0.0.1:5001")
    parser.add_argument("--payee-bank", default="http://127.0.0.1:5002")
    parser.add_argument("--coordinator", default="http://127.0.0.1:7480")
    given = parser.parse_args()
    if given.amount <= 0:
        parser.error("the amount must be positive")
    gid = Coordinator.new_gid()
    transfer = Transfer(gid, given.payer_bank, "bob", given.payee_bank, given.payee, given.amount)
    try:
        WAYS[given.way](Coordinator(given.coordinator), transfer)
    except Failure as failure:
        raise SystemExit(f"{gid} was refused: {failure}") from None
    except (Ongoing, Unavailable) as error:
        raise SystemExit(f"{gid} has no result yet: {error}") from None
    print(f"{gid} was accepted")


if __name__ == "__main__":
    main()
