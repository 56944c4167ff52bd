CREATE DATABASE shop CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci;
USE shop;
SET sql_mode = 'STRICT_ALL_TABLES', time_zone = '+00:00';
CREATE TABLE numbers (id INT AUTO_INCREMENT PRIMARY KEY, y YEAR, a TINYINT, b SMALLINT UNSIGNED,
  c MEDIUMINT, d INT UNSIGNED, e BIGINT, f BIGINT UNSIGNED, g FLOAT, h DOUBLE, i DECIMAL(65,30),
  j DECIMAL(5,0), k DECIMAL(9,9), l DECIMAL(12,2), m BIT(1), n BIT(13), o BIT(64));
INSERT INTO numbers VALUES
  (NULL, 1901, -128, 0, -8388608, 0, -9223372036854775808, 0, -1.5, -0.1,
   -12345678901234567890123456789012345.123456789012345678901234567891, -99999, -0.000000001,
   -0.05, 0, 1, 1),
  (NULL, 2155, 127, 65535, 8388607, 4294967295, 9223372036854775807, 18446744073709551615, 1024.25,
   123456.789, 0.5, 0, 0.999999999, 1234567890.12, 1, 8191, 18446744073709551615),
  (NULL, 0, 0, 0, -1, 1, -1, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0);
INSERT INTO numbers () VALUES ();
CREATE TABLE times (id INT PRIMARY KEY, a DATE, b DATETIME, c DATETIME(3), d DATETIME(6),
  e TIMESTAMP NULL, f TIMESTAMP(2) NULL, g TIME, h TIME(1), i TIME(4), j TIME(6));
INSERT INTO times VALUES
  (1, '1000-01-01', '9999-12-31 23:59:59', '2024-02-29 01:02:03.456', '1969-12-31 23:59:59.999999',
   '1970-01-01 00:00:01', '2038-01-19 03:14:07.99', '-838:59:59', '-00:00:00.1', '-01:02:03.0004',
   '-00:00:01.000001'),
  (2, '0000-00-00', '0000-00-00 00:00:00', '2024-00-00 00:00:00', NULL, '0000-00-00 00:00:00',
   '2024-06-01 12:00:00.01', '838:59:59', '00:00:00.9', '12:00:00.9999', '100:00:00.5');
CREATE TABLE strings (id VARCHAR(20) PRIMARY KEY, a CHAR(3), b CHAR(255), c VARCHAR(300),
  d VARCHAR(10) CHARACTER SET latin1, e BINARY(4), f VARBINARY(300), g TINYTEXT, h TEXT,
  i MEDIUMBLOB, j LONGTEXT, k ENUM('s', 'm', 'größer'), l SET('a', 'b', 'c', 'd', 'e', 'f', 'g',
  'h', 'i'), UNIQUE KEY (a), KEY (c(10)));
INSERT INTO strings VALUES
  ('🍐', 'é ', REPEAT('🍎', 255), 'trailing ', 'naïve€', x'0100', x'00ff00', 'tiny', '',
   REPEAT(x'ab', 1500000), REPEAT('long', 20000), 'größer', 'a,i'),
  ('', '', '', '', '', '', '', '', NULL, '', '', 's', '');
CREATE TABLE documents (id INT PRIMARY KEY, body JSON);
INSERT INTO documents VALUES (1, 'null'), (2, NULL), (3, '"text"'), (4, '[]'), (5, '{}'),
  (6, '{"a": [1, -2, 70000, -70000, 5000000000, 18446744073709551615, 1.5], "bb": {"c": true}}'),
  (7, CONCAT('["', REPEAT('x', 70000), '", 70000, false, {"k": null}]'));
UPDATE numbers SET a = 1, i = -i;
UPDATE times SET id = id + 10;
UPDATE strings SET c = 'changed' WHERE id <> '';
UPDATE documents SET body = '[1]' WHERE id = 4;
DELETE FROM numbers WHERE id = 4;
CREATE TABLE keyless (a INT, b VARCHAR(10));
INSERT INTO keyless VALUES (1, 'x'), (1, 'x'), (1, 'X'), (NULL, NULL);
DELETE FROM keyless WHERE b = BINARY 'x' LIMIT 1;
UPDATE keyless SET a = 2 WHERE a IS NULL OR b = BINARY 'X';
CREATE TABLE parents (id INT PRIMARY KEY, n INT DEFAULT 5, twice INT AS (n * 2) STORED,
  thrice INT AS (n * 3) VIRTUAL);
CREATE TABLE children (id INT PRIMARY KEY, parent INT,
  FOREIGN KEY (parent) REFERENCES parents (id) ON DELETE CASCADE ON UPDATE CASCADE);
BEGIN;
INSERT INTO parents (id) VALUES (1), (2);
INSERT INTO children VALUES (1, 1), (2, 2);
SAVEPOINT s;
DELETE FROM parents;
ROLLBACK TO s;
DELETE FROM parents WHERE id = 1;
UPDATE parents SET id = 3, n = 7;
COMMIT;
BEGIN;
INSERT INTO parents (id) VALUES (9);
ROLLBACK;
SET foreign_key_checks = 0;
INSERT INTO children VALUES (3, 404);
SET foreign_key_checks = 1;
INSERT INTO parents (id) VALUES (3), (4) ON DUPLICATE KEY UPDATE n = n + 1;
REPLACE INTO parents (id, n) VALUES (4, 44);
CREATE TABLE changing (id INT PRIMARY KEY, a INT);
INSERT INTO changing VALUES (1, 1);
ALTER TABLE changing ADD COLUMN b VARCHAR(5) DEFAULT 'new' AFTER id;
INSERT INTO changing VALUES (2, 'two', 2);
CREATE INDEX by_a ON changing (a);
ALTER TABLE changing MODIFY a BIGINT, DROP COLUMN b;
UPDATE changing SET a = 5000000000;
RENAME TABLE changing TO changed;
CREATE TABLE copied AS SELECT id, a FROM changed;
CREATE TABLE emptied LIKE changed;
INSERT INTO emptied SELECT * FROM changed;
TRUNCATE emptied;
INSERT INTO emptied VALUES (7, 7);
CREATE TEMPORARY TABLE scratch (a INT);
INSERT INTO scratch VALUES (1);
DROP TABLE scratch;
CREATE TABLE dropped (a INT);
DROP TABLE dropped;
DROP TABLE IF EXISTS never;
CREATE VIEW large AS SELECT id FROM changed WHERE a > 10;
CREATE TABLE ledger (id INT AUTO_INCREMENT PRIMARY KEY, amount INT);
CREATE TABLE total (amount INT);
INSERT INTO total VALUES (0);
