# A duplicate from a query or a file uses up no AUTO_INCREMENT id.
CREATE TABLE source (n INT PRIMARY KEY);
INSERT INTO source WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r LIMIT 1000) SELECT n FROM r;
CREATE TABLE t (id SMALLINT AUTO_INCREMENT PRIMARY KEY, n INT UNIQUE, runs INT DEFAULT 1, KEY (runs));
CREATE PROCEDURE runs(count INT) WHILE count > 0 DO
  INSERT IGNORE INTO t (n) SELECT n FROM source ORDER BY n; SET count = count - 1;
END WHILE;
CALL runs(4);
INSERT INTO t (n) VALUES (0);
INSERT INTO t (n) SELECT n FROM source ORDER BY n ON DUPLICATE KEY UPDATE runs = runs + 1;
INSERT INTO t (n) VALUES (-1);
# New rows between the duplicates, and duplicates among the new rows.
INSERT IGNORE INTO t (n) SELECT IF(n % 100, n, 2000 + n DIV 200) FROM source ORDER BY source.n;
INSERT INTO t (n) SELECT IF(s.n % 300, s.n, 3000 + s.n DIV 600) FROM source s ORDER BY s.n
  ON DUPLICATE KEY UPDATE runs = runs + 1;
INSERT INTO t (n) VALUES (-2);
SELECT * FROM t WHERE id > 998 ORDER BY id;
# VALUES reserves an id for each row.
INSERT IGNORE INTO t (n) VALUES (1), (-3), (2), (-4), (3);
INSERT INTO t (n) VALUES (1), (-5), (2) ON DUPLICATE KEY UPDATE runs = runs + 1;
INSERT INTO t (n) VALUES (-6);
SELECT id, n FROM t WHERE n < -2 ORDER BY id;
# An upsert frees the key of a later row, and explicit ids stand between generated ones.
CREATE TABLE u (id INT AUTO_INCREMENT PRIMARY KEY, n INT UNIQUE);
INSERT INTO u (n) VALUES (1);
INSERT INTO u (n) SELECT IF(s.n < 4, 1, s.n) FROM source s WHERE s.n < 6 ORDER BY s.n
  ON DUPLICATE KEY UPDATE n = u.n + 100 * u.id;
INSERT IGNORE INTO u SELECT IF(n = 6, 50, NULL), n FROM source WHERE n BETWEEN 4 AND 8 ORDER BY n;
SELECT * FROM u ORDER BY id;
# The id is not the primary key, and a trigger sees each row.
CREATE TABLE w (n INT PRIMARY KEY, id INT AUTO_INCREMENT UNIQUE);
CREATE TRIGGER counted BEFORE INSERT ON w FOR EACH ROW SET @rows = 1;
INSERT IGNORE INTO w (n) SELECT n % 3 FROM source WHERE n < 20 ORDER BY source.n;
INSERT IGNORE INTO w (n) SELECT n % 4 FROM source WHERE n < 20 ORDER BY source.n;
INSERT INTO w (n) VALUES (9);
SELECT * FROM w ORDER BY id;
# The first load leaves a gap of another size than in MySQL.
CREATE TABLE l (id INT AUTO_INCREMENT PRIMARY KEY, n INT UNIQUE);
LOAD DATA LOCAL INFILE '{scripts}/skipped_ids.tsv' INTO TABLE l (n);
SELECT COUNT(*), MAX(id), SUM(id * n) FROM l;
CREATE PROCEDURE mark(n INT) BEGIN INSERT INTO l (n) VALUES (n); SET @used = LAST_INSERT_ID() - @last, @last = LAST_INSERT_ID();
END;
CALL mark(-1);
LOAD DATA LOCAL INFILE '{scripts}/skipped_ids.tsv' IGNORE INTO TABLE l (n);
CALL mark(-2);
SELECT @used, @last <= 2050;
