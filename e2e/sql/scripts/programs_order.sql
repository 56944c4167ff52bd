# A variable hides a column or an alias in ORDER BY too.
CREATE TABLE t (id INT PRIMARY KEY, a INT);
INSERT INTO t VALUES (1, 30), (2, 10), (3, 20), (4, 10);
CREATE PROCEDURE sorted(a INT, n INT) BEGIN
  SELECT * FROM t ORDER BY a, id;
  SELECT * FROM t ORDER BY t.a, id;
  SELECT t.a, COUNT(*) n FROM t GROUP BY t.a ORDER BY n, t.a;
END;
CALL sorted(1, 1);
