"""SQL's databases, with their tables, rows and programs.

A table whose definition or checksum has changed is dropped and created again. That also resets its
AUTO_INCREMENT, and runs no trigger. The recorded rows wait in a database of their own.
"""

import warnings
from contextlib import suppress
from typing import NamedTuple

from underpin.testing._api import Api, ClusterError, NotYet

_COPIES = "underpin_checkpoint"
_OFFSETS = "underpin_groups.offsets"
_OWN = f"NOT IN ('information_schema', '{_COPIES}')"
_SETTINGS = "SET foreign_key_checks = 0, lock_wait_timeout = 10, sql_mode = 'NO_AUTO_VALUE_ON_ZERO'"

# For each kind, in the order of creation: what lists it, and where SHOW CREATE has its statement.
_KINDS = {
    "DATABASE": ("schema_name, '' FROM information_schema.schemata WHERE schema_name {}", 1),
    "TABLE": (
        "table_schema, table_name FROM information_schema.tables "
        "WHERE table_schema {} AND table_type = 'BASE TABLE'",
        1,
    ),
    **{
        kind: (
            "routine_schema, routine_name FROM information_schema.routines "
            f"WHERE routine_schema {{}} AND routine_type = '{kind}'",
            2,
        )
        for kind in ("FUNCTION", "PROCEDURE")
    },
    "VIEW": ("table_schema, table_name FROM information_schema.views WHERE table_schema {}", 1),
    "TRIGGER": (
        "trigger_schema, trigger_name, event_object_table FROM information_schema.triggers "
        "WHERE trigger_schema {} ORDER BY action_order",
        2,
    ),
    "EVENT": ("event_schema, event_name FROM information_schema.events WHERE event_schema {}", 3),
}


class _Name(NamedTuple):
    kind: str
    database: str
    name: str
    table: str = ""  # That of a trigger.

    @property
    def path(self) -> str:
        return quoted(self.database, self.name) if self.name else quoted(self.database)


class _State(NamedTuple):
    definition: str
    sql_mode: str | None  # That of a program.
    checksum: str | None


class Sql:
    def __init__(self, api: Api) -> None:
        self._api = api
        self._states = self._survey()
        self._offsets = api.sql(f"SELECT * FROM {_OFFSETS}")
        self._refills: dict[str, str] = {}
        api.sql(f"DROP DATABASE IF EXISTS {_COPIES}")
        tables = [it for it in self._states if it.kind == "TABLE"]
        samples = api.sql(*(f"SELECT 1 FROM {it.path} LIMIT 1" for it in tables))
        for table in (table for table, rows in zip(tables, samples, strict=True) if rows):
            [columns] = api.sql(f"SHOW COLUMNS FROM {table.path}")
            is_generated = ("VIRTUAL GENERATED", "STORED GENERATED")
            self._copy(table.path, [it[0] for it in columns if not it[5].startswith(is_generated)])
        if self._offsets[0]:
            self._copy(_OFFSETS, ["group_id", "topic", "partition_id", "next_offset"])

    def restore(self) -> None:
        self._end_transactions()
        found, wanted = self._survey(), self._states
        changed = {it for it in found | wanted if found.get(it) != wanted.get(it)}
        # What a dropped database or table contains goes with it.
        changed |= {it for it in wanted if _Name("DATABASE", it.database, "") in changed}
        changed |= {it for it in wanted if _Name("TABLE", it.database, it.table) in changed}
        drops = [f"DROP {it.kind} IF EXISTS {it.path}" for it in reversed(found) if it in changed]
        if self._api.sql(f"SELECT * FROM {_OFFSETS}") != self._offsets:
            drops += [f"DELETE FROM {_OFFSETS}", *self._refill(_OFFSETS)]
        if drops:
            self._api.sql(_SETTINGS, *drops)
        self._create([it for it in wanted if it in changed])

    def _copy(self, table: str, columns: list[str]) -> None:
        copy, names = f"{_COPIES}.t{len(self._refills)}", ", ".join(map(quoted, columns))
        self._api.sql(
            _SETTINGS,
            f"CREATE DATABASE IF NOT EXISTS {_COPIES}",
            f"CREATE TABLE {copy} AS SELECT {names} FROM {table}",
        )
        self._refills[table] = f"INSERT INTO {table} ({names}) SELECT {names} FROM {copy}"

    def _refill(self, table: str) -> list[str]:
        return [self._refills[table]] if table in self._refills else []

    def _create(self, names: list[_Name]) -> None:
        postponed = []
        for name in names:
            definition, sql_mode, _ = self._states[name]
            context = [f"USE {quoted(name.database)}"] if name.name else []
            context += [f"SET sql_mode = '{sql_mode}'"] if sql_mode is not None else []
            rows = self._refill(name.path) if name.kind == "TABLE" else []
            try:
                self._api.sql(_SETTINGS, *context, definition, *rows)
            except ClusterError as error:
                # A view may need another one that comes later.
                postponed.append(name)
                if name.kind != "VIEW" or isinstance(error, NotYet) or postponed == names:
                    raise
        if postponed:
            self._create(postponed)

    def _survey(self) -> dict[_Name, _State]:
        lists = self._api.sql(*(f"SELECT {it.format(_OWN)}" for it, _ in _KINDS.values()))
        names = [
            _Name(kind, *row) for kind, rows in zip(_KINDS, lists, strict=True) for row in rows
        ]
        shown = self._api.sql(*(f"SHOW CREATE {it.kind} {it.path}" for it in names))
        tables = [it for it in names if it.kind == "TABLE"]
        sums = self._api.sql(*(f"CHECKSUM TABLE {it.path}" for it in tables))
        checksums = {table: rows[0][1] for table, rows in zip(tables, sums, strict=True)}
        states = {}
        for name, [row] in zip(names, shown, strict=True):
            column = _KINDS[name.kind][1]
            states[name] = _State(row[column], row[1] if column > 1 else None, checksums.get(name))
        return states

    def _end_transactions(self) -> None:
        """They would block the reset, or show the old rows to the next test."""
        [rows] = self._api.sql("SELECT trx_mysql_thread_id FROM information_schema.innodb_trx")
        for [connection] in rows:
            with suppress(ClusterError):  # It may have ended meanwhile.
                self._api.sql(f"KILL {int(connection)}")
                message = "a SQL transaction was left open, so the reset has closed its connection"
                warnings.warn(message, stacklevel=1)


def quoted(*names: str) -> str:
    return ".".join("`" + name.replace("`", "``") + "`" for name in names)
