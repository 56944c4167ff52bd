# Only a constant takes the type of a date, time or year column that it is compared with. A variable, a
# stored function and a subquery with a table do not, and such a subquery is no column.
CREATE TABLE t (id INT PRIMARY KEY, tm TIME, y YEAR, d DATE, dt DATETIME, n INT, s VARCHAR(9));
INSERT INTO t VALUES (1, '10:00', 2020, '2020-01-02', '2020-01-02', 20, '10:00');
CREATE TABLE u AS TABLE t;
CREATE FUNCTION ten() RETURNS VARCHAR(9) DETERMINISTIC RETURN '10:00';
CREATE FUNCTION twenty() RETURNS INT DETERMINISTIC RETURN 20;
SET @y = 20, @d = 200102, @s = '10:00';
SELECT tm = '10:00' a, tm = (SELECT '10:00' FROM u) b, (SELECT tm FROM u) = '10:00' c, '10:00' <=> (SELECT tm FROM u WHERE u.id = t.id) d FROM t;
SELECT tm = (SELECT '10:00') a, (SELECT tm) = '10:00' b, tm = CONCAT((SELECT '10:00' FROM u)) c, tm = ten() d, tm = @s e FROM t;
SELECT (SELECT tm FROM u) > '9:00:00' a, (SELECT tm FROM u) = '10:00:00' b, (SELECT tm FROM u) = TIME'10:00' c, (SELECT tm FROM u) = 100000 d;
SELECT (SELECT tm FROM u) BETWEEN '10:00' AND '10:00' a, tm BETWEEN ten() AND ten() b, NULLIF((SELECT tm FROM u), '10:00') c FROM t;
SELECT (SELECT tm FROM u) IN ('10:00', '11:00') a, (SELECT tm FROM u) IN ('1', '2', '3', '4', '5', '6', '7', '8', '10:00') b;
SELECT (tm, 1) = (SELECT '10:00', 1 FROM u) a, ('10:00', 1) = (SELECT tm, 1 FROM u) b, (y, 1) = (SELECT 20, 1) c FROM t;
SELECT y = (SELECT 20) a, y = (SELECT '20') b, (SELECT y) = 20 c, y = (SELECT 20 FROM u) d, (SELECT y FROM u) = 20 e, y = @y f, y = twenty() g FROM t;
SELECT y = (SELECT 20 WHERE 1) a, y = (SELECT 20 LIMIT 1) b, y = (SELECT (SELECT 20)) c, y = (SELECT 20) + 0 d, y = (SELECT MAX(20)) e, y = (SELECT MAX(n) FROM u) f FROM t;
SELECT d = 200102 a, d = (SELECT 200102) b, d = (SELECT 200102 FROM u) c, (SELECT d FROM u) = 200102 d, d = @d e, (SELECT d FROM u) = 20200102 f FROM t;
SELECT (SELECT dt FROM u) = 20200102 a, (SELECT dt FROM u) < 20200103 b, (SELECT dt FROM u) = '2020-1-2' c, dt = (SELECT '2020-1-2' FROM u) d FROM t;
SELECT x = '10:00' a FROM (SELECT (SELECT tm FROM u) x FROM t) merged;
SELECT x = '10:00' a FROM (SELECT (SELECT tm FROM u) x FROM t LIMIT 1) kept;
# ANY and ALL
SELECT 20 IN (SELECT y FROM u) a, '10:00' IN (SELECT tm FROM u) b, y IN (SELECT 20) c, y = ANY (SELECT 20) d, 20 NOT IN (SELECT y FROM u) e FROM t;
SELECT tm = ALL (SELECT '10:00' FROM u) a, tm <= ANY (SELECT '10:00' FROM u) b, '10:00' >= ALL (SELECT tm FROM u) c FROM t;
SELECT id FROM t WHERE y IN (SELECT 20 FROM u) AND tm IN (SELECT '10:00' FROM u);
# Lists, CASE and NULLIF
SELECT tm IN (s, '11:00') a, tm IN (ten(), '10:00') b, tm IN (@s, '11:00') c, '10:00' IN (tm, tm) d, s IN (tm, tm) e FROM t;
SELECT y IN ('20', '21') a, y IN ('20', 21) b, y IN (20, 21) c, y IN (20) d, y NOT IN ('20', '21') e FROM t;
SELECT CASE tm WHEN s THEN 1 END a, CASE (SELECT tm FROM u) WHEN '10:00' THEN 1 END b, CASE '10:00' WHEN tm THEN 1 END c FROM t;
SELECT CASE d WHEN 20200102 THEN 1 END a, CASE dt WHEN 20200102 THEN 1 END b, CASE 200102 WHEN d THEN 1 END c, CASE y WHEN 20 THEN 1 END d FROM t;
SELECT NULLIF(y, 20) a, NULLIF(20, y) b, NULLIF(y, 21) c, NULLIF(tm, '10:00') d FROM t;
# An index converts what it looks up.
CREATE TABLE i (id INT PRIMARY KEY, tm TIME, y YEAR, d DATE, pad INT, KEY (tm), KEY (y), KEY (d));
INSERT INTO i SELECT id, tm, y, d, 0 FROM t;
INSERT INTO i (id) VALUES (2), (3), (4), (5), (6);
SELECT id, pad FROM i WHERE tm = ten();
SELECT id, pad FROM i WHERE tm = @s;
SELECT id, pad FROM i WHERE y = @y;
SELECT id, pad FROM i WHERE y = (SELECT n FROM u);
SELECT id, pad FROM i WHERE d = (SELECT 200102 FROM u);
SELECT id, pad FROM i WHERE y = @unset;
DELETE FROM t WHERE y = @y OR tm = (SELECT '10:00' FROM u);
