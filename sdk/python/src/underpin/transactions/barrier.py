"""The barrier makes a branch safe against calls that are repeated or arrive out of order.

Every call writes a row with its (gid, branch, operation) in the same local transaction as its
work. A repeated call finds its row and does nothing. A cancel or compensation first writes the
row of the operation that it undoes. If that succeeds, the operation never committed: there is
nothing to undo, and if it arrives later it finds its row taken and is refused.
"""

from collections.abc import Callable
from typing import Any

from ._sql import Connection, Session, table_name
from .call import Call, Failure, Outcome

_STARTED = "started"
_CONFLICT_TRIES = 100

Claim = Callable[[str, str], str | None]
"""Takes the row of an operation for a reason. Returns None, or the reason of the existing row."""


def decide(call: Call, claim: Claim) -> Outcome:
    """Take a call's rows, and say what to do. `APPLIED` means that the work must run."""
    nothing_to_undo = call.undoes is not None and claim(call.undoes, call.op) is None
    taken_by = claim(call.op, call.op)
    if taken_by is None:
        return Outcome.NOTHING_TO_UNDO if nothing_to_undo else Outcome.APPLIED
    if taken_by == call.op:
        return Outcome.REPEATED
    raise Failure(f"branch {call.branch_id} of {call.gid} has already been rolled back")


class Barrier:
    """A barrier in a table of MySQL, MariaDB or PostgreSQL.

    The table has the columns of DTM's, so `Barrier("dtm_barrier.barrier")` continues with an
    existing one. A connection must have no open transaction when it is passed in.
    """

    def __init__(self, table: str = "underpin_barrier") -> None:
        self.table = table_name(table)

    def create_table(self, connection: Connection) -> None:
        """Create the table if it does not exist."""
        session = Session(connection)
        key = "VARCHAR" if session.postgres else "VARBINARY"
        with session.autocommit():
            session.execute(
                f"CREATE TABLE IF NOT EXISTS {self.table} (gid {key}(128) NOT NULL, "
                f"branch_id {key}(128) NOT NULL, op {key}(45) NOT NULL, "
                f"barrier_id {key}(45) NOT NULL, trans_type VARCHAR(45) NOT NULL, "
                "reason VARCHAR(45) NOT NULL, "
                "create_time TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP, "
                "PRIMARY KEY (gid, branch_id, op, barrier_id))"
            )

    def run(
        self, connection: Connection, call: Call, work: Callable[[Connection], object]
    ) -> Outcome:
        """Run `work` in a local transaction, unless the call is a repeat or has nothing to undo.

        `work` must neither commit nor roll back. It raises `Failure` to refuse. A try or action
        that arrives after its cancel or compensation raises `Failure` too.
        """
        session = Session(connection)
        with session.transaction(lambda: decide(call, self.claimer(session, call))) as outcome:
            if outcome is Outcome.APPLIED:
                work(connection)
        return outcome

    def query_prepared(self, connection: Connection, gid: str) -> None:
        """Answer the check-back of a two-phase message.

        Returns if the sender's local transaction has committed. Otherwise it makes sure that the
        transaction never will, and raises `Failure`.
        """
        if self._claim_alone(connection, Call.message(gid), "msg", "rollback") != "msg":
            raise Failure(f"the local transaction of {gid} did not commit")

    def mark_started(self, connection: Connection, call: Call) -> None:
        """Record durably that a try or action is about to have effects outside the database.

        Call this before `run`, and cause the effects inside `work`. If the work then fails, its
        barrier row is rolled back and the cancel has nothing to undo in the database, but
        `was_started` tells the cancel that it must undo the outside effects.
        """
        self._claim_alone(connection, call, _STARTED, _STARTED)

    def was_started(self, connection: Connection, call: Call) -> bool:
        """Whether `mark_started` was called for this branch. Ask after the cancel's `run`."""
        session = Session(connection)
        with session.autocommit():
            return self.reason(session, call, _STARTED) is not None

    def claimer(self, session: Session, call: Call) -> Claim:
        """The function that takes this branch's rows in the session's open transaction."""

        def claim(op: str, reason: str) -> str | None:
            key = {"gid": call.gid, "branch_id": call.branch_id, "op": op, "barrier_id": "01"}
            row = {**key, "trans_type": call.trans_type, "reason": reason}
            if session.insert_new(self.table, row):
                return None
            taken_by = self.reason(session, call, op, lock=True)
            if taken_by is None:
                raise RuntimeError(f"a row of {self.table} was deleted while it was in use")
            return taken_by

        return claim

    def reason(self, session: Session, call: Call, op: str, lock: bool = False) -> str | None:
        """The reason in the row of one of the branch's operations, if that row exists."""
        # In MySQL, only a locking read is sure to see a row that has just been committed.
        suffix = " LOCK IN SHARE MODE" if lock and not session.postgres else ""
        rows = session.query(
            f"SELECT reason FROM {self.table} "
            f"WHERE gid = %s AND branch_id = %s AND op = %s AND barrier_id = '01'{suffix}",
            (call.gid, call.branch_id, op),
        )
        return str(rows[0][0]) if rows else None

    def _claim_alone(self, connection: Connection, call: Call, op: str, reason: str) -> str | None:
        session = Session(connection)
        with session.transaction(lambda: self.claimer(session, call)(op, reason)) as taken_by:
            return taken_by


class StoreTransaction:
    """The reads and writes of one branch in Underpin."""

    def __init__(self, pipeline: Any) -> None:
        self._pipeline = pipeline
        self.writes: list[tuple[object, ...]] = []

    def read(self, command: str, key: str, *arguments: object) -> Any:
        """Run a command that reads one key. If the key changes before the commit, all reruns."""
        self._pipeline.watch(key)
        return self._pipeline.execute_command(command, key, *arguments)

    def write(self, *command: object) -> None:
        """Queue a command for the commit."""
        self.writes.append(command)


class StoreBarrier:
    """A barrier for data in Underpin itself, through a redis-py client. Its keys never expire."""

    def __init__(self, prefix: str = "barrier:") -> None:
        self.prefix = prefix

    def run(self, client: Any, call: Call, work: Callable[[StoreTransaction], object]) -> Outcome:
        """Like `Barrier.run`. After a conflict `work` runs again, so it must do nothing else."""

        def attempt(transaction: StoreTransaction) -> Outcome:
            # The barrier comes first, so a repeated debit is not refused for lack of money.
            outcome = decide(call, self._claimer(transaction, call))
            if outcome is Outcome.APPLIED:
                work(transaction)
            return outcome

        outcome: Outcome = _transact(client, attempt)
        return outcome

    def query_prepared(self, client: Any, gid: str) -> None:
        """Like `Barrier.query_prepared`."""
        call = Call.message(gid)
        if _transact(client, lambda t: self._claimer(t, call)("msg", "rollback")) != "msg":
            raise Failure(f"the local transaction of {gid} did not commit")

    def _claimer(self, transaction: StoreTransaction, call: Call) -> Claim:
        def claim(op: str, reason: str) -> str | None:
            # The length keeps a gid with a colon from colliding with another one.
            key = f"{self.prefix}{len(call.gid.encode())}:{call.gid}:{call.branch_id}:{op}"
            found = transaction.read("GET", key)
            if found is None:
                transaction.write("SET", key, reason)
                return None
            return found.decode() if isinstance(found, bytes) else str(found)

        return claim


def _transact(client: Any, attempt: Callable[[StoreTransaction], object]) -> Any:
    for _ in range(_CONFLICT_TRIES):
        with client.pipeline() as pipeline:
            transaction, refusal, result = StoreTransaction(pipeline), None, None
            try:
                try:
                    result = attempt(transaction)
                except Failure as failure:
                    # The refusal counts only if the reads that it rests on still hold.
                    refusal, transaction.writes = failure, []
                pipeline.multi()
                for command in transaction.writes:
                    pipeline.execute_command(*command)
                pipeline.execute()
            except Exception as error:
                if type(error).__name__ == "WatchError":
                    continue
                raise
            if refusal is not None:
                raise refusal
            return result
    raise RuntimeError(f"the keys changed during each of {_CONFLICT_TRIES} tries")
