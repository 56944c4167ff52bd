"""Python client for Underpin.

`underpin.Client` blocks, and `underpin.aio.Client` has the same methods for asyncio:

    with underpin.Client("db1:50051,db2:50051,db3:50051") as client:
        with client.lock("stock") as lock:
            shoes = int(client.get("shoes") or 0)
            client.put("shoes", str(shoes + 1), guard=lock)
"""

from underpin.blocking.client import Client
from underpin.blocking.leases import Election, Leadership, Lock
from underpin.blocking.objects import Counter, Map, Queue
from underpin.blocking.streams import Observer, Subscription, Watch
from underpin.blocking.transaction import Transaction
from underpin.errors import (
    Conflict,
    FunctionError,
    LeaseLost,
    NotAcquired,
    NotFound,
    OutcomeUnknown,
    PermissionDenied,
    Refused,
    ResultLost,
    Unavailable,
    UnderpinError,
)
from underpin.values import Change, Entry, ErrorValue, Gap, Leader, Library, Message

__all__ = [
    "Change",
    "Client",
    "Conflict",
    "Counter",
    "Election",
    "Entry",
    "ErrorValue",
    "FunctionError",
    "Gap",
    "Leader",
    "Leadership",
    "LeaseLost",
    "Library",
    "Lock",
    "Map",
    "Message",
    "NotAcquired",
    "NotFound",
    "Observer",
    "OutcomeUnknown",
    "PermissionDenied",
    "Queue",
    "Refused",
    "ResultLost",
    "Subscription",
    "Transaction",
    "Unavailable",
    "UnderpinError",
    "Watch",
]
