# A view stays updatable if its condition calls a function that is not DETERMINISTIC.
CREATE TABLE t (id INT PRIMARY KEY, tenant INT, a INT);
INSERT INTO t VALUES (1, 1, 0), (2, 2, 0);
CREATE FUNCTION current_tenant() RETURNS INT NO SQL RETURN @tenant;
CREATE VIEW own AS SELECT * FROM t WHERE tenant = current_tenant() WITH CHECK OPTION;
SET @tenant = 1;
INSERT INTO own VALUES (3, 1, 0);
INSERT INTO own VALUES (4, 2, 0);
UPDATE own SET a = 7;
UPDATE own SET tenant = 2;
SELECT t.id, own.a FROM t LEFT JOIN own ON own.id = t.id ORDER BY t.id;
SET @tenant = 2;
DELETE FROM own;
SELECT * FROM t;
