# When generated columns are computed again.
SET time_zone = '+08:00';
CREATE TABLE p (id INT PRIMARY KEY);
CREATE TABLE c (p INT, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED, twice INT AS (p * 2),
  FOREIGN KEY (p) REFERENCES p (id) ON UPDATE CASCADE);
INSERT INTO p VALUES (1);
INSERT INTO c (p, at) VALUES (1, '2020-01-01 01:00');
SET time_zone = '+00:00';
UPDATE p SET id = 2;
SELECT p, day, twice FROM c;
# The name of an input goes to another column.
CREATE TABLE m (a INT, b INT, g INT AS (a * 2) STORED);
INSERT INTO m (a, b) VALUES (1, 5);
ALTER TABLE m DROP a, RENAME COLUMN b TO a, MODIFY g INT AS (a * 2) STORED;
SELECT a, g FROM m;
CREATE TABLE z (a INT, v INT AS (a + 1) NOT NULL, KEY (v));
INSERT IGNORE INTO z (a) VALUES (NULL);
SELECT a, v FROM z;
SELECT COUNT(*) FROM z WHERE v = 0;
ALTER TABLE z MODIFY v INT AS (a + 1) NULL;
DELETE FROM z;
SELECT COUNT(*) FROM z FORCE INDEX (v);
CREATE TABLE n (a CHAR(1), e ENUM('x') AS (a) NOT NULL, KEY (e));
INSERT IGNORE INTO n (a) VALUES (NULL);
SELECT a, e + 0 FROM n;
DELETE FROM n;
SELECT COUNT(*) FROM n FORCE INDEX (e);
SELECT SUBSTRING_INDEX(_latin1'a---b', '--', -1) AS single, SUBSTRING_INDEX('a---b', '--', -1) AS wide;
