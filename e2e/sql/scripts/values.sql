# SYSDATE reads the clock, and UUID_SHORT rises.
SET timestamp = 1000;
SELECT NOW() < '1971-01-01' AS fixed, SYSDATE() > '2020-01-01' AS running;
SET timestamp = DEFAULT;
CREATE TABLE ids (n INT PRIMARY KEY, a BIGINT UNSIGNED, b BIGINT UNSIGNED DEFAULT (UUID_SHORT()));
INSERT INTO ids (n, a)
  WITH RECURSIVE r AS (SELECT 1 n UNION ALL SELECT n + 1 FROM r WHERE n < 40) SELECT n, UUID_SHORT() FROM r;
b> INSERT INTO ids (n, a) VALUES (41, UUID_SHORT());
SELECT SUM(x.a < y.a) AS a, SUM(x.b < y.b) AS b FROM ids x JOIN ids y ON y.n = x.n + 1;
SELECT LAST_INSERT_ID(-1);
# sql_select_limit does not shorten a new table.
SET sql_select_limit = 2;
CREATE TABLE copied AS SELECT n FROM ids;
SELECT n FROM copied ORDER BY n;
SET sql_select_limit = DEFAULT;
SELECT COUNT(*) FROM copied;
# Strict mode holds for the query of a new table.
SET group_concat_max_len = 4;
CREATE TABLE cut AS SELECT GROUP_CONCAT(n) AS list FROM ids;
CREATE TABLE cut AS SELECT CAST(1000 AS DECIMAL(3,1)) AS number;
CREATE TABLE cut IGNORE AS SELECT 1 / 0 AS number;
SELECT 1 / 0;
SET group_concat_max_len = DEFAULT;
# IS NULL and zero dates.
SET sql_mode = '';
CREATE TABLE z (n INT PRIMARY KEY, d DATE NOT NULL, e DATE);
INSERT INTO z VALUES (1, 0, 0), (2, '2020-01-01', '2020-01-01');
SELECT n FROM ids LEFT JOIN z USING (n) WHERE d IS NULL AND n < 4 ORDER BY n;
SELECT n FROM ids LEFT JOIN z USING (n) WHERE e IS NULL AND n < 4 ORDER BY n;
SELECT n FROM z WHERE NOT (d IS NOT NULL);
SELECT n FROM z WHERE d IS NULL OR n = 7;
SET sql_mode = 'TIME_TRUNCATE_FRACTIONAL,REAL_AS_FLOAT';
SELECT CAST('2020-12-31 23:59:59.9999999' AS DATETIME(6)) AS d, CAST('0:0:0.9999999' AS TIME(6)) AS t;
SELECT CAST(1.23456789 AS REAL);
SET sql_mode = DEFAULT;
# A constant takes on the type of a column, with an index and without one.
CREATE TABLE c (
  n INT PRIMARY KEY, y YEAR, f FLOAT(5,2), d DOUBLE(8,2), p DECIMAL(8,2), t TIME,
  KEY (y), KEY (f), KEY (d), KEY (t));
INSERT INTO c VALUES
  (1, 2020, 1.1, 1.14, 1.1, '10:00'), (2, 1999, 2.2, 2.5, 1.14, '11:00'), (3, 2000, 0, 0, 7, '0:00');
CREATE TABLE plain AS SELECT * FROM c;
SELECT n, y = 20, y = '20', y = '0', y = 0, 99 = y, y > 69, y BETWEEN 98 AND 10 FROM plain ORDER BY n;
SELECT n FROM c WHERE y = 20;
SELECT n FROM c WHERE y BETWEEN 98 AND 10 ORDER BY n;
SELECT n FROM c WHERE y IN (20, 1, 2, 3, 4, 5, 6, 7, 8, 99) ORDER BY n;
SELECT YEAR('2020-01-01') = 20;
SELECT n, f = 1.1, f > 1.1, f <=> 1.1, f = 1.101, f + 1 = 2.1, d = 1.14, f = p FROM plain ORDER BY n;
SELECT n FROM c WHERE f = 1.1;
SELECT n FROM c WHERE f = '1.1';
SELECT n FROM c WHERE f > 1.1;
SELECT n FROM c WHERE f <= 1.1 ORDER BY n;
SELECT n FROM c WHERE f IN (1.1, 2.2, 0);
SELECT SUM(f) = 3.3 FROM c;
PREPARE q FROM 'SELECT (SELECT COUNT(*) FROM plain WHERE t = ?) AS a, (SELECT COUNT(*) FROM c WHERE t <= ?) AS b';
SET @t = '10:00:00.4';
EXECUTE q USING @t, @t;
SET @t = '10:00';
EXECUTE q USING @t, @t;
CREATE TABLE days (d DATE, t DATETIME);
INSERT INTO days VALUES ('2020-01-01', '2020-01-01'), ('2020-06-01', '2020-06-01 10:00');
SELECT d FROM days WHERE d < 20200230;
SELECT d FROM days WHERE t > 20200301006000;
SELECT d FROM days WHERE t > 20200302 - 1;
SELECT d FROM days WHERE d = 20200101000000 + 0;
# Numbers as text.
CREATE TABLE v (
  z INT(5) ZEROFILL, f FLOAT, g FLOAT(7,2), a DECIMAL(6,2), b DECIMAL(6,4), y YEAR, bits BIT(8),
  e ENUM('b', 'a'), x VARBINARY(3));
INSERT INTO v VALUES (42, 1.1, 1.1, 1.5, 2.25, 2020, 65, 'a', 0xF00F);
SELECT GROUP_CONCAT(z), GROUP_CONCAT(g), GROUP_CONCAT(IF(z, a, b)), CONCAT(MAX(IF(z, a, b))) FROM v;
SELECT COALESCE(z, 'x'), IF(z, g, 'x'), LEAST(z, '3'), z REGEXP '^0', HEX(y), IFNULL(f, 0) FROM v;
SELECT IF(z, a, b), IF(z, IF(z, a, b), b), -IF(z, a, b), ABS(IF(z, a, b)) FROM v;
SELECT IF(z, a, b) FROM v UNION ALL SELECT 1;
SELECT JSON_ARRAY(IF(z, TRUE, FALSE), ANY_VALUE(TRUE), z > 1, a / 3, CAST(e AS JSON)) AS j FROM v;
SELECT FIRST_VALUE(bits) OVER (), MAX(bits) OVER (), LAG(bits, 0) OVER () FROM v;
SELECT ROUND(1.255, 1 + 1), UNIX_TIMESTAMP(CONCAT('2020-01-01', ' 00:00:00+00:00'));
SELECT STR_TO_DATE('2020-01-02', CONCAT('%Y-%m', '-%d'));
CREATE TABLE texts (a VARCHAR(20), b VARCHAR(20), c VARCHAR(20), d VARCHAR(20));
INSERT INTO texts SELECT bits, b'1000001', a / 3, f FROM v;
SELECT * FROM texts;
UPDATE texts, v SET texts.b = bits;
SELECT b FROM texts;
# The bit aggregates of binary strings.
INSERT INTO v (x) VALUES (0xFF01);
SELECT HEX(BIT_AND(x)), HEX(BIT_OR(x)), HEX(BIT_XOR(x)), BIT_OR(0x41) FROM v;
SELECT HEX(BIT_AND(x)), HEX(BIT_OR(x)) FROM v WHERE z = 7;
SELECT BIT_OR(REPEAT(x, 200)) FROM v;
INSERT INTO v (x) VALUES (0x01);
SELECT BIT_OR(x) FROM v;
# JSON_VALUE gives NULL for what its type cannot hold.
CREATE TABLE j (n INT PRIMARY KEY, j JSON);
INSERT INTO j VALUES
  (1, '"x"'), (2, '1.5'), (3, '-1'), (4, '"12"'), (5, 'true'), (6, '1e30'), (7, '[1]'),
  (8, 'null');
SELECT
  JSON_VALUE(j, '$' RETURNING SIGNED) AS s, JSON_VALUE(j, '$' RETURNING UNSIGNED) AS u,
  JSON_VALUE(j, '$' RETURNING DECIMAL(2,1)) AS d, JSON_VALUE(j, '$' RETURNING CHAR(2)) AS c,
  JSON_VALUE(j, '$' RETURNING JSON) AS j
  FROM j ORDER BY n;
SELECT JSON_VALUE('18446744073709551615', '$' RETURNING SIGNED) AS s;
SELECT JSON_VALUE('{}', '$.a' RETURNING SIGNED DEFAULT 5 ON EMPTY) AS s,
  JSON_VALUE('{}', '$.a' RETURNING JSON DEFAULT '[]' ON EMPTY) AS j,
  JSON_VALUE('["2020-01-02"]', '$[0]' RETURNING DATE) AS d;
SELECT JSON_VALUE('"2021-07-01 12:00:00.678"', '$' RETURNING DATETIME(2)) AS cut,
  JSON_VALUE('"2021-07-01"', '$' RETURNING DATETIME) AS d, JSON_VALUE('300', '$' RETURNING TIME) AS t,
  JSON_VALUE('1', '$' RETURNING YEAR) AS y, JSON_VALID('{}\0') AS ended,
  JSON_TYPE('4294967295') AS small, JSON_TYPE('4294967296') AS large,
  TIMESTAMP '2020-01-02.03:04:05.5' AS dotted;
SELECT n, NOT j, j IS TRUE, IF(j, 1, 0) FROM j WHERE j ORDER BY n;
# The conversions of ALTER TABLE.
CREATE TABLE a (
  n INT PRIMARY KEY, flag TINYINT, mask INT, z INT(5) ZEROFILL, g DOUBLE(8,3), bits BIT(8),
  digit CHAR(1), e ENUM('b', 'a'), j JSON, i INT);
INSERT INTO a VALUES (1, 1, 2, 42, 1.5, 49, '1', 'a', '2.5', 7), (2, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
ALTER TABLE a MODIFY flag ENUM('0', '1'), MODIFY mask SET('2', 'b'), MODIFY z VARCHAR(9),
  MODIFY g VARCHAR(9), MODIFY bits VARCHAR(9), MODIFY digit BIT(8), MODIFY e BIT(8), MODIFY j INT,
  MODIFY i JSON;
SELECT flag, mask, z, g, bits, digit + 0, e + 0, j, i FROM a ORDER BY n;
ALTER TABLE a MODIFY j INT AS (n + 7) VIRTUAL;
ALTER TABLE a ADD d DATE NOT NULL;
DELETE FROM a;
ALTER TABLE a ADD d DATE NOT NULL;
# SET changes the character set of the current database until the next USE.
SET character_set_database = latin1;
SELECT @@character_set_database, @@collation_database;
USE script_values;
SELECT @@character_set_database;
