"""The local message table: an outbox at the sender, and an inbox at the receiver.

`underpin outbox init` creates the outbox table, and `underpin outbox relay` delivers its rows.
"""

import json
import uuid
from collections.abc import Callable

from ._sql import Connection, Session, table_name
from .call import Failure, Outcome

_NAME_BYTES_MAX = 255
_ID_BYTES_MAX = 128


class Outbox:
    """Adds messages to an outbox table."""

    def __init__(self, table: str = "underpin_outbox") -> None:
        self.table = table_name(table)

    def add(self, connection: Connection, topic: str, key: str, payload: object) -> str:
        """Add a message in the connection's open transaction, and return the message's id.

        The payload is encoded as JSON. Messages with the same key are delivered in order.
        """
        for name, value in (("topic", topic), ("key", key)):
            if len(value.encode()) > _NAME_BYTES_MAX:
                raise ValueError(f"{name} is longer than {_NAME_BYTES_MAX} bytes")
        message_id = str(uuid.uuid4())
        Session(connection).execute(
            f"INSERT INTO {self.table} (message_id, topic, message_key, payload) "
            "VALUES (%s, %s, %s, %s)",
            (message_id, topic, key, json.dumps(payload)),
        )
        return message_id


class Inbox:
    """Remembers the ids of handled messages, so that each takes effect once."""

    def __init__(self, table: str = "underpin_inbox") -> None:
        self.table = table_name(table)

    def create_table(self, connection: Connection) -> None:
        """Create the table if it does not exist."""
        session = Session(connection)
        key = "VARCHAR" if session.postgres else "VARBINARY"
        with session.autocommit():
            session.execute(
                f"CREATE TABLE IF NOT EXISTS {self.table} (message_id {key}(128) PRIMARY KEY, "
                "create_time TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP)"
            )

    def handle(
        self,
        connection: Connection,
        message_id: str,
        work: Callable[[Connection], object],
        compensate: Callable[[Connection, Failure], object] | None = None,
    ) -> Outcome:
        """Run `work` in a local transaction, unless the message has been handled before.

        If `work` raises `Failure` and `compensate` is given, the work's changes are undone, and
        `compensate` runs in the same transaction. It usually adds a message to this service's
        outbox that tells the sender to undo its part. The message then counts as handled.
        """
        if not 0 < len(message_id.encode()) <= _ID_BYTES_MAX:
            raise ValueError(f"a message id has 1 to {_ID_BYTES_MAX} bytes")
        session, row = Session(connection), {"message_id": message_id}
        with session.transaction(lambda: session.insert_new(self.table, row)) as is_new:
            if not is_new:
                return Outcome.REPEATED
            if compensate is None:
                work(connection)
                return Outcome.APPLIED
            session.execute("SAVEPOINT underpin_inbox")
            try:
                work(connection)
            except Failure as failure:
                session.execute("ROLLBACK TO SAVEPOINT underpin_inbox")
                compensate(connection, failure)
            return Outcome.APPLIED
