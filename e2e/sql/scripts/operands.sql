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
