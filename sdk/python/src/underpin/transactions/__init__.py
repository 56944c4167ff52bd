"""Transactions across services: sagas, TCC, XA, two-phase messages, and the outbox and inbox.

`Coordinator` starts global transactions. Participants use `Barrier` or `StoreBarrier` to make
their branches safe against repeated and reordered calls, and `Xa` for XA branches. `Outbox` and
`Inbox` are the two ends of the local message table.

SQL connections are those of PyMySQL or psycopg. The package imports neither.
"""

from .barrier import Barrier, StoreBarrier, StoreTransaction
from .call import Call, Failure, Ongoing, Outcome, Unavailable, http_reply
from .coordinator import Coordinator, Step, TccTransaction, XaTransaction
from .messages import Inbox, Outbox
from .xa import Recovery, Xa

__all__ = [
    "Barrier",
    "Call",
    "Coordinator",
    "Failure",
    "Inbox",
    "Ongoing",
    "Outbox",
    "Outcome",
    "Recovery",
    "Step",
    "StoreBarrier",
    "StoreTransaction",
    "TccTransaction",
    "Unavailable",
    "Xa",
    "XaTransaction",
    "http_reply",
]
