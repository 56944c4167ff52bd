# Which values take the type of the date, time or year that they are compared with.
CREATE TABLE t (id INT PRIMARY KEY, tm TIME, y YEAR, d DATE, dt DATETIME, n INT, s VARCHAR(9));
INSERT INTO t VALUES (1, '10:00', 2020, '2020-01-02', '2020-01-02', 20, '10:00');
CREATE TABLE u AS TABLE t;
SELECT tm = '10:00' a, (SELECT tm FROM u) = '10:00' b, tm = (SELECT '10:00') c, (SELECT tm) = '10:00' d FROM t;
SELECT (SELECT tm FROM u) > '9:00:00' a, (SELECT tm FROM u) = '10:00:00' b, (SELECT tm FROM u) = TIME'10:00' c, (SELECT tm FROM u) = 100000 d;
SELECT (SELECT tm FROM u) BETWEEN '10:00' AND '10:00' a, NULLIF((SELECT tm FROM u), '10:00') b, ('10:00', 1) = (SELECT tm, 1 FROM u) c;
SELECT (SELECT tm FROM u) IN ('10:00', '11:00') a, (SELECT tm FROM u) IN ('1', '2', '3', '4', '5', '6', '7', '8', '10:00') b;
SELECT y = (SELECT 20) a, y = (SELECT '20') b, (SELECT y) = 20 c, y = (SELECT 20 FROM u) d, (SELECT y FROM u) = 20 e FROM t;
SELECT y = (SELECT 20 WHERE 1) a, y = (SELECT 20 LIMIT 1) b, y = (SELECT (SELECT 20)) c, y = (SELECT 20) + 0 d, y = (SELECT MAX(20)) e, y = (SELECT MAX(n) FROM u) f FROM t;
SELECT x = '10:00' a FROM (SELECT (SELECT tm FROM u) x FROM t) merged;
SELECT x = '10:00' a FROM (SELECT (SELECT tm FROM u) x FROM t LIMIT 1) kept;
CREATE VIEW v AS SELECT id, (SELECT MAX(dt) FROM u WHERE u.id = t.id) latest, (SELECT tm FROM u WHERE u.id = t.id) tm FROM t;
SELECT latest > 20200301 a, latest < 20200301 b, tm > '9:00' c, tm = '10:00' d FROM v;
SET @time = '9:00:00', @day = 20200102;
PREPARE s FROM 'SELECT (SELECT tm FROM u) > ? a, (SELECT MAX(dt) FROM u) = ? b';
EXECUTE s USING @time, @day;
# ANY, lists, CASE and NULLIF
SELECT 20 IN (SELECT y FROM u) a, '10:00' IN (SELECT tm FROM u) b, y IN (SELECT 20) c, y = ANY (SELECT 20) d, 20 NOT IN (SELECT y FROM u) e FROM t;
SELECT id FROM t WHERE y IN (SELECT 20 FROM u) AND tm IN (SELECT '10:00' FROM u);
SELECT tm IN (s, '11:00') a, '10:00' IN (tm, tm) b, s IN (tm, tm) c FROM t;
SELECT y IN ('20', '21') a, y IN ('20', 21) b, y IN (20, 21) c, y IN (20) d, y NOT IN ('20', '21') e FROM t;
SELECT CASE tm WHEN s THEN 1 END a, CASE (SELECT tm FROM u) WHEN '10:00' THEN 1 END b, CASE '10:00' WHEN tm THEN 1 END c FROM t;
SELECT CASE d WHEN 20200102 THEN 1 END a, CASE dt WHEN 20200102 THEN 1 END b, CASE 200102 WHEN d THEN 1 END c, CASE y WHEN 20 THEN 1 END d FROM t;
SELECT NULLIF(y, 20) a, NULLIF(20, y) b, NULLIF(y, 21) c, NULLIF(tm, '10:00') d FROM t;
# The search of an index converts variables, functions and subqueries.
CREATE TABLE i (id INT PRIMARY KEY, d DATE, dt DATETIME, pad INT, KEY (d), KEY (dt));
INSERT INTO i WITH RECURSIVE n (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < 100)
  SELECT id, '2024-01-01' + INTERVAL id DAY, '2024-01-01 12:00' + INTERVAL id DAY, 0 FROM n;
CREATE FUNCTION cut() RETURNS INT DETERMINISTIC RETURN 20240408;
CREATE PROCEDURE later(day INT) SELECT COUNT(pad) FROM i WHERE dt > day;
CREATE PROCEDURE same(moment BIGINT) SELECT COUNT(pad) FROM i WHERE d = moment;
SET @cut = 20240408, @moment = 20240102100000;
SELECT COUNT(pad) FROM i WHERE dt > cut();
SELECT COUNT(pad) FROM i WHERE dt > (SELECT 20240408 FROM u);
CALL later(20240408);
SELECT COUNT(pad) FROM i WHERE d = @moment;
CALL same(20240102100000);
DELETE FROM i WHERE dt > @cut;
# Only a lower bound is converted, and a number need not be a day of the calendar.
SELECT COUNT(pad) FROM i WHERE dt < cut();
SELECT COUNT(pad) FROM i WHERE dt BETWEEN (SELECT 20240105 FROM u) AND cut();
SELECT COUNT(pad) FROM i WHERE dt > 20240231;
SELECT COUNT(pad) FROM i IGNORE INDEX (dt) WHERE dt <= 240231;
SELECT COUNT(pad) FROM i WHERE dt BETWEEN 20240201 AND 20240231 AND d <= 20240231;
INSERT INTO i VALUES (200, '2024-04-09', '2024-04-09 12:00', 0);
SELECT COUNT(pad) FROM i WHERE dt BETWEEN cut() AND NOW();
SELECT COUNT(pad) FROM i WHERE d >= (SELECT 240405 FROM u);
SELECT COUNT(pad) FROM i WHERE d > (SELECT 20240405100000 FROM u);
