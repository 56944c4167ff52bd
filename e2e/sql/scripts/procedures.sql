# Procedures: parameters, variables, control flow, cursors and results.
# With conditions.
CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, a INT, s VARCHAR(10));
INSERT INTO t (a, s) VALUES (10, 'x'), (20, 'y'), (30, NULL);
CREATE PROCEDURE modes(IN a INT, OUT b VARCHAR(5), INOUT c DECIMAL(5,2))
BEGIN
  SELECT a, b, c;
  SET a = a + 1, b = CONCAT('v', a), c = c * 2;
  SELECT a AS x, B, c + 0;
END;
SET @a = 1, @b = 'old', @c = 1.255;
CALL modes(@a, @b, @c);
SELECT @a, @b, @c;
CALL modes(1, 2, @c);
CALL modes(1, @b);
CALL modes('x', @b, @c);
CALL modes(123456, @b, @c);
SELECT @b, @c;
CALL script_procedures.MODES((SELECT MAX(a) FROM t), @b, @c);
CALL nothing;
CALL nowhere.nothing();
CREATE PROCEDURE modes() DO 1;
CREATE PROCEDURE IF NOT EXISTS modes() DO 1;
DROP PROCEDURE nothing;
DROP PROCEDURE IF EXISTS nothing;
CREATE PROCEDURE nowhere.p() DO 1;
CREATE PROCEDURE types()
BEGIN
  DECLARE i, j TINYINT UNSIGNED DEFAULT 7;
  DECLARE d DATE DEFAULT '2020-01-02 03:04:05';
  DECLARE e ENUM('a', 'b') DEFAULT 2;
  DECLARE c CHAR(4) CHARACTER SET latin1 COLLATE latin1_bin DEFAULT 'ab  ';
  DECLARE f FLOAT DEFAULT 1.1;
  DECLARE n DECIMAL(4,1) DEFAULT i / 3;
  DECLARE js JSON DEFAULT '{"b":1,  "a":[2]}';
  DECLARE ts TIMESTAMP(2) DEFAULT '2020-01-02 03:04:05.678';
  DECLARE bo BOOL;
  DECLARE v VARCHAR(3) DEFAULT 'é';
  DECLARE bi BIT(4) DEFAULT 5;
  SELECT i, j, d, e, e + 0, c, COLLATION(c), COERCIBILITY(c), f, n, js, JSON_EXTRACT(js, '$.a'), ts, bo, v = 'E', COLLATION(v), bi + 0;
  SET i = 256;
END;
CALL types();
CREATE PROCEDURE shadows(a INT)
BEGIN
  DECLARE s VARCHAR(10) DEFAULT 'outer';
  BEGIN
    DECLARE s VARCHAR(10) DEFAULT 'inner';
    DECLARE a INT DEFAULT 2;
    SELECT s, t.s, a, A FROM t WHERE id = a;
  END;
  UPDATE t SET a = a WHERE id = 3;
  SELECT s, t.a FROM t ORDER BY id DESC LIMIT a;
  SELECT id FROM t ORDER BY id LIMIT a, a;
END;
CALL shadows(1);
CREATE PROCEDURE flow(n INT)
 main: BEGIN
  DECLARE i INT DEFAULT 0;
  DECLARE log TEXT DEFAULT '';
  IF n IS NULL THEN LEAVE main; ELSEIF n < 0 THEN SET n = -n; ELSE SET n = n + 0; END IF;
  counting: WHILE i < n DO
    SET i = i + 1;
    IF i = 2 THEN ITERATE counting; END IF;
    CASE i % 3 WHEN 0 THEN SET log = CONCAT(log, 'z'); WHEN 1 THEN BEGIN END; ELSE SET log = CONCAT(log, 'e'); END CASE;
    SET log = CONCAT(log, CASE WHEN i > 3 THEN 'B' ELSE IF(i = 1, 'a', 'b') END);
  END WHILE counting;
  again: REPEAT
    SET i = i - 1;
    IF i = 4 THEN ITERATE again; END IF;
    SET log = CONCAT(log, i);
  UNTIL i < 5 END REPEAT;
  forever: LOOP
    BEGIN
      DECLARE fresh INT;
      SET log = CONCAT(log, COALESCE(fresh, '-')), fresh = 1, i = i + 1;
      IF i > 4 THEN LEAVE forever; END IF;
    END;
  END LOOP;
  SELECT log;
  CASE WHEN n = 6 THEN SELECT 'six'; END CASE;
END main;
CALL flow(NULL);
CALL flow(-6);
CALL flow(1);
CREATE PROCEDURE cursors(low INT)
BEGIN
  DECLARE done, total, x INT DEFAULT 0;
  DECLARE y CHAR(3);
  DECLARE c CURSOR FOR SELECT a, s FROM t WHERE id >= low ORDER BY id;
  DECLARE CONTINUE HANDLER FOR NOT FOUND SET done = 1;
  OPEN c;
  SET low = 100;
  reading: LOOP
    FETCH NEXT FROM c INTO x, y;
    IF done THEN LEAVE reading; END IF;
    INSERT INTO t (a) VALUES (x + 1);
    SET total = total + x;
  END LOOP;
  CLOSE c;
  SELECT total, x, y, LAST_INSERT_ID();
END;
CALL cursors(2);
SELECT LAST_INSERT_ID();
CREATE PROCEDURE misuse(how INT)
BEGIN
  DECLARE x INT;
  DECLARE c CURSOR FOR SELECT a FROM t WHERE id = 1;
  IF how = 1 THEN FETCH c INTO x; END IF;
  IF how = 2 THEN CLOSE c; END IF;
  OPEN c;
  IF how = 3 THEN OPEN c; END IF;
  IF how = 4 THEN FETCH c INTO x, x; END IF;
  FETCH c INTO x;
  FETCH c INTO x;
END;
CALL misuse(1);
CALL misuse(2);
CALL misuse(3);
CALL misuse(4);
CALL misuse(5);
CREATE PROCEDURE selects(low INT, OUT x INT)
BEGIN
  DECLARE y VARCHAR(5) DEFAULT 'kept';
  SELECT a, s, id INTO x, y, @id FROM t WHERE id >= low ORDER BY id;
  SET @y = y;
  SELECT a FROM t WHERE id >= low INTO x;
END;
CALL selects(5, @x);
SELECT @x, @y, @id;
CALL selects(99, @x);
SELECT @x, @y;
CALL selects(1, @x);
CREATE PROCEDURE writes() BEGIN DECLARE n INT; UPDATE t SET a = a + 1 WHERE id < 3; SET n = 5; SET @n = ROW_COUNT(); DELETE FROM t WHERE id > 3; SET n = 1; END;
CALL writes();
SELECT @n, ROW_COUNT();
CREATE PROCEDURE partly() BEGIN INSERT INTO t VALUES (7, 7, 'kept'); INSERT INTO t VALUES (8, 8, 'lost'), (7, 0, ''); END;
CALL partly;
SELECT * FROM t;
CREATE PROCEDURE transfers()
BEGIN
  START TRANSACTION;
  DELETE FROM t WHERE id = 7;
  SAVEPOINT s;
  DELETE FROM t;
  ROLLBACK TO s;
  COMMIT;
  START TRANSACTION;
  DELETE FROM t;
END;
CALL transfers();
b> SELECT COUNT(*) FROM t;
ROLLBACK;
CREATE PROCEDURE dynamic(name VARCHAR(10), a INT)
BEGIN
  SET @q = CONCAT('CREATE TABLE ', name, ' AS SELECT a FROM t WHERE id = 1'), @v = a;
  PREPARE s FROM @q;
  EXECUTE s;
  PREPARE s FROM 'SELECT a + ? AS sum FROM made';
  EXECUTE s USING @v;
  DEALLOCATE PREPARE s;
  CREATE TEMPORARY TABLE tmp AS SELECT a AS given, name AS n;
  SELECT * FROM tmp;
  DROP TEMPORARY TABLE tmp;
  SHOW TABLES LIKE 'ma%';
END;
CALL dynamic('made', 5);
PREPARE c FROM 'CALL modes(? + 1, ?, ?)';
SET @a = 1, @c = 4;
EXECUTE c USING @a, @b, @c;
SELECT @a, @b, @c;
CREATE PROCEDURE fact(n INT, OUT r BIGINT) IF n < 2 THEN SET r = 1; ELSE CALL fact(n - 1, r); SET r = r * n; END IF;
CALL fact(3, @r);
SET max_sp_recursion_depth = 9;
CALL fact(10, @r);
SELECT @r;
CALL fact(11, @r);
SET max_sp_recursion_depth = 1000;
SELECT @@max_sp_recursion_depth;
SET sql_mode = 'PIPES_AS_CONCAT,ANSI_QUOTES';
SET NAMES latin1;
CREATE PROCEDURE saved(n TINYINT) BEGIN DECLARE c CHAR(2); SELECT 'a' || "n" AS j, @@sql_mode, COLLATION('a'), HEX('{E9}') AS h, DATABASE(); SET c = 'abc'; END;
SET sql_mode = DEFAULT;
SET NAMES utf8mb4;
CALL saved(1);
CALL saved(1000);
CREATE PROCEDURE sets(n INT) BEGIN DECLARE z VARCHAR(9) DEFAULT '+02:00'; SET sql_mode = '', time_zone = z, @@session.div_precision_increment = n, foreign_key_checks = OFF; SELECT @@sql_mode; END;
CALL sets(2);
SELECT @@sql_mode, @@time_zone, @@div_precision_increment, @@foreign_key_checks;
SET time_zone = '+00:00', div_precision_increment = 4, foreign_key_checks = 1;
CREATE PROCEDURE strict(how INT) BEGIN DECLARE x INT; CASE how WHEN 1 THEN SET x = 1 / 0; WHEN 2 THEN SET x = 1 + '2x'; WHEN 3 THEN IF '2x' + 1 THEN SET @x = 1; END IF; WHEN 4 THEN SELECT 'x' INTO x; WHEN 5 THEN SELECT 1 / 0 INTO x; WHEN 6 THEN SET @x = 1 / 0; END CASE; END;
CALL strict(1);
CALL strict(2);
CALL strict(3);
CALL strict(4);
CALL strict(5);
CALL strict(6);
CREATE PROCEDURE late() SELECT missing FROM t;
CALL late();
ALTER TABLE t ADD missing INT DEFAULT 1;
CALL late();
# What a definition may not have.
CREATE PROCEDURE bad(a INT, A INT) DO 1;
CREATE PROCEDURE bad() BEGIN DECLARE a INT; DECLARE A INT; END;
CREATE PROCEDURE bad() BEGIN DECLARE c CURSOR FOR SELECT 1; DECLARE c CURSOR FOR SELECT 1; END;
CREATE PROCEDURE bad() BEGIN DECLARE c CONDITION FOR 1; DECLARE c CONDITION FOR 2; END;
CREATE PROCEDURE bad() BEGIN DECLARE c CURSOR FOR SELECT 1; DECLARE a INT; END;
CREATE PROCEDURE bad() BEGIN DECLARE EXIT HANDLER FOR 1 DO 1; DECLARE c CURSOR FOR SELECT 1; END;
CREATE PROCEDURE bad() BEGIN DO 1; DECLARE a INT; END;
CREATE PROCEDURE bad() BEGIN DECLARE a INT; DECLARE c CURSOR FOR SELECT 1 INTO a; END;
CREATE PROCEDURE bad() BEGIN DECLARE c CURSOR FOR DELETE FROM t; END;
CREATE PROCEDURE bad() OPEN c;
CREATE PROCEDURE bad() BEGIN DECLARE c CURSOR FOR SELECT 1; FETCH c INTO x; END;
CREATE PROCEDURE bad() SELECT 1 INTO x;
CREATE PROCEDURE bad() SELECT 1 LIMIT x;
CREATE PROCEDURE bad(x CHAR) SELECT 1 LIMIT x;
CREATE PROCEDURE bad() SET x = 1;
CREATE PROCEDURE bad() LEAVE a;
CREATE PROCEDURE bad() a: BEGIN ITERATE a; END;
CREATE PROCEDURE bad() a: BEGIN a: BEGIN END; END;
CREATE PROCEDURE bad() a: BEGIN END b;
CREATE PROCEDURE bad() a: BEGIN DECLARE EXIT HANDLER FOR 1 LEAVE a; END;
CREATE PROCEDURE bad() RETURN 1;
CREATE PROCEDURE bad() USE mysql;
CREATE PROCEDURE bad() LOCK TABLES t READ;
CREATE PROCEDURE bad() UNLOCK TABLES;
CREATE PROCEDURE bad() LOAD DATA LOCAL INFILE 'x' INTO TABLE t;
CREATE PROCEDURE bad() ALTER VIEW v AS SELECT 1;
CREATE PROCEDURE bad() CREATE PROCEDURE worse() DO 1;
CREATE PROCEDURE bad() DROP PROCEDURE modes;
CREATE PROCEDURE bad() SELECT ?;
CREATE PROCEDURE bad() BEGIN SELECT 1 END;
CREATE PROCEDURE bad() IF 1 THEN END IF;
CREATE PROCEDURE bad() BEGIN SELEC 1; END;
CREATE PROCEDURE `bad `() DO 1;
SELECT 1 INTO x;
SELECT 1 LIMIT x;
PREPARE s FROM 'CREATE PROCEDURE bad() DO 1';
