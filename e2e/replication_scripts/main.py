"""Runs generated scripts on a source, and checks that its replica has the same rows or stops.

Each script has a database of its own, and all go through one stream. When the replica stops, the
reason is counted and the replica goes on after that script. The rows of the others are read from
both servers with plain queries, without virtual columns if the replica has warned of one.
"""

import argparse
import re
import sys
import time
from collections import Counter
from pathlib import Path

import pymysql
from script import Script

BATCH = 25
PATIENCE_SECONDS = 600

Row = tuple[object, ...]


class Server:
    def __init__(self, port: int) -> None:
        self.port = port
        self.cursor = self.connect().cursor()
        version = self.rows("SELECT VERSION()")[0][0].decode().lower()
        self.flavor = next((it for it in ["underpin", "mariadb"] if it in version), "mysql")
        self.rows("SET time_zone = '+00:00', sql_mode = ''")

    def connect(self) -> pymysql.Connection:
        return pymysql.connect(
            host="127.0.0.1",
            port=self.port,
            user="root",
            conv={},
            use_unicode=False,
            autocommit=True,
            read_timeout=PATIENCE_SECONDS,
            ssl_disabled=True,
        )

    def rows(self, query: str) -> list[tuple[bytes, ...]]:
        self.cursor.execute(query)
        return list(self.cursor)

    def position(self) -> tuple[str, int]:
        query = "SHOW MASTER STATUS" if self.flavor == "mariadb" else "SHOW BINARY LOG STATUS"
        file, offset, *_ = self.rows(query)[0]
        return file.decode(), int(offset)

    def status(self) -> dict[str, str]:
        row = self.rows("SHOW REPLICA STATUS")[0]
        names = [column[0] for column in self.cursor.description]
        return {n: (v or b"").decode(errors="replace") for n, v in zip(names, row, strict=True)}

    def follow(self, source: "Server", position: tuple[str, int]) -> None:
        self.rows("STOP REPLICA")
        self.rows(
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {source.port}, "
            f"SOURCE_USER = 'root', SOURCE_LOG_FILE = '{position[0]}', "
            f"SOURCE_LOG_POS = {position[1]}"
        )
        self.rows("START REPLICA")

    def dump(self, database: str, has_virtuals: bool) -> dict[str, list[Row]]:
        """The names of each table's columns, and then its sorted rows."""
        tables: dict[str, list[Row]] = {}
        for (name,) in self.rows(f"SHOW TABLES FROM {database}"):
            table = f"{database}.{name.decode()}"
            columns = self.rows(f"SHOW COLUMNS FROM {table}")
            shown = [(c[0].decode(), c[1]) for c in columns if has_virtuals or b"VIRT" not in c[5]]
            reals = [ty.startswith((b"float", b"double")) for _, ty in shown]
            items = [exact(column, ty) for column, ty in shown]
            rows = [
                tuple(float(v) + 0 if v and real else v for v, real in zip(it, reals, strict=True))
                for it in self.rows(f"SELECT {', '.join(items)} FROM {table}")
            ]
            tables[table] = [tuple(column for column, _ in shown), *sorted(rows, key=repr)]
        return tables


def exact(column: str, ty: bytes) -> str:
    """A FLOAT is shown with six digits, and a text in the character set of the connection."""
    if ty.startswith(b"float"):
        return f"CAST({column} AS DOUBLE)"
    return f"CAST({column} AS BINARY)" if b"char" in ty or b"text" in ty else column


def catch_up(source: Server, replica: Server, ends: dict[str, tuple[str, int]]) -> dict[str, str]:
    """Takes the end of each database's events. Returns why the replica has stopped in which."""
    stops: dict[str, str] = {}
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        status = replica.status()
        assert status["Replica_IO_Running"] != "No", status["Last_IO_Error"]
        applied = status["Relay_Source_Log_File"], int(status["Exec_Source_Log_Pos"])
        if applied >= max(ends.values()) and not status.get("Copying_Tables"):
            return stops
        if status["Replica_SQL_Running"] == "No":
            error = status["Last_SQL_Error"]
            if failed_copy := re.match(r"Could not copy `(\w+)`", error):
                stops[failed_copy[1]] = error
                source.rows(f"DROP DATABASE {failed_copy[1]}")
                replica.rows("START REPLICA")
            else:
                database = next(database for database, end in ends.items() if end > applied)
                stops[database] = error
                replica.follow(source, ends[database])
        time.sleep(0.1)
    raise TimeoutError(f"the replica is behind: {replica.status()}")


def reason(error: str) -> str:
    """An error without what is particular to its script."""
    error = re.sub(
        r"^Could not apply .*? ends at \S+: |, in '.*| on query\. .*", "", error, flags=re.S
    )
    return re.sub(r"\d+", "N", error.split(";")[0 if "Could not execute" not in error else 1])[:150]


def difference(source: Server, replica: Server, database: str, log: str) -> str | None:
    has_warned = re.search(rf'virtual column itself.* table="?{database}\.', log) is not None
    theirs, ours = (server.dump(database, not has_warned) for server in (source, replica))
    for table in sorted(theirs.keys() | ours.keys()):
        expected, found = theirs.get(table, []), ours.get(table, [])
        if expected != found:
            lacking = list((Counter(expected) - Counter(found)).elements())
            extra = list((Counter(found) - Counter(expected)).elements())
            return f"{table} {expected[:1]}\n  source:  {lacking[:2]}\n  replica: {extra[:2]}"
    return None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("source_port", type=int)
    parser.add_argument("replica_port", type=int)
    parser.add_argument("--scripts", type=int, default=2000)
    parser.add_argument("--seed", type=int, default=1, help="that of the first script")
    parser.add_argument("--stops-percent-max", type=float, default=100)
    parser.add_argument("--log", type=Path, required=True, help="that of the Underpin node")
    parser.add_argument("--verbose", action="store_true", help="show each stop")
    options = parser.parse_args()
    source, replica = Server(options.source_port), Server(options.replica_port)
    if replica.flavor == "mysql":
        # Only then does its status have the error, and the position of the failed transaction.
        replica.rows("SET GLOBAL replica_parallel_workers = 0")
    replica.follow(source, source.position())
    seeds = range(options.seed, options.seed + options.scripts)
    reasons: Counter[str] = Counter()
    silent = statements = 0
    # For each script that has only row events, whether it has stopped the replica.
    with_rows: list[bool] = []
    for first in range(0, len(seeds), BATCH):
        scripts, ends = [], {}
        for seed in seeds[first : first + BATCH]:
            with source.connect() as connection:
                scripts.append(Script(connection, source.flavor, seed))
                scripts[-1].run()
            ends[scripts[-1].database] = source.position()
        stops = catch_up(source, replica, ends)
        log = options.log.read_text(errors="replace")
        for script in scripts:
            stop = stops.get(script.database)
            statements += len(script.statements)
            if "SET binlog_format = MIXED" not in script.statements:
                with_rows.append(stop is not None)
            if stop is not None:
                reasons[reason(stop)] += 1
                if options.verbose:
                    print(f"{script.database} stops: {stop:.600}", flush=True)
            elif found := difference(source, replica, script.database, log):
                silent += 1
                print(f"DIFFERENT: {found}\n" + ";\n".join(script.statements), flush=True)
        for script in scripts:
            source.rows(f"DROP DATABASE IF EXISTS {script.database}")
        catch_up(source, replica, {"": source.position()})
    percent = 100 * reasons.total() / len(seeds)
    print(
        f"{source.flavor} to {replica.flavor}: {len(seeds)} scripts with {statements} statements, "
        f"{silent} differ silently, {reasons.total()} stop ({percent:.1f} %)"
    )
    if len(with_rows) < len(seeds):
        print(f"{sum(with_rows)} of the {len(with_rows)} scripts with binlog_format=ROW stop")
    for text, count in reasons.most_common():
        print(f"{count:5} {text}")
    sys.exit(silent > 0 or percent > options.stops_percent_max)


if __name__ == "__main__":
    main()
