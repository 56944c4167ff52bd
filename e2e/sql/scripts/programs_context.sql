# A prepared statement keeps its database and the meaning of its text.
CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT DEFAULT 0, u DATETIME ON UPDATE NOW());
INSERT INTO t (id, a) VALUES (1, 1);
DROP DATABASE IF EXISTS script_programs_context_2;
CREATE DATABASE script_programs_context_2;
CREATE TABLE script_programs_context_2.t SELECT 7 a;
PREPARE reads_t FROM 'SET @x = (SELECT MAX(a) FROM t)';
USE script_programs_context_2;
EXECUTE reads_t;
PREPARE empties FROM 'TRUNCATE TABLE t';
USE script_programs_context;
EXECUTE empties;
SELECT @x, DATABASE(), COUNT(*), (SELECT COUNT(*) FROM script_programs_context_2.t) other FROM t;
DROP DATABASE script_programs_context_2;
SET sql_mode = 'PIPES_AS_CONCAT', @third = 1e0 / 3;
PREPARE s FROM 'SET @x = 1 || 0';
SET sql_mode = DEFAULT;
EXECUTE s;
PREPARE s FROM 'SET @y = ? * 3';
EXECUTE s USING @third;
SELECT @x, @y = 1;
PREPARE s FROM 'SET @x = (SELECT a FROM (SELECT 2 a UNION ALL SELECT 1) d ORDER BY ?, a DESC LIMIT ?)';
SET @one = 1;
EXECUTE s USING @one, @one;
SELECT @x;
# ON UPDATE applies before the triggers, but after them in a join.
CREATE TRIGGER bu BEFORE UPDATE ON t FOR EACH ROW IF @undo THEN SET NEW.a = OLD.a; ELSE SET NEW.b = NEW.b + 1; END IF;
UPDATE t SET a = a;
INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE a = a;
SET @undo = 1;
UPDATE t JOIN (SELECT 1 k) x SET a = a + 1;
SELECT * FROM t;
# A condition is as strict as its statement, and an argument is always strict.
CREATE TABLE s (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(9), x TEXT, e ENUM('x', 'y') NOT NULL);
CREATE TRIGGER bi BEFORE INSERT ON s FOR EACH ROW
  IF NEW.v = 0 OR NEW.x = 0 THEN SET NEW.e = IFNULL(NEW.e, 'y'), NEW.id = NEW.id; END IF;
INSERT INTO s (v) VALUES ('abc');
INSERT IGNORE INTO s (v) VALUES ('abc');
SET sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO';
INSERT INTO s (x) VALUES ('abc');
SET sql_mode = DEFAULT;
SELECT * FROM s;
CREATE FUNCTION same(x VARCHAR(9)) RETURNS VARCHAR(9) DETERMINISTIC RETURN x;
CREATE PROCEDURE nothing(x INT) DO x;
SELECT same(1 / 0);
CALL nothing(1 / 0);
CREATE PROCEDURE lax(v VARCHAR(9)) CASE v + 0 WHEN 0 THEN SELECT 'zero' c; END CASE;
CALL lax('x');
CREATE TABLE orders (a INT);
CREATE TRIGGER counts AFTER INSERT ON orders FOR EACH ROW UPDATE s SET v = 'counted';
LOCK TABLES orders WRITE, s READ;
INSERT INTO orders (a) VALUES (3);
UNLOCK TABLES;
# No collation wins.
SET NAMES utf8mb4 COLLATE utf8mb4_general_ci;
SELECT same('a') LIKE 'A';
SELECT same('a') REGEXP 'A';
SELECT STRCMP(same('a'), 'A');
SELECT same('a') UNION SELECT 'A';
SET NAMES utf8mb4;
SET sql_mode = '';
CREATE FUNCTION warns() RETURNS INT DETERMINISTIC
  BEGIN DECLARE EXIT HANDLER FOR SQLWARNING RETURN -1; RETURN CAST('1x' AS SIGNED); END;
SET sql_mode = DEFAULT;
CREATE FUNCTION shift() RETURNS INT NO SQL BEGIN SET time_zone = '+03:00'; RETURN 1; END;
SELECT warns(), shift(), @@time_zone;
CREATE PROCEDURE names(e ENUM('b', 'a'), end INT, do INT) BEGIN
  WHILE 3 > do DO SET do = do + 1; END WHILE;
  IF CASE WHEN end = 2 THEN 1 END THEN SET group_concat_max_len := end + do, div_precision_increment := do; END IF;
  SET NAMES latin1;
  CASE e WHEN 2 THEN SELECT 'index'; WHEN 'a' THEN SELECT HEX('é') label; END CASE;
END;
CALL names('a', 2, 0);
SELECT @@group_concat_max_len, @@div_precision_increment;
