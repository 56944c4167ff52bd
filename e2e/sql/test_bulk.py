"""Statements that write their rows in batches. MySQL 8.4 passes these tests too."""

import pytest
from conftest import connect, error_of, rows


def values(pairs):
    return ", ".join(f"({first}, {second})" for first, second in pairs)


@pytest.mark.parametrize("key", ["PRIMARY KEY", "UNIQUE"])
@pytest.mark.parametrize("taken", [(0, -1), (300, -1), (599, -1), (-1, 300)])
@pytest.mark.parametrize("committed", [True, False])
def test_a_sorted_insert_notices_one_duplicate(db, key, taken, committed):
    rows(db, f"CREATE TABLE t (id INT {key}, u INT UNIQUE)")
    rows(db, f"SET autocommit = {int(committed)}")
    rows(db, f"INSERT INTO t VALUES {values([taken])}")
    batch = values((n, n) for n in range(600))
    assert error_of(rows, db, f"INSERT INTO t VALUES {batch}") == 1062
    assert db.cursor().execute(f"INSERT IGNORE INTO t VALUES {batch}") == 599
    assert rows(db, "CHECK TABLE t")[0][3] == "OK"


def test_a_sorted_insert_notices_a_duplicate_among_its_own_rows(db):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, n INT)")
    batch = values((n - (n == 70), n) for n in range(100))
    assert error_of(rows, db, f"INSERT INTO t VALUES {batch}") == 1062
    assert db.cursor().execute(f"INSERT INTO t VALUES {batch} ON DUPLICATE KEY UPDATE n = 0") == 101
    assert rows(db, "SELECT id FROM t WHERE n = 0") == [(0,), (69,)]


def test_the_set_clause_of_a_load_sees_each_line(database, tmp_path):
    file = tmp_path / "lines"
    file.write_text("1\t\\N\n2\té\n3\t\\N\n4\tlonger\\ttext\n")
    with connect(database=database, local_infile=True) as db:
        rows(db, "SET GLOBAL local_infile = ON")
        rows(db, "CREATE TABLE t (id INT, s TEXT)")
        load = (
            "LOAD DATA LOCAL INFILE %s INTO TABLE t (@n, @s) SET id = @n * 2, s = CONCAT(@s, '!')"
        )
        rows(db, load, [str(file)])
        assert rows(db, "SELECT * FROM t") == [
            (2, None),
            (4, "é!"),
            (6, None),
            (8, "longer\ttext!"),
        ]


@pytest.mark.parametrize(("rule", "affected"), [("IGNORE", 2), ("REPLACE", 8)])
def test_a_table_from_a_query_reports_its_duplicates_and_its_first_id(db, rule, affected):
    rows(db, "CREATE TABLE s (n INT PRIMARY KEY)")
    rows(db, "INSERT INTO s VALUES (1), (2), (3), (4), (5)")
    table = "t (id INT AUTO_INCREMENT PRIMARY KEY, UNIQUE (k)) AUTO_INCREMENT = 7"
    with db.cursor() as cursor:
        assert cursor.execute(f"CREATE TABLE {table} {rule} SELECT n % 2 k FROM s") == affected
        assert b"Records: 5  Duplicates: 3" in cursor._result.message
        assert cursor.lastrowid == 7
    assert rows(db, "SELECT LAST_INSERT_ID()") == [(7,)]
