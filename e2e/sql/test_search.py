"""Full-text indexes and partitions under concurrent use, and where they differ from MySQL."""

import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import pytest
from conftest import PORTS, connect, error_of, rows

DOCS = "CREATE TABLE docs (id int PRIMARY KEY, n int, s text, FULLTEXT words (s))"
WORDS = ["apple", "pear", "plum", "quince", "cherry"]


def found(db, text, ending=""):
    query = f"SELECT id FROM docs WHERE MATCH (s) AGAINST (%s IN BOOLEAN MODE) {ending}"
    return sorted(id for (id,) in rows(db, query, [text]))


def insert(db, table, values):
    with db.cursor() as cursor:
        marks = ", ".join(["%s"] * len(values[0]))
        cursor.executemany(f"INSERT INTO {table} VALUES ({marks})", values)


def is_sound(db, table):
    return [row[3] for row in rows(db, f"CHECK TABLE {table}")] == ["OK"]


@contextmanager
def meanwhile(database, step):
    """Repeats a step on another node, from before the block until after it."""
    started, done = Event(), Event()

    def repeat():
        with connect(len(PORTS) - 1, database=database) as other:
            for number in range(2000):
                is_last = done.is_set()
                try:
                    step(other, number)
                finally:
                    started.set()
                if is_last:
                    return

    with ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        started.wait()
        try:
            yield
        finally:
            done.set()
        running.result()


def test_a_search_sees_its_snapshot_and_its_own_writes(db, database):
    other = connect(database=database)
    rows(db, DOCS)
    insert(db, "docs", [(1, 0, "apple"), (2, 0, "apple"), (3, 0, "apple")])
    rows(db, "BEGIN")
    assert found(db, "apple") == [1, 2, 3]
    rows(other, "UPDATE docs SET s = 'pear' WHERE id < 3")
    assert (found(db, "apple"), found(db, "pear")) == ([1, 2, 3], [])
    assert (found(db, "apple", "FOR UPDATE"), found(db, "pear", "FOR SHARE")) == ([3], [1, 2])
    # The update brings the newer text of its row into the transaction.
    rows(db, "UPDATE docs SET n = 1 WHERE id = 1")
    rows(db, "SAVEPOINT earlier")
    rows(db, "INSERT INTO docs VALUES (4, 0, 'pear')")
    assert (found(db, "apple"), found(db, "pear")) == ([2, 3], [1, 4])
    assert found(other, "pear") == [1, 2]
    rows(db, "ROLLBACK TO earlier")
    rows(db, "COMMIT")
    assert found(other, "pear") == [1, 2] and is_sound(db, "docs")


def test_writers_of_the_same_words_do_not_wait_for_each_other(db, database):
    other = connect(database=database)
    rows(db, DOCS)
    for id, writer in enumerate([db, other]):
        rows(writer, "SET innodb_lock_wait_timeout = 1")
        rows(writer, "BEGIN")
        rows(writer, "INSERT INTO docs VALUES (%s, 0, 'apple pie')", [id])
    rows(other, "COMMIT")
    rows(db, "COMMIT")
    assert found(db, '"apple pie"') == [0, 1]


def test_a_search_reads_only_the_rows_that_have_its_words(db):
    rows(db, DOCS)
    insert(db, "docs", [(id, 0, f"common word{id}") for id in range(300)])
    query = "SELECT id FROM docs WHERE MATCH (s) AGAINST ('word7') > 0 ORDER BY id LIMIT 1"
    assert rows(db, f"EXPLAIN {query}")[0][4:7] == ("fulltext", "words", "words")
    # A scan would have to wait for this row.
    with connect(database=rows(db, "SELECT DATABASE()")[0][0]) as holder:
        rows(holder, "BEGIN")
        rows(holder, "UPDATE docs SET n = 1 WHERE id = 0")
        assert rows(db, f"{query} FOR UPDATE NOWAIT") == [(7,)]


def test_cascades_keep_the_index(db):
    rows(db, "CREATE TABLE owners (id int PRIMARY KEY)")
    rows(db, DOCS)
    rows(db, "ALTER TABLE docs ADD FOREIGN KEY (n) REFERENCES owners (id) ON DELETE CASCADE")
    insert(db, "owners", [(1,), (2,)])
    insert(db, "docs", [(1, 1, "apple"), (2, 2, "apple")])
    rows(db, "DELETE FROM owners WHERE id = 1")
    assert found(db, "apple") == [2] and is_sound(db, "docs")


def test_an_index_is_added_and_rebuilt_under_writes(db, database):
    draw = random.Random(1)

    def text():
        return " ".join(draw.sample(WORDS, 2))

    def write(other, number):
        id = draw.randrange(600)
        if number % 3 == 0:
            rows(other, "DELETE FROM docs WHERE id = %s", [id])
        elif number % 3 == 1:
            rows(other, "REPLACE INTO docs VALUES (%s, 0, %s)", [id, text()])
        else:
            rows(other, "UPDATE docs SET s = %s WHERE id = %s", [text(), id])

    rows(db, "CREATE TABLE docs (id int PRIMARY KEY, n int, s text)")
    insert(db, "docs", [(id, 0, text()) for id in range(600)])
    for change in ["ADD FULLTEXT (s)", "MODIFY s varchar(99) COLLATE utf8mb4_general_ci"]:
        with meanwhile(database, write):
            rows(db, f"ALTER TABLE docs {change}, LOCK = NONE")
        stored = rows(db, "SELECT id, s FROM docs ORDER BY id")
        for word in WORDS:
            assert found(db, word) == [id for id, s in stored if word in s.split()]
        assert is_sound(db, "docs")


@pytest.mark.parametrize("text", ["(" * 5000 + "a" + ")" * 5000, "word " * 10_001], ids=len)
def test_a_query_beyond_the_limits_is_refused(db, text):
    rows(db, DOCS)
    assert error_of(found, db, text) == 1210


@pytest.mark.parametrize("verb", ["DROP", "TRUNCATE"])
def test_the_rows_of_a_partition_go_at_once_and_no_others(db, database, verb):
    rows(
        db,
        "CREATE TABLE t (id int, part int, PRIMARY KEY (id, part), KEY (part)) PARTITION BY LIST "
        "(part) (PARTITION old VALUES IN (0), PARTITION new VALUES IN (1))",
    )
    insert(db, "t", [(id, id % 2) for id in range(1000)])
    seen, added = set(), []

    def use(other, number):
        seen.update(rows(other, "SELECT COUNT(*) FROM t WHERE part = 0")[0])
        rows(other, "INSERT INTO t VALUES (%s, 1)", [1000 + number])
        added.append(1000 + number)

    with meanwhile(database, use):
        rows(db, f"ALTER TABLE t {verb} PARTITION old")
    assert seen <= {0, 500}
    assert [id for (id,) in rows(db, "SELECT id FROM t ORDER BY id")] == [
        *range(1, 1000, 2),
        *added,
    ]
    assert is_sound(db, "t")


def test_what_would_not_be_exact_is_refused(db):
    rows(db, "CREATE TABLE k (s varchar(9)) PARTITION BY KEY (s) PARTITIONS 2")
    rows(db, "INSERT INTO k VALUES ('a'), ('b')")
    rows(db, DOCS)
    for statement in [
        "ALTER TABLE docs DROP INDEX words, ADD FULLTEXT words (s) WITH PARSER ngram",
        "SELECT * FROM k PARTITION (p0)",
        "ALTER TABLE k TRUNCATE PARTITION p0",
        "ALTER TABLE k EXCHANGE PARTITION p0 WITH TABLE other",
        "CREATE TABLE e (a int) PARTITION BY RANGE (a) SUBPARTITION BY HASH (a)",
        "CREATE TABLE e (t timestamp, d date AS (DATE(t))) PARTITION BY KEY (d)",
        "CREATE TABLE e (a int) ENCRYPTION = 'Y'",
        "CREATE TABLE e (a int) DATA DIRECTORY = '/elsewhere'",
        "CREATE TABLE e (a int) TABLESPACE mine",
    ]:
        assert error_of(rows, db, statement) == 1235, statement
    # MySQL would delete the row.
    rows(
        db, "CREATE TABLE l (a int) PARTITION BY LIST (a) (PARTITION p VALUES IN (1, 2)) SELECT 2 a"
    )
    narrower = "ALTER TABLE l REORGANIZE PARTITION p INTO (PARTITION p VALUES IN (1))"
    assert error_of(rows, db, narrower) == 1526


def test_removing_the_rows_of_a_partition_needs_the_privilege_to_drop(db, database):
    rows(db, "CREATE TABLE t (a int) PARTITION BY HASH (a) PARTITIONS 2")
    rows(db, "DROP USER IF EXISTS alterer")
    rows(db, "CREATE USER alterer IDENTIFIED BY 'secret'")
    rows(db, f"GRANT ALTER ON {database}.* TO alterer")
    alterer = connect(database=database, user="alterer", password="secret")
    assert error_of(rows, alterer, "ALTER TABLE t TRUNCATE PARTITION p0") == 1142
