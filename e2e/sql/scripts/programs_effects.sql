# How often a stored function is called, and which of its statement's writes it sees.
CREATE TABLE t (id INT PRIMARY KEY, v INT);
INSERT INTO t VALUES (1, 10), (2, 20), (3, 30), (4, NULL);
CREATE TABLE seq (n INT);
INSERT INTO seq VALUES (0);
CREATE FUNCTION next_value() RETURNS INT DETERMINISTIC
  BEGIN UPDATE seq SET n = n + 1; RETURN (SELECT n FROM seq); END;
CREATE FUNCTION counted() RETURNS INT NO SQL BEGIN SET @c = @c + 1; RETURN @c; END;
CREATE FUNCTION same(x INT) RETURNS INT DETERMINISTIC RETURN x;
CREATE FUNCTION odd(x INT) RETURNS INT NO SQL RETURN IFNULL(x % 2, 7);
CREATE FUNCTION refuses(x INT) RETURNS INT NO SQL
  BEGIN IF x = 2 THEN SIGNAL SQLSTATE '45000'; END IF; RETURN x; END;
SELECT CASE next_value() WHEN 5 THEN 'five' WHEN 2 THEN 'two' WHEN 1 THEN 'one' END c;
SELECT (next_value(), 1) IN ((9, 1), (2, 1)) c;
SELECT id, (SELECT next_value()) n, (SELECT same(t.v)) v FROM t;
SELECT CASE same(v > 10) WHEN 0 THEN 'low' WHEN 1 THEN 'high' END c, COUNT(*) FROM t
  GROUP BY CASE same(v > 10) WHEN 0 THEN 'low' WHEN 1 THEN 'high' END ORDER BY 1;
SELECT id, (same(v), 1) IN ((10, 1), (NULL, 2), (30, NULL)) c FROM t;
SET @c = 0;
SELECT (counted(), 1) IN ((9, 1), (1, 1)) c;
# A view or a derived table calls a function only for the rows and columns that are read.
CREATE VIEW checked AS SELECT id, v, refuses(id) r, odd(id) o FROM t;
SELECT * FROM checked WHERE id = 3;
SELECT id FROM checked;
SELECT r FROM (SELECT id, refuses(id) r FROM t) d WHERE id = 1;
WITH d AS (SELECT id, refuses(id) r FROM t) SELECT r FROM d WHERE id = 4;
SELECT o, COUNT(*) FROM checked GROUP BY o HAVING o >= 0 ORDER BY o;
SELECT o, o + 1, COUNT(*) FROM checked GROUP BY o ORDER BY o + 2;
SELECT o, o + 1 FROM checked GROUP BY 1 ORDER BY 1;
SELECT o, SUM(o) FROM checked GROUP BY o WITH ROLLUP;
SELECT DISTINCT o FROM checked ORDER BY o;
SELECT id, SUM(o) OVER (PARTITION BY o ORDER BY id) s FROM checked ORDER BY id;
SELECT t.id, c.o FROM t LEFT JOIN checked c ON c.id = t.id + 2 ORDER BY t.id;
SELECT t.id, c.id FROM t LEFT JOIN checked c ON c.o = t.id ORDER BY 1, 2;
SELECT t.id, c.id FROM t LEFT JOIN (SELECT id, odd(id) o FROM t WHERE odd(id)) c ON c.id = t.id
  WHERE c.o IS NULL ORDER BY 1;
SELECT id FROM checked WHERE o IN (SELECT id FROM t) ORDER BY id;
UPDATE checked SET v = v + o WHERE id = 3;
SELECT * FROM t;
# A function sees the rows that its statement has written.
CREATE TABLE o (id INT PRIMARY KEY, k INT, u INT, KEY (u));
CREATE FUNCTION next_k() RETURNS INT READS SQL DATA RETURN (SELECT IFNULL(MAX(k), 0) + 1 FROM o);
CREATE FUNCTION total() RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM o);
INSERT INTO o SELECT id, next_k(), id FROM t;
INSERT INTO o SELECT id + 10, next_k(), id FROM o WHERE id < 3;
INSERT INTO o SELECT id + 20, 0, 0 FROM t WHERE total() < 8;
INSERT INTO o SELECT a.id, 0, 0 FROM t a JOIN t b ON b.id = a.id WHERE a.id < 3
  ON DUPLICATE KEY UPDATE k = next_k() + b.v;
SELECT * FROM o ORDER BY id;
UPDATE o SET k = k + 20 WHERE next_k() < 50;
UPDATE o SET k = next_k() WHERE total() > 0 ORDER BY id DESC LIMIT 2;
UPDATE o SET id = id + 100 WHERE next_k() > 0 AND id > 20;
SELECT * FROM o ORDER BY id;
DELETE FROM o WHERE total() > 5;
CREATE TRIGGER moves BEFORE UPDATE ON o FOR EACH ROW SET NEW.id = NEW.id + 7;
UPDATE o SET k = same(k + 1) WHERE id BETWEEN 121 AND 122 OR id BETWEEN 127 AND 140;
SELECT * FROM o ORDER BY id;
# A handler in a function keeps the rows before the one that has failed.
CREATE TABLE p (id INT PRIMARY KEY, v TINYINT);
CREATE FUNCTION goes_on() RETURNS INT DETERMINISTIC BEGIN
  DECLARE errors INT DEFAULT 0;
  DECLARE CONTINUE HANDLER FOR SQLEXCEPTION SET errors = errors + 1;
  INSERT INTO p VALUES (1, 1), (2, 1 / 0);
  INSERT INTO p VALUES (3, 3), (4, (SELECT id FROM t));
  INSERT INTO p SELECT id + 10, refuses(id) FROM t;
  INSERT INTO p SELECT id + 20, 6 / (3 - id) FROM t;
  UPDATE p SET v = 100 / (11 - id);
  RETURN errors;
END;
SELECT goes_on();
SELECT * FROM p;
# INTO assigns from left to right, and a failure leaves NULL.
CREATE PROCEDURE assigns() BEGIN
  DECLARE a, b TINYINT DEFAULT 1;
  DECLARE c CURSOR FOR SELECT 300;
  DECLARE CONTINUE HANDLER FOR SQLEXCEPTION SELECT 'failed', a, b;
  SELECT id, a INTO a, b FROM t WHERE id = 3;
  SELECT a, b;
  SELECT 300 INTO a;
  SELECT 5, (SELECT id FROM t) INTO a, b;
  OPEN c;
  FETCH c INTO a;
END;
CALL assigns();
SET @a = 1, @b = 2;
SELECT @b, @a INTO @a, @b;
SELECT @a, @b;
CREATE PROCEDURE page(first INT, size INT) SELECT id FROM t ORDER BY id LIMIT first, size;
CALL page(NULL, 2);
CALL page(1, NULL);
CALL page(0, -1);
