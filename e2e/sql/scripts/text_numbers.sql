# Texts and JSON values that are read as numbers, and searches in lists.
# With conditions.
CREATE TABLE t (id INT PRIMARY KEY, d DATE, at DATETIME(3), tm TIME, j JSON, n INT, p DECIMAL(6, 2), w DECIMAL(30, 2), b BIGINT, u BIGINT UNSIGNED, bits BIT(64), e ENUM('a', 'b'), s SET('a', 'B', 'c'), v VARCHAR(30), KEY (n), KEY (b));
INSERT INTO t VALUES (1, '2020-03-31', '2020-03-31 10:11:12.5', '10:11:12', '{"q": "7", "t": 1e-143, "m": -1e-143, "r": 2.5, "y": true, "z": 0}', 0, 0, 0, 0, 18446744073709551615, 18446744073709551615, 'b', 'B,c', '-2.5e1x'), (2, NULL, NULL, NULL, '{"q": 3, "t": 2, "m": 2, "r": 0.4, "y": false, "z": 2}', 2, 2, 2, 2, 2, 2, 'a', 'c', NULL);
SELECT IFNULL(d, 0) = 0 AS a, COALESCE(at, 0) + 0 AS b, COALESCE(tm, 0) * 2 AS c, IFNULL(d, 0) DIV 1 AS e, IFNULL(d, 0) | 0 AS f, IFNULL(e, 0) + 0 AS g FROM t;
SELECT IFNULL(d, 0) IN (0, 2020) AS a, 2020 IN (IFNULL(d, 0), 1) AS b, IFNULL(d, 0) BETWEEN 2019 AND 2021 AS c, IFNULL(d, 0) = n AS e, IFNULL(d, 0) = b AS f, w < IFNULL(d, 0) AS g FROM t;
SELECT NOT IFNULL(d, 0) AS a, IF(IFNULL(d, 0), 1, 2) AS b, IF(id, IFNULL(d, 0), 'x') + 0 AS c, IFNULL(d, 0) = '2020-03-31' AS e, IFNULL(d, 0) AS f FROM t;
SELECT IFNULL(v, '') + 0 AS a, IFNULL(v, '1x') DIV 1 AS b, SUBSTRING('abc', IFNULL(v, '.5')) AS c, CAST(IFNULL(v, '-1-') AS DECIMAL(6, 1)) AS e FROM t;
SELECT CAST(IFNULL(d, 0) AS SIGNED) AS a FROM t;
SELECT SUM(IFNULL(d, 0)) AS a FROM t;
SELECT IFNULL(d, 0) + 0 AS a, COUNT(*) AS b FROM t GROUP BY d ORDER BY 1;
UPDATE t SET p = 2.0 WHERE IFNULL(d, 0) = 0;
CREATE TABLE g (d DATE, j JSON, n BIGINT, alive INT AS (IFNULL(d, 0) = 0), q DOUBLE AS (IF(n, 0, j->'$.q') * 2), same INT AS (n = j->>'$.t'), KEY (alive), KEY (q));
INSERT INTO g (d, j, n) SELECT d, j, n FROM t;
SELECT alive, q, same FROM g ORDER BY n;
SELECT IF(n, 0, j->'$.q') * 2 AS a, CASE WHEN id THEN j->'$.y' ELSE 0 END + 0 AS b, IF(id, j->'$.r', 0) | 0 AS c, IF(id, j->'$.q', 'x') DIV 1 AS e, CONCAT(IF(id, j->'$.q', 0)) AS f FROM t;
SELECT IF(id, j->'$.q', 0) = 7 AS a, IF(id, j->'$.q', 0) IN (7, 8) AS b, NOT IF(id, j->'$.q', 0) AS c, CAST(IF(id, j->'$.q', 0) AS DECIMAL(5, 1)) AS e, COALESCE(j->'$.q', 0) + 0 AS f FROM t;
SELECT SUM(IF(id, j->'$.q', 0)) AS a FROM t;
SELECT n = j->>'$.t' AS a, j->>'$.t' = p AS b, w = j->>'$.t' AS c, b < j->>'$.t' AS e, j->>'$.m' < b AS f, b = j->>'$.z' AS g, n = '1e-143' AS h FROM t;
SELECT n IN (j->>'$.t', 5) AS a, n BETWEEN j->>'$.t' AND 5 AS b, NULLIF(n, j->>'$.t') AS c, CASE n WHEN j->>'$.t' THEN 1 ELSE 0 END AS e FROM t;
SELECT x.id, y.id FROM t x JOIN t y ON y.n = x.j->>'$.t';
SELECT x.id, y.id FROM t x JOIN t y ON y.b = x.j->>'$.z' ORDER BY 1;
SELECT FIND_IN_SET(e, s) AS a, FIND_IN_SET(e, 'a,b') AS b, FIND_IN_SET('b', e) AS c, FIND_IN_SET(CONCAT('c', LEFT(id, 0)), s) AS f, FIND_IN_SET('B ', s) AS g, FIND_IN_SET(e, CONCAT(s)) AS h FROM t;
SELECT FIELD(u, -1) AS a, FIELD(-1, u) AS b, FIELD(u, 1, -1, u) AS c, FIELD(u, -1, 1.5) AS e, FIELD(u, -1, NULL) AS f, FIELD(bits, -1) AS g FROM t;
SELECT FIELD(u, 18446744073709551614, 1.5) AS a, FIELD(u, 18446744073709551614, 1e0) AS b, FIELD(u, '18446744073709551614') AS c, FIELD(u, 18446744073709551614, NULL) AS e FROM t;
