# IF, CASE and ELT pass on their branch in the form that its reader needs.
CREATE TABLE w (id INT PRIMARY KEY, n DECIMAL(6, 2), fl FLOAT, e ENUM('20', 'new', '1.6'), b BIT(8), d DATE, t TIME, j JSON);
INSERT INTO w VALUES (1, 2.50, 1.1, '20', 65, '2020-03-31', '00:00:02', '2'), (2, 0.40, 0.6, 'new', 2, '2001-01-02', '00:00:03', '1');
CREATE VIEW v AS SELECT id, IF(id, n, 'x') AS n, IF(id, fl, 'x') AS fl, IF(id, e, 'x') AS e, IF(id, b, 'x') AS b, IF(id, d, 'x') AS d, IF(id, t, 'x') AS t, IF(id, 0x02, 'x') AS h, IF(id, n, 1e0) AS nd, IF(id, fl, 1e0) AS fd FROM w;
SELECT fl + 0 AS fl, h + 0 AS h, -h AS m, h DIV 1 AS q, n & 255 AS n, 1 << h AS s, BIT_COUNT(n) AS c, nd | 0 AS nd, HEX(nd) AS x FROM v;
SELECT LEFT('abcdef', n) AS n, RIGHT('abcdef', nd) AS nd, SUBSTRING('abcdef', h) AS h, LENGTH(LPAD('a', b, 'b')) AS b, ELT(b, 'a', 'b') AS c FROM v;
SELECT ROUND(1.23456, e) AS r, FORMAT(e, 1) AS f, FORMAT(1.23456, t) AS t, CONV(77, 10, b) AS c, INET_NTOA(d) AS i, REGEXP_INSTR('aaaa', 'a', e) AS x FROM v;
SELECT e IN (1, 'new') AS a, 2 IN (e, 7) AS b, 1 IN (e, 'q') AS c, NULLIF(e, 1) AS n, FIELD(e, 1, 2) AS f, INTERVAL(b, 1, 2, 66) AS i, h = 2 AS h, NOT h AS o FROM v;
SELECT id FROM w WHERE id IN (SELECT IF(id, e, 'x') FROM w);
SELECT CAST(ELT(id, 1.5, 2.5) AS SIGNED) AS a, ELT(id, d, e) DIV 1 AS b, ADDTIME(IF(id, d, 'x'), '10:00:00') AS c FROM w;
SELECT '2020-01-01' + INTERVAL e DAY AS a, TIMESTAMPADD(DAY, n, '2020-01-01') AS b, SEC_TO_TIME(b) AS c, MAKETIME(e, 1, t) AS m, PERIOD_ADD(202001, e) AS p, TIME(d) AS t FROM v;
SELECT CAST(e AS SIGNED) AS a, CAST(nd AS SIGNED) AS b, CAST(h AS DECIMAL) AS c, CAST(d AS TIME) AS t, CAST(e AS YEAR) AS y FROM v;
SELECT CONCAT(fd, ' ', nd) AS a, CAST(fd AS CHAR) AS b, IF(id, fd, 'x') AS c, COALESCE(nd, 'x') AS e, LEAST(fd, '5') AS l FROM v;
SELECT ELT(id, e, d) + 0 AS a, IF(id, IF(id, e, 'x'), 'a longer text') + 0 AS b, (@v := e) + 0 AS c, CAST(e AS YEAR) AS y FROM w;
SELECT BIT_OR(e) AS a, SUM(h) AS b, SUM(DISTINCT e) AS c FROM v;
SELECT SUM(IF(id, e, 'x')) OVER () AS a FROM w;
CREATE TABLE p (id INT PRIMARY KEY, f2 FLOAT(10, 2), fl FLOAT, f DOUBLE, d2 DOUBLE(12, 2), d4 DOUBLE(12, 4), at DATETIME);
INSERT INTO p VALUES (1, 12345.67, 1234567, 1.5, 12345.67, 1.2345, '2020-01-01'), (2, 19.99, 19.99, 2, 5, 2, NULL);
SELECT CONCAT(IF(id, f2, f)) AS a, CONCAT(IF(id, d2, d4)) AS b, CONCAT(IF(id, IFNULL(fl, 0), f)) AS c, IF(id, f2, '') = fl AS e, ADDDATE('2020-01-01', IF(id, f2, '')) AS g FROM p;
SELECT CONCAT(IF(id, MAX(fl), MAX(f))) AS a FROM p GROUP BY id;
SELECT LAG(f2, 1, '-') OVER (ORDER BY id DESC) AS a, LEAD(d2, 1, '-') OVER (ORDER BY id) AS b FROM p ORDER BY id;
# A computed string that is no date comes before all dates.
SELECT id FROM p WHERE COALESCE(at, '') < NOW() AND IFNULL(at, 0) < DATE'2030-01-01' ORDER BY id;
SELECT p.id FROM p JOIN w ON IF(p.id = 1, '2020-03-31', '') = w.d;
SELECT id FROM p WHERE at < CONCAT('no', ' date');
SELECT id, COALESCE(at, '') IN (SELECT d FROM w) AS a, COALESCE(at, '') IN (DATE'2020-01-01', DATE'2020-01-02', DATE'2020-01-03', DATE'2020-01-04', DATE'2020-01-05', DATE'2020-01-06', DATE'2020-01-07', DATE'2020-01-08', DATE'2020-01-09') AS b FROM p;
SELECT id FROM w WHERE d > DATE_FORMAT(NOW(), '%Y-02-31');
# An operator compares a string and a DATE as days, unless one of them is constant.
CREATE TABLE q (d DATE, s VARCHAR(30), hm INT(4) ZEROFILL, KEY (d));
INSERT INTO q VALUES ('2020-03-31', '2020-03-31 10:11:12', 930), ('2020-03-31', 'x', 1);
SELECT s = d AS a, d < s AS b, s <=> DATE(d) AS c, s BETWEEN d AND d AS e, s = DATE'2020-03-31' AS f, d = '2020-03-31 10:11:12' AS g, (s, 1) = (d, 1) AS h FROM q ORDER BY s;
SELECT COUNT(*) AS n FROM q a JOIN q b ON a.s = b.d;
SELECT COUNT(*) AS n FROM q WHERE s IN (SELECT d FROM q);
SELECT STR_TO_DATE(IF(hm, hm, ''), '%H%i') AS a, NULLIF(IF(hm, hm, ''), 0) AS b, LAG(hm, 1, '') OVER (ORDER BY s) AS c, TIMEDIFF(IF(hm, d, 'x'), TIMESTAMP'2020-01-01 01:02:03') AS e FROM q ORDER BY s;
# After aggregation, only the converted value is left.
SELECT IF(id = 1, d2, 0) AS a FROM p GROUP BY a HAVING a LIKE '0.00';
SELECT IF(id = 1, d, '3000') AS a, COUNT(*) AS c FROM w GROUP BY a ORDER BY a + 0;
# It is still the same key of GROUP BY.
SELECT DISTINCT ELT(id, GREATEST(d, '2000-01-01'), '1') AS a FROM w ORDER BY a + 0;
SELECT CONCAT(x) AS a FROM (SELECT IF(id, f2, f) AS x FROM p WHERE id = 2) q GROUP BY x;
SELECT CONCAT(fd) AS a, COUNT(*) AS c FROM v GROUP BY fd ORDER BY fd;
SELECT LEFT('abcdef', nd) AS a FROM v WHERE id = 2 GROUP BY nd;
# A column compared with it can use its index.
CREATE TABLE k (i INT PRIMARY KEY, s VARCHAR(9), KEY (s));
INSERT INTO k VALUES (1, '1'), (2, '2.50'), (20, '20'), (65, 'A');
SELECT i FROM k WHERE i = IF(1, 2, 'x') OR i IN (IF(1, 20.0, 'x'), 7) ORDER BY i;
SELECT v.id, k.i FROM v JOIN k ON k.s = v.n ORDER BY 1;
# A time or JSON is a label for an ENUM, and a float loses its fraction in a BIT or a YEAR.
CREATE TABLE o (e ENUM('a', 'b'), s SET('a', 'b'), b BIT(8), y YEAR);
INSERT INTO o (e) SELECT t FROM w;
INSERT INTO o (s) SELECT j FROM w;
INSERT INTO o (b, y) SELECT fl, fl FROM w;
INSERT INTO o (b, y) VALUES (1.6e0, 1.6e0), (1.6, 1.6);
INSERT INTO o (y) VALUES (2155.6e0);
INSERT INTO o (y) VALUES (-0.6e0);
SELECT b + 0 AS b, y FROM o;
