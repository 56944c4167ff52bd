"""The little SQL that differs between MySQL (or MariaDB) and PostgreSQL."""

import contextlib
import re
from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar

Connection = Any
"""A DB-API connection of PyMySQL, MySQL Connector/Python, psycopg or psycopg2."""

T = TypeVar("T")

MYSQL_DUPLICATE_KEY = 1062
MYSQL_DEADLOCK = 1213
_MYSQL_NO_SAVEPOINT = 1305
_DEADLOCK_TRIES = 20
_PSYCOPG2_IDLE = 0


def table_name(name: str) -> str:
    """Check a table's name, which becomes part of SQL statements."""
    if not re.fullmatch(r"([A-Za-z_]\w*\.)?[A-Za-z_]\w*", name, re.ASCII):
        raise ValueError(f"{name!r} is not a table name of the form table or schema.table")
    return name


class Session:
    """A connection, with its dialect."""

    def __init__(self, connection: Connection) -> None:
        modules = " ".join(cls.__module__ for cls in type(connection).__mro__).lower()
        self.connection = connection
        self.postgres = "psycopg" in modules
        self._psycopg2 = "psycopg2" in modules
        if not self.postgres and "mysql" not in modules:
            raise TypeError(f"expected a connection to MySQL or PostgreSQL, got {type(connection)}")

    def execute(self, sql: str, parameters: Sequence[object] | None = None) -> int:
        """Run a statement and return the number of rows that it changed."""
        with self.connection.cursor() as cursor:
            cursor.execute(sql, parameters)
            return int(cursor.rowcount)

    def query(self, sql: str, parameters: Sequence[object] | None = None) -> list[tuple[Any, ...]]:
        """Run a query. Rows are tuples, even if the connection is set up to return dicts."""
        with self.connection.cursor() as cursor:
            cursor.execute(sql, parameters)
            rows = cursor.fetchall()
        return [tuple(row.values() if isinstance(row, dict) else row) for row in rows]

    def insert_new(self, table: str, row: dict[str, str]) -> bool:
        """Insert a row unless its key exists. It waits for a transaction that holds the key."""
        sql = f"INSERT INTO {table} ({', '.join(row)}) VALUES ({', '.join(['%s'] * len(row))})"
        if self.postgres:
            return self.execute(f"{sql} ON CONFLICT DO NOTHING", list(row.values())) == 1
        # INSERT IGNORE would also hide other errors, such as a truncated key.
        try:
            self.execute(sql, list(row.values()))
        except Exception as error:
            if error_code(error) == MYSQL_DUPLICATE_KEY:
                return False
            raise
        return True

    @contextlib.contextmanager
    def autocommit(self, enabled: bool = True) -> Iterator[None]:
        """Leave transactions to explicit statements, or not. No transaction may be open."""
        # In PyMySQL, `autocommit` is a method. In the other drivers it is a property.
        setting = self.connection.autocommit
        method = setting if callable(setting) else None
        before = self.connection.get_autocommit() if method else setting
        change = method or (lambda value: setattr(self.connection, "autocommit", value))
        change(enabled)
        try:
            if self._psycopg2:
                # Inside `with connection:`, psycopg2 begins a transaction even with autocommit.
                self.execute("SELECT 1")
                if self.connection.get_transaction_status() != _PSYCOPG2_IDLE:
                    self.execute("COMMIT")
            yield
        finally:
            # This fails only if the connection is closed.
            with contextlib.suppress(Exception):
                if self._psycopg2:
                    # This tells the driver that its transaction has ended.
                    self.connection.rollback()
                change(before)

    @contextlib.contextmanager
    def transaction(self, claim: Callable[[], T]) -> Iterator[T]:
        """Begin a transaction with `claim`, and commit it unless the block raises.

        When several transactions wait to insert a key and its holder rolls back, InnoDB reports a
        deadlock. No work has run by then, so the claim is repeated. A deadlock in the block rolls
        the claim back too, so nothing may commit after it, even if the block catches the error.
        """
        with self.autocommit(self.postgres):
            try:
                claimed = self._begin(claim)
                with contextlib.nullcontext() if self.postgres else self._unbroken():
                    yield claimed
                # After an error that the work has swallowed, PostgreSQL's COMMIT would roll back
                # without complaint. Any other statement fails.
                self.execute("SELECT 1; COMMIT" if self.postgres else "COMMIT")
            except BaseException:
                with contextlib.suppress(Exception):
                    self.execute("ROLLBACK")
                raise

    @contextlib.contextmanager
    def _unbroken(self) -> Iterator[None]:
        """Fail if MySQL's transaction has ended within the block."""
        self.execute("SAVEPOINT underpin_claim")
        yield
        try:
            self.execute("RELEASE SAVEPOINT underpin_claim")
        except Exception as error:
            if error_code(error) != _MYSQL_NO_SAVEPOINT:
                raise
            raise RuntimeError(
                "the transaction ended during the work, which must not commit, roll back or catch "
                "a deadlock; what it did after that is rolled back"
            ) from error

    def _begin(self, claim: Callable[[], T]) -> T:
        for _ in range(_DEADLOCK_TRIES - 1):
            self.execute("BEGIN")
            try:
                return claim()
            except Exception as error:
                if error_code(error) != MYSQL_DEADLOCK:
                    raise
        self.execute("BEGIN")
        return claim()


def error_code(error: Exception) -> object:
    """PostgreSQL's SQLSTATE or MySQL's error number."""
    if "psycopg" in type(error).__module__:
        return getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
    return next(iter(error.args), None)
