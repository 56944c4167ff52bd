"""The asyncio client. Its errors and values are those of the package `underpin`."""

from underpin.aio.client import Client
from underpin.aio.leases import Election, Leadership, Lock
from underpin.aio.objects import Counter, Map, Queue
from underpin.aio.streams import Observer, Subscription, Watch
from underpin.aio.transaction import Transaction

__all__ = [
    "Client",
    "Counter",
    "Election",
    "Leadership",
    "Lock",
    "Map",
    "Observer",
    "Queue",
    "Subscription",
    "Transaction",
    "Watch",
]
