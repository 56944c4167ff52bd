# Drivers set sql_select_limit for calls such as JDBC's setMaxRows. A CALL ignores it.
CREATE TABLE t (a INT PRIMARY KEY);
INSERT INTO t VALUES (1), (2), (3);
CREATE FUNCTION total() RETURNS INT READS SQL DATA BEGIN
  DECLARE n, x INT DEFAULT 0;
  DECLARE c CURSOR FOR SELECT a FROM t;
  DECLARE EXIT HANDLER FOR NOT FOUND RETURN n;
  OPEN c;
  LOOP FETCH c INTO x; SET n = n + x; END LOOP;
END;
CREATE PROCEDURE list_all() BEGIN
  SELECT a FROM t;
  PREPARE s FROM 'SELECT a FROM t';
  EXECUTE s;
END;
SET sql_select_limit = 1;
SELECT a, total() FROM t;
CALL list_all();
EXECUTE s;
SET sql_select_limit = 0;
SELECT total() LIMIT 1;
CALL list_all();
