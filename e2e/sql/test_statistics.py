"""The planner's statistics and the table of digests, on a cluster of three nodes."""

import pytest
from conftest import connect, error_of, rows, until

DIGESTS = "performance_schema.events_statements_summary_by_digest"

# The columns and the filter of mysqld_exporter's collector perf_schema.eventsstatements.
EXPORTED = f"""
    SELECT ifnull(SCHEMA_NAME, 'NONE') AS SCHEMA_NAME, DIGEST, LEFT(DIGEST_TEXT, 120),
        COUNT_STAR, SUM_TIMER_WAIT, SUM_LOCK_TIME, SUM_CPU_TIME, SUM_ERRORS, SUM_WARNINGS,
        SUM_ROWS_AFFECTED, SUM_ROWS_SENT, SUM_ROWS_EXAMINED, SUM_CREATED_TMP_DISK_TABLES,
        SUM_CREATED_TMP_TABLES, SUM_SORT_MERGE_PASSES, SUM_SORT_ROWS, SUM_NO_INDEX_USED,
        QUANTILE_95, QUANTILE_99, QUANTILE_999
    FROM (SELECT * FROM {DIGESTS}
        WHERE SCHEMA_NAME NOT IN ('mysql', 'performance_schema', 'information_schema')
            AND LAST_SEEN > DATE_SUB(NOW(), INTERVAL 3600 SECOND)
        ORDER BY LAST_SEEN DESC) Q
    GROUP BY 1, 2, Q.DIGEST_TEXT, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20
    ORDER BY SUM_TIMER_WAIT DESC LIMIT 250"""


@pytest.fixture(autouse=True)
def no_digests(db):
    rows(db, f"TRUNCATE {DIGESTS}")


def fill(db, table, values, count):
    """Inserts one row for each i below a multiple of 100."""
    numbers = "WITH RECURSIVE n (j) AS (SELECT 0 UNION ALL SELECT j + 1 FROM n WHERE j < 99)"
    for first in range(0, count // 100, 100):
        hundreds = f"SELECT ({first} + a.j) * 100 + b.j AS i FROM n a, n b"
        query = f"{numbers} SELECT {values} FROM ({hundreds}) m WHERE i < {count}"
        rows(db, f"INSERT INTO {table} {query}")


def size(db, table):
    return rows(db, f"SHOW TABLE STATUS LIKE '{table}'")[0][4]


def cardinalities(db, table):
    return {row[2]: row[6] for row in rows(db, f"SHOW INDEX FROM {table}")}


def test_all_nodes_learn_the_size_of_a_table_without_analyze(db, database):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, few INT, many INT, KEY (few))")
    fill(db, "t", "i, i MOD 3, i DIV 2", 600)
    assert size(db, "t") == 600
    for statement in ["BEGIN", "DELETE FROM t WHERE id < 20", "ROLLBACK"]:
        rows(db, statement)
    assert size(db, "t") == 600
    with connect(1, database=database) as other:
        until(lambda: cardinalities(other, "t") == {"PRIMARY": 600, "few": 3})
        rows(other, "DELETE FROM t WHERE id < 10")
        assert size(other, "t") == 590
        for statement in ["BEGIN", "DELETE FROM t WHERE id < 20", "ANALYZE TABLE t"]:
            rows(other, statement)
        assert (size(other, "t"), size(db, "t")) == (580, 580)
    rows(db, "TRUNCATE t")
    assert size(db, "t") == 0


def test_digests_add_up_the_statements_of_all_nodes(db, database):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, n INT)")
    fill(db, "t", "i, i", 100)
    for node in range(3):
        with connect(node, database=database) as other:
            rows(other, f"SELECT id FROM t WHERE n + 0 <= {node}")
            assert rows(other, "SHOW STATUS LIKE 'Handler_read_next'")[0][1] == "100"
    rows(db, "SET time_zone = '+05:00'")
    shape = "SELECT `id` FROM `t` WHERE `n` + ? <= ?"
    (row,) = [row for row in rows(db, EXPORTED) if (row[0], row[2]) == (database, shape)]
    assert (row[3], row[10], row[11], row[16]) == (3, 6, 300, 3)
    assert row[4] / 3 <= row[17] <= row[4]
    for statement in ["PREPARE s FROM 'SELECT id FROM t WHERE n + ? <= 5'", "EXECUTE s USING @a"]:
        rows(db, statement)
    assert rows(db, f"SELECT COUNT_STAR FROM {DIGESTS} WHERE DIGEST_TEXT = %s", [shape]) == [(4,)]
    with connect(1) as other:
        rows(other, f"TRUNCATE TABLE {DIGESTS}")
    assert not rows(db, f"SELECT 1 FROM {DIGESTS} WHERE DIGEST_TEXT = %s", [shape])


def test_long_statements_share_a_digest(db):
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, s TEXT)")
    for length in [100, 117]:
        values = ", ".join(f"({length * 1000 + i}, '{'x' * length}')" for i in range(200))
        rows(db, f"INSERT INTO t VALUES {values}")
    query = f"SELECT COUNT_STAR, LENGTH(QUERY_SAMPLE_TEXT) <= 1028 FROM {DIGESTS}"
    assert rows(db, f"{query} WHERE SCHEMA_NAME = DATABASE() AND SUM_ROWS_AFFECTED > 1") == [(2, 1)]


def test_values_are_shown_only_to_those_who_may_read_them(db, database):
    rows(db, "CREATE TABLE t (n INT)")
    rows(db, "ANALYZE TABLE t UPDATE HISTOGRAM ON n")
    rows(db, "DROP USER IF EXISTS loader")
    rows(db, "CREATE USER loader IDENTIFIED BY 's3cret one'")
    rows(db, "SET @p = 's3cret two'")
    rows(db, "GRANT INSERT ON t TO loader")
    assert "s3cret" not in repr(rows(db, f"SELECT * FROM {DIGESTS}"))
    listed = f"SELECT 1 FROM information_schema.COLUMN_STATISTICS WHERE SCHEMA_NAME = '{database}'"
    with connect(user="loader", password="s3cret one") as loader:
        assert (rows(db, listed), rows(loader, listed)) == ([(1,)], [])
        assert error_of(rows, loader, f"SELECT * FROM {DIGESTS}") == 1142
        assert error_of(rows, loader, f"TRUNCATE {DIGESTS}") == 1142
    rows(db, "DROP USER loader")


def test_deep_further_shapes_go_to_one_row(db):
    for number in range(4100):
        rows(db, f"SELECT 1 AS a{number}")
    overflow = "SUM(IF(DIGEST IS NULL AND SCHEMA_NAME IS NULL, COUNT_STAR, 0))"
    assert rows(db, f"SELECT COUNT(*), {overflow} FROM {DIGESTS}") == [(4001, 101)]


@pytest.mark.parametrize(
    ("key", "values"),
    [
        ("a", "IF(i MOD 10 = 0, i * 1000000007, i), ''"),
        ("b", "0, MD5(i)"),
        ("a, b", "IF(i MOD 2, 17, i MOD 200), i"),
    ],
    ids=["dense and sparse ids", "random texts", "one large tenant"],
)
def test_deep_a_sample_is_near_the_truth_for_skewed_keys(db, key, values):
    count = 100_000
    columns = "a BIGINT, b VARCHAR(32), few INT, many INT"
    rows(db, f"CREATE TABLE t ({columns}, PRIMARY KEY ({key}))")
    fill(db, "t", f"{values}, IF(CRC32(i) MOD 2, 1, CRC32(i) MOD 40), CRC32(i) MOD 9000", count)
    rows(db, "ANALYZE TABLE t UPDATE HISTOGRAM ON few, many WITH 50 BUCKETS")
    histograms = "information_schema.COLUMN_STATISTICS WHERE SCHEMA_NAME = DATABASE()"
    picked = """HISTOGRAM->'$."sampling-rate"' + 0, HISTOGRAM->'$.buckets[1][1]' + 0,
        (SELECT SUM(n) FROM JSON_TABLE(HISTOGRAM, '$.buckets[*]' COLUMNS (n INT PATH '$[3]')) b)"""
    few, many = rows(db, f"SELECT {picked} FROM {histograms} ORDER BY COLUMN_NAME")
    print(size(db, "t"), few, many)
    assert size(db, "t") == pytest.approx(count, rel=0.2)
    assert few[0] < 0.3
    assert few[1] == pytest.approx(0.525, abs=0.05)
    assert float(many[2]) == pytest.approx(9000, rel=0.25)
