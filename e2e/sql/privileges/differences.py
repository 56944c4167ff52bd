"""The answers that differ from MySQL's on purpose. The page on compatibility lists them too."""

import re

# Patterns for the statement, the grants, MySQL's answer and ours.
KNOWN = [
    # Underpin needs SELECT for these.
    (r"(UPDATE|DELETE FROM) d\.(v|lent|invoker)\b", "", "ok", "1142|1356"),
    (r"UPDATE d\.t x JOIN", "but SELECT|^UPDATE", "ok", "1142"),
    ("CHECK TABLE|CREATE (OR REPLACE )?VIEW", "", "ok", "1142"),
    # Both refuse. Underpin reads a join first, if the user may read or change all of its tables.
    (r"DELETE d\.t FROM", "SELECT|DELETE|all but", "1142", "1146|1054"),
    # MySQL tells a user without any privilege what does not exist.
    ("SHOW (COLUMNS|INDEX|TABLES|TABLE STATUS) FROM .*missing", "", "1146|1049", "1142|1044"),
    # MySQL refuses these, although SHOW CREATE TABLE shows the same.
    ("SHOW (COLUMNS|INDEX) FROM", r"\*$", "1142", "ok"),
    # Either of INDEX and ALTER allows both ways to change an index.
    ("(CREATE|DROP) INDEX", "ALTER|but INDEX", "1142", ""),
    ("ALTER TABLE .* ADD INDEX", "INDEX|but ALTER", "1142", "ok"),
    # ALL on a table includes LOCK TABLES.
    ("LOCK TABLES", "ALL on tables", "1044", "ok"),
    # PROCESS includes REPLICATION CLIENT, and a replica may read its source's state.
    ("SHOW (BINARY LOGS|REPLICA STATUS)", "PROCESS|REPLICATION SLAVE", "1227", "ok"),
    # Users are not rows of a database `mysql`.
    ("ALTER USER|SHOW GRANTS FOR", r"\*\.\*", "ok|1141", "1227|1142"),
]


def is_known(text: str, grants: str, theirs: str, ours: str) -> bool:
    return any(
        re.match(statement, text)
        and re.search(granted, grants)
        and re.match(mysql, theirs)
        and re.match(underpin, ours)
        for statement, granted, mysql, underpin in KNOWN
    )
