"""XA branches in MySQL, MariaDB and PostgreSQL.

A branch writes a barrier row inside its prepared transaction. The row keeps a rollback that
overtakes its prepare from leaving an orphan, and it proves that a commit really happened: a
database answers "unknown id" both for a repeated commit and for a branch that it cannot commit.
"""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from ._sql import Connection, Session, error_code
from .barrier import Barrier, decide
from .call import Call, Ongoing, Outcome
from .coordinator import Coordinator

_FORMAT_ID = 0x5550
_PREFIX = "underpin:"
_ID_BYTES_MAX = 64
# PostgreSQL's undefined_object, and MySQL's XAER_NOTA and XA_RBROLLBACK.
_UNKNOWN_ID = ("42704", 1397, 1402)
# MySQL's XAER_DUPID.
_DUPLICATE_ID = 1440
# MySQL answers XA RECOVER with XAER_RMERR if the user lacks the privilege XA_RECOVER_ADMIN.
_MAY_NOT_LIST = (1401, 1227)
# How long a repeated call waits for the connection that is still working on its branch.
_REPEAT_WAIT_SECONDS = 5


@dataclass
class Recovery:
    """What `Xa.recover` did with the prepared branches that it found."""

    committed: list[Call] = field(default_factory=list)
    rolled_back: list[Call] = field(default_factory=list)
    undecided: list[Call] = field(default_factory=list)
    """Their transactions are still prepared, so the coordinator will finish them."""
    unknown: list[Call] = field(default_factory=list)
    """The coordinator does not know their transactions. An operator must decide."""


class Xa:
    """Prepares, commits and rolls back XA branches. The barrier's table must exist."""

    def __init__(self, barrier: Barrier | None = None) -> None:
        self.barrier = barrier or Barrier()

    def prepare(
        self, connection: Connection, call: Call, work: Callable[[Connection], object]
    ) -> Outcome:
        """Run `work` and prepare its transaction. The branch must be registered already.

        A MySQL connection is closed afterwards, because no other connection can finish the branch
        while it is open.
        """
        session, call = Session(connection), replace(call, op="action")
        try:
            xid = _xid(session, call)
            with session.autocommit():
                if not _start(session, call, xid):
                    return Outcome.REPEATED
                try:
                    outcome = decide(call, self.barrier.claimer(session, call))
                    if outcome is Outcome.APPLIED:
                        work(connection)
                        _prepare(session, xid)
                        return outcome
                except BaseException:
                    _discard(session, xid)
                    raise
                _discard(session, xid)
                return outcome
        finally:
            if not session.postgres:
                with contextlib.suppress(Exception):
                    connection.close()

    def finish(self, connection: Connection, call: Call) -> None:
        """Carry out the coordinator's `commit` or `rollback`. A repeat does nothing."""
        if call.op not in ("commit", "rollback"):
            raise ValueError(f"op is {call.op!r}, expected commit or rollback")
        session, verb = Session(connection), call.op.upper()
        if call.op == "rollback" and not _has_xid(call):
            # No branch can have been prepared under such an id.
            return
        xid = _xid(session, call)
        with session.autocommit():
            try:
                session.execute(
                    f"{verb} PREPARED {xid}" if session.postgres else f"XA {verb} {xid}"
                )
            except Exception as error:
                if error_code(error) not in _UNKNOWN_ID:
                    raise
            if call.op == "commit":
                if self.barrier.reason(session, call, "action") != "action":
                    raise RuntimeError(f"{call} is not prepared, or its connection is still open")
            elif self._forbid(session, call) == "action":
                raise RuntimeError(f"{call} cannot be rolled back, because it has committed")

    def recover(self, connection: Connection, coordinator: Coordinator) -> Recovery:
        """Finish the prepared branches whose global transactions are decided.

        Run this when a service starts, and from time to time. MySQL lists the branches of the
        whole server, so its databases must share one barrier table, named with its schema.
        MySQL 8 lists them only to a user with XA_RECOVER_ADMIN. Others get a `PermissionError`.
        """
        session, recovery = Session(connection), Recovery()
        with session.autocommit():
            calls = _prepared(session)
        for call in calls:
            status = coordinator.status(call.gid)
            if status in ("submitted", "succeed"):
                self.finish(connection, replace(call, op="commit"))
                recovery.committed.append(call)
            elif status in ("aborting", "failed"):
                self.finish(connection, replace(call, op="rollback"))
                recovery.rolled_back.append(call)
            else:
                (recovery.unknown if status is None else recovery.undecided).append(call)
        return recovery

    def _forbid(self, session: Session, call: Call) -> str | None:
        """Take the row of the branch's action, so that it can no longer be prepared."""
        # A branch that is being prepared right now keeps that row locked until it is rolled back.
        # So this gives up soon, and the coordinator's next call finds the branch prepared.
        setting = "lock_timeout" if session.postgres else "innodb_lock_wait_timeout"
        session.execute(f"SET {setting} = {1000 if session.postgres else 1}")
        try:
            return self.barrier.claimer(session, call)("action", "rollback")
        finally:
            session.execute(f"SET {setting} = DEFAULT")


def _has_xid(call: Call) -> bool:
    longest = max(len(call.gid.encode()), len(call.branch_id.encode()))
    return longest <= _ID_BYTES_MAX and ":" not in call.branch_id


def _xid(session: Session, call: Call) -> str:
    """The branch's id as an SQL literal. XA statements take no parameters."""
    gid, branch = call.gid.encode(), call.branch_id.encode()
    if not _has_xid(call):
        raise ValueError("in XA, gid and branch_id have at most 64 bytes, and branch_id no colon")
    if session.postgres:
        text = f"{_PREFIX}{call.branch_id}:{call.gid}"
        return "E'" + text.replace("\\", "\\\\").replace("'", "''") + "'"
    return f"X'{gid.hex()}', X'{branch.hex()}', {_FORMAT_ID}"


def _start(session: Session, call: Call, xid: str) -> bool:
    """Begin the branch's transaction. Returns False if the branch is prepared already."""
    if session.postgres:
        if call in _prepared(session):
            return False
        session.execute("BEGIN")
        return True
    # MySQL refuses the id of a prepared branch just as that of a running one, which may still fail.
    # A connection keeps this lock until it closes, so whoever gets it knows that none is running.
    running = Ongoing(f"another connection is preparing branch {call.branch_id} of {call.gid}")
    if session.query(f"SELECT GET_LOCK(SHA2(%s, 256), {_REPEAT_WAIT_SECONDS})", [xid]) != [(1,)]:
        raise running
    try:
        session.execute(f"XA START {xid}")
    except Exception as error:
        if error_code(error) != _DUPLICATE_ID:
            raise
        # A running branch must never count as prepared, so the list confirms it if it may be read.
        with contextlib.suppress(PermissionError):
            if call not in _prepared(session):
                raise running from error
        return False
    return True


def _prepared(session: Session) -> list[Call]:
    """The prepared branches that this package made."""
    if session.postgres:
        rows = session.query(
            "SELECT gid FROM pg_prepared_xacts WHERE database = current_database()"
        )
        names = [name.split(":", 2) for (name,) in rows if name.startswith(_PREFIX)]
        return [Call("xa", name[2], name[1], "action") for name in names if len(name) == 3]
    try:
        rows = session.query("XA RECOVER")
    except Exception as error:
        if error_code(error) not in _MAY_NOT_LIST:
            raise
        raise PermissionError(
            f"MySQL refuses XA RECOVER with error {error_code(error)}; "
            "run GRANT XA_RECOVER_ADMIN ON *.* for this user"
        ) from error
    calls = []
    for format_id, gid_bytes, _, data in rows:
        if format_id == _FORMAT_ID:
            data = data.encode() if isinstance(data, str) else bytes(data)
            calls.append(Call("xa", data[:gid_bytes].decode(), data[gid_bytes:].decode(), "action"))
    return calls


def _prepare(session: Session, xid: str) -> None:
    if session.postgres:
        # As with COMMIT, a failed transaction would be rolled back without an error.
        session.execute(f"SELECT 1; PREPARE TRANSACTION {xid}")
    else:
        session.execute(f"XA END {xid}")
        session.execute(f"XA PREPARE {xid}")


def _discard(session: Session, xid: str) -> None:
    for statement in ["ROLLBACK"] if session.postgres else [f"XA END {xid}", f"XA ROLLBACK {xid}"]:
        with contextlib.suppress(Exception):
            session.execute(statement)
