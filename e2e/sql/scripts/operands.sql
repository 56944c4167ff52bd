# A literal that an ascii or utf8mb3 column cannot hold is no operand for it.
CREATE TABLE c (id INT PRIMARY KEY, a VARCHAR(9) CHARSET ascii, u VARCHAR(9) CHARSET utf8mb3, KEY (a), KEY (u));
INSERT INTO c VALUES (1, 'e', X'EFBFBD');
DELETE FROM c WHERE a = '{C3A9}';
DELETE FROM c WHERE u = '{F09F9880}';
DELETE FROM c WHERE a LIKE '{C3A9}%';
DELETE FROM c WHERE a IN ('{C3A9}', 'b');
SELECT CONCAT(u, '{F09F9880}') FROM c;
SELECT REPLACE(a, 'e', '{C3A9}') FROM c;
SELECT IF(id, u, '{F09F9880}') FROM c;
SELECT a FROM c UNION SELECT '{C3A9}';
ALTER TABLE c ADD CHECK (a <> '{C3A9}');
SELECT id, u = '{C3A9}' AS x, CONVERT(a USING utf8mb4) = '{C3A9}' AS y FROM c WHERE a = 'E';
# A date among strings is still a date where a number is needed.
CREATE TABLE d (d DATE, dt DATETIME(3));
INSERT INTO d VALUES ('2020-03-31', '2016-01-01 01:02:03.456');
SELECT GREATEST(d, '2020-1-1') + 0 AS a, GREATEST(d, '2020-1-1') > 20200101 AS b, LEAST(dt, '2020-1-1') DIV 1 AS c FROM d;
SELECT CAST(GREATEST(dt, '2000-1-1') AS DECIMAL(30, 4)) AS a, IF(1, d, 'x') + 0 AS b, NULLIF(d, '2000-01-01') + 0 AS c FROM d;
SELECT SUM(GREATEST(d, '2020-1-1')) AS a FROM d;
# A generated column does not divide by the setting of the session that writes it.
CREATE TABLE g (id INT PRIMARY KEY, n INT, v DECIMAL(30, 20) AS (n / 3), s DECIMAL(30, 20) AS (n / 3) STORED, KEY (v));
INSERT INTO g (id, n) VALUES (1, 1);
SET div_precision_increment = 12;
INSERT INTO g (id, n) VALUES (2, 1), (3, 1);
DELETE FROM g WHERE id = 3;
SELECT id, s FROM g ORDER BY id;
SELECT id, v FROM g FORCE INDEX (v) ORDER BY v, id;
# A separator that the character set lacks becomes a question mark, and latin1 counts single bytes.
CREATE TABLE s (id INT PRIMARY KEY, l VARCHAR(9) CHARSET latin1, a VARCHAR(9) CHARSET ascii, u VARCHAR(9) CHARSET utf8mb3);
INSERT INTO s VALUES (1, '{C3A9C3A9}', 'a', '{C3A9C3A9}'), (2, '{C3A9C3A9}', 'b', '{C3A9C3A9}');
SELECT GROUP_CONCAT(l SEPARATOR '{D0B6}') AS l, GROUP_CONCAT(a SEPARATOR '{C3A9}') AS a, GROUP_CONCAT(u SEPARATOR '{F09F9880}') AS u FROM s;
SET group_concat_max_len = 4;
SELECT GROUP_CONCAT(l) AS l, GROUP_CONCAT(a, u ORDER BY id) AS u FROM s;
SELECT LAG(a, 1, '{C3A9}') OVER (ORDER BY id) FROM s;
# LEAST and GREATEST of a FLOAT and a BIGINT, and of a time where a number is needed.
CREATE TABLE e (f FLOAT, b BIGINT, t TIME, d DATE, bits BIT(8), n DECIMAL(4, 2));
INSERT INTO e VALUES (1.1, 16777217, '10:20:30', '2020-03-31', 65, 10.40);
SELECT GREATEST(f, b) AS a, LEAST(f, b) AS b, GREATEST(b, f) AS c FROM e;
SELECT GREATEST(t, 9) AS a, GREATEST(t, 9) + 0 AS b, LEAST(t, 9) + 0 AS c, GREATEST(t, 9) > 10 AS d, GREATEST(t, 9) DIV 1 AS e FROM e;
# An assignment has the type of its variable.
SELECT (@v := d) + 0 AS a, (@w := t) + 0 AS b, (@v := d) > '2020-1-1' AS c, @x := f AS d, @y := bits AS e FROM e;
# A variable that was an integer is rounded where text is needed, unless it has become a string.
SET @i = 0, @s = 0;
SELECT @i := @i + n AS a, CONCAT(@i) AS b, LENGTH(@i) AS c, IF(1, @i, 0) AS d FROM e;
SELECT @s := CONCAT(@s, 'xy') AS a, LENGTH(@s) AS b, UPPER(@s) AS c, RIGHT(@s, 1) AS d, @s LIKE '%y' AS e FROM e;
# IF and CASE pass on the index of an ENUM and the number of a BIT value. ANY_VALUE gives the label.
CREATE TABLE l (id INT PRIMARY KEY, st ENUM('10', '20', '5'), se SET('10', '20', '5'), bits BIT(8), d DATE, big BIGINT, wide BIT(64));
INSERT INTO l VALUES (1, '20', '5', 65, '2020-03-04', 0, 0);
SELECT IF(id, st, st) + 0 AS a, IF(id, se, 'x') * 1 AS b, CASE WHEN id THEN st ELSE 'x' END = 2 AS c, CAST(IF(id, st, 'x') AS SIGNED) AS d, IF(id, st, 'x') AS e FROM l;
SELECT IF(id, bits, 'x') + 0 AS a, IF(id, bits, 'x') = 65 AS b, IF(id, bits, 'x') AS c, COALESCE(st, 'x') + 0 AS d, IF(id, (SELECT st FROM l), 'x') + 0 AS e FROM l;
SELECT ANY_VALUE(st) + 0 AS a, ANY_VALUE(se) + 0 AS b, ANY_VALUE(st) = 20 AS c, ANY_VALUE(st) AS d FROM l GROUP BY d;
SELECT bits AS a FROM l UNION ALL SELECT 'x';
# A DATE column that is copied into a BIGINT gets a time, and a computed date does not.
UPDATE l SET big = d, wide = d;
INSERT INTO l (id, big) SELECT 2, d FROM l;
INSERT INTO l (id, big) SELECT 3, DATE(d) FROM l WHERE id = 1;
INSERT INTO l (id, d, big) VALUES (4, '2021-01-02', d);
INSERT INTO l (id, big) VALUES (5, DATE '2021-01-02');
SELECT id, big, wide + 0 AS wide FROM l;
INSERT INTO l (id, big) SELECT DISTINCT 6, DATE(d) FROM l WHERE id = 1;
SELECT big FROM l WHERE id = 6;
SELECT IF(id, st, 'x') IN (1, 2) AS a, IF(id, st, 0) IN (1, 2, 3, 4, 5, 6, 7, 8, 9) AS b, IF(id, st, 'x') IN ('20', '1') AS c FROM l WHERE id = 1;
SELECT bits AS a FROM l WHERE id = 1 UNION ALL SELECT CAST('1' AS JSON);
# They do so as conditions and as integer arguments too.
CREATE TABLE w (id INT PRIMARY KEY, e ENUM('20', '0', 'new'), f BIT(1));
INSERT INTO w VALUES (1, '20', 1), (2, '0', 0), (3, 'new', 1);
SELECT id FROM w WHERE IF(id, e, 'x');
SELECT id FROM w WHERE IF(id, f, 'x') AND id;
SELECT x.id FROM w x JOIN w y ON IF(x.id = y.id, x.e, '0') ORDER BY 1;
SELECT NOT IF(id, e, 'x') AS a, IF(id, e, 'x') IS TRUE AS b, IF(id, f, 'x') OR 0 AS c, IF(id, e, 'x') XOR 1 AS d, IF(IF(id, e, 'x'), 1, 2) AS g FROM w;
SELECT REPEAT('a', IF(id, e, 'x')) AS a, LEFT('abcd', IF(id, e, 'x')) AS b, SUBSTRING('abcd', IF(id, e, 'x'), IF(id, e, 'x')) AS c, ELT(IF(id, e, 'x'), 'p', 'q', 'r') AS d, LPAD('a', IF(id, e, 'x'), IF(id, e, 'x')) AS g FROM w;
SELECT SUBSTRING_INDEX('a.b.c.d', '.', IF(id, e, 'x')) AS a, LOCATE('a', 'aaaa', IF(id, e, 'x')) AS b, LENGTH(SPACE(IF(id, e, 'x'))) AS c, MAKE_SET(IF(id, e, 'x'), 'p', 'q') AS d, BIT_COUNT(IF(id, e, 'x')) AS g, HEX(CHAR(IF(id, e, 'x'))) AS h, MAKEDATE(2020, IF(id, e, 'x')) AS i FROM w;
SELECT BIT_COUNT(IF(id = 1, e, f)) AS a FROM w;
# GROUP BY and DISTINCT keep only the text.
SELECT IF(id, e, 'x') AS a, COUNT(*) AS n FROM w GROUP BY a HAVING a ORDER BY a;
SELECT IF(id, e, 'x') AS a FROM w GROUP BY a HAVING a = 20 OR a = 'new' ORDER BY a + 0, a;
SELECT DISTINCT IF(id, e, 'x') AS a FROM w ORDER BY NOT a, a;
SELECT DISTINCT IF(id, e, 'x') AS a FROM w ORDER BY a DESC;
SELECT IF(id, e, 'x') AS a, COUNT(*) AS n FROM w GROUP BY a WITH ROLLUP HAVING GROUPING(a) = 0 ORDER BY a;
