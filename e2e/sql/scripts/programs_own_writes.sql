# Which of its own writes a statement sees while it runs stored programs.
CREATE TABLE t (id INT PRIMARY KEY, v INT, g INT);
CREATE TABLE s (id INT PRIMARY KEY, w INT);
INSERT INTO t VALUES (1, 1, 1), (2, 2, 1), (3, 3, 2), (4, 4, 2);
INSERT INTO s (id) VALUES (1), (2), (3), (4);
CREATE FUNCTION same(x INT) RETURNS INT DETERMINISTIC RETURN x;
CREATE FUNCTION total() RETURNS INT READS SQL DATA RETURN (SELECT SUM(v) FROM t);
CREATE FUNCTION peers(x INT) RETURNS INT DETERMINISTIC RETURN (SELECT COUNT(*) FROM t WHERE g = x);
CREATE PROCEDURE try(q TEXT) BEGIN
  SET @n = 0, @q = q;
  PREPARE p FROM @q;
  START TRANSACTION;
  EXECUTE p;
  SELECT ROW_COUNT() changed, GROUP_CONCAT(id, ':', v ORDER BY id) t FROM t;
  ROLLBACK;
END;
# A derived table is a copy.
CALL try('UPDATE t SET v = same(0) + (SELECT SUM(d.v) FROM (SELECT * FROM t) d WHERE d.id <= t.id)');
CALL try('DELETE FROM t WHERE same(id) AND EXISTS (SELECT 1 FROM (SELECT * FROM t) d WHERE d.id = t.id - 1)');
CALL try('WITH d AS (SELECT * FROM t) DELETE FROM t WHERE same(id) AND EXISTS (SELECT 1 FROM d WHERE d.id = t.id - 1)');
# The first table of a join is written at once, unless the join reads it again.
CALL try('UPDATE t STRAIGHT_JOIN s ON t.id = s.id SET t.v = total()');
CALL try('UPDATE s STRAIGHT_JOIN t ON t.id = s.id SET t.v = total()');
CALL try('UPDATE t LEFT JOIN s ON t.id <= s.id SET t.v = total()');
CALL try('UPDATE t STRAIGHT_JOIN t u ON t.id = u.id SET t.v = total()');
CALL try('UPDATE t STRAIGHT_JOIN s ON t.id = s.id SET t.id = t.id + 10, t.v = total()');
CALL try('UPDATE t STRAIGHT_JOIN s ON t.id = s.id SET t.v = total(), s.w = 1');
CALL try('DELETE t FROM t STRAIGHT_JOIN s ON t.id = s.id WHERE peers(t.g) > 1');
CALL try('DELETE t, s FROM t STRAIGHT_JOIN s ON t.id = s.id WHERE peers(t.g) > 1');
CALL try('DELETE t FROM s STRAIGHT_JOIN t ON t.id = s.id WHERE peers(t.g) > 1');
SET transaction_isolation = 'READ-COMMITTED';
CALL try('UPDATE t SET g = 9, v = 0 WHERE peers(g) = 1 OR id = 1');
SET transaction_isolation = DEFAULT;
CREATE TRIGGER counts AFTER UPDATE ON t FOR EACH ROW SET @n = @n + 1;
CALL try('UPDATE t SET v = (SELECT SUM(d.v) FROM (SELECT * FROM t) d WHERE d.id <= t.id)');
CALL try('UPDATE t SET v = 0 WHERE v + @n < 4');
CALL try('UPDATE t STRAIGHT_JOIN s ON s.id = t.id SET t.v = @n + 10');
# A row that a cascade has deleted does not count for LIMIT.
CREATE TABLE tree (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES tree (id) ON DELETE CASCADE);
INSERT INTO tree VALUES (1, NULL), (2, 1), (3, NULL), (4, NULL), (5, 4), (6, NULL), (7, NULL);
DELETE FROM tree WHERE same(id) ORDER BY id LIMIT 2;
SELECT * FROM tree ORDER BY id;
