"""Runs a statement, and reduces the answer to what two correct servers must agree on."""

import unicodedata
from dataclasses import dataclass, field

import pymysql

UNSIGNED = 32
BINARY_COLLATION = 63


@dataclass
class Answer:
    error: int = 0
    message: str = field(default="", compare=False)
    affected: int = 0
    insert_id: int = 0
    names: list = field(default_factory=list)
    types: list = field(default_factory=list)
    rows: list = field(default_factory=list)
    conditions: list = field(default_factory=list)


def connect(port):
    return pymysql.connect(
        host="127.0.0.1",
        port=port,
        user="root",
        conv={},
        use_unicode=False,
        autocommit=True,
        local_infile=True,
        # Only a hang may reach this. A write with a bad plan takes minutes on a busy machine.
        read_timeout=3600,
    )


def run(connection, statement):
    if statement.startswith("CALL"):
        return call(connection, statement)
    cursor = connection.cursor()
    try:
        cursor.execute(statement.encode(errors="surrogateescape"))
    except pymysql.Error as error:
        return failure(connection, statement, error)
    if not cursor.description:
        is_write = statement.startswith(("INSERT", "REPLACE", "UPDATE", "DELETE", "LOAD"))
        return (
            Answer(affected=cursor.rowcount, insert_id=cursor.lastrowid) if is_write else Answer()
        )
    return result(statement, cursor._result.fields, cursor)


def call(connection, statement):
    """The answer has all result sets, also those before an error."""
    cursor, answer = connection.cursor(), Answer()
    try:
        cursor.execute(statement)
        while cursor.description:
            answer.names.append([column.name for column in cursor._result.fields])
            answer.rows.append(cursor.fetchall())
            cursor.nextset()
    except pymysql.Error as error:
        failed = failure(connection, statement, error)
        answer.error, answer.message = failed.error, failed.message
    return answer


def print_difference(other, expected, seen, width):
    """Prints the first part in which the answers differ, if there is one."""
    for part in ["error", "affected", "insert_id", "names", "types", "rows", "conditions"]:
        a, b = getattr(expected, part), getattr(seen, part)
        if a == b:
            continue
        if part == "rows" and sorted(a, key=repr) != sorted(b, key=repr):
            a, b = [r for r in a if r not in b] or a, [r for r in b if r not in a] or b
        print(f"  {part} of {other}: {str(a)[:width]} {expected.message}")
        print(f"  {part} of Underpin: {str(b)[:width]} {seen.message}", flush=True)
        return


def conditions(connection):
    """The levels and codes of what the last statement has raised."""
    return [condition[:2] for condition in connection.show_warnings()]


def failure(connection, statement, error):
    if not connection.open:
        raise RuntimeError(f"the connection was lost in {statement}") from error
    return Answer(error=error.args[0], message=error.args[1])


def result(statement, columns, rows):
    rows = [tuple(map(normal, row, columns)) for row in rows]
    if "IF(" in statement or "CASE " in statement:
        rows = [tuple(map(without_scale, row, columns)) for row in rows]
    if any(word in statement for word in ["DISTINCT", "GROUP", "MIN(", "MAX(", *SET_OPERATIONS]):
        rows = [tuple(map(representative, row)) for row in rows]
    if statement.startswith("SHOW CREATE TABLE"):
        # MySQL puts each operator of an expression into parentheses.
        lines = [line.rstrip(b",") for line in rows[0][1].translate(None, b"()").splitlines()]
        # It also lists the index of the virtual column g last.
        rows = list(enumerate(sorted(lines, key=lambda line: line.startswith(b"  KEY `ig`"))))
    if not is_ordered(statement):
        rows.sort(key=repr)
    is_catalog = not statement.startswith(("SELECT", "WITH", "(")) or "_schema." in statement
    types = (
        []
        if is_catalog
        else [kind(each, statement.startswith("SELECT * FROM t")) for each in columns]
    )
    return Answer(names=[column.name for column in columns], types=types, rows=rows)


SET_OPERATIONS = ["UNION", "INTERSECT", "EXCEPT"]


def is_ordered(statement):
    """Whether the outermost query has ORDER BY. The generators make such orders total."""
    before, found, _ = statement.rpartition("ORDER BY")
    return bool(found) and before.count("(") == before.count(")")


def kind(column, exact):
    """The width of a computed integer or string depends on MySQL's plan, so it is left out."""
    code = column.type_code
    if exact:
        return f"{code}({column.length},{column.scale}) {column.flags & UNSIGNED}"
    if code in (1, 2, 3, 8, 9, 13):
        return "integer"
    if code == 246:
        return f"decimal({column.scale})"
    if 249 <= code <= 254:
        return "binary" if column.charsetnr == BINARY_COLLATION else "text"
    return str(code)


def normal(value, column):
    """The last digits of a floating-point sum depend on the order of the rows."""
    if value is not None and column.type_code in (4, 5):
        return f"{float(value) + 0:.11g}"
    return value


def without_scale(value, column):
    """MySQL may send the result of IF with the scale of the branch instead of the column's."""
    is_fraction = column.type_code == 246 and value and b"." in value
    return value.rstrip(b"0").rstrip(b".") if is_fraction else value


def representative(value):
    """Any of several strings that a collation finds equal may stand for their group."""
    if not isinstance(value, bytes):
        return value
    text = unicodedata.normalize("NFD", value.decode(errors="backslashreplace"))
    return "".join(c for c in text if not unicodedata.combining(c)).lower().rstrip(" ")
