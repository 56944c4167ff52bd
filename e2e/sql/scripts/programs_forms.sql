# FIELD compares strings in the collation of the first.
CREATE TABLE t (g VARCHAR(9) COLLATE utf8mb4_general_ci, u VARCHAR(9) COLLATE utf8mb4_unicode_ci,
  b VARCHAR(9) COLLATE utf8mb4_bin, y VARBINARY(9), e ENUM('A', 'z') COLLATE utf8mb4_bin,
  l VARCHAR(9) CHARACTER SET latin1, d DATE);
INSERT INTO t VALUES ('a', 'A', 'A', 'A', 'A', 'A', NULL), ('ß', 'ss', 's', 'ß', 'z', 'ß', NULL);
SELECT FIELD(g, NULL, u), FIELD(u, g), FIELD(g, b), FIELD(b, g), FIELD(g, y), FIELD(y, g) FROM t ORDER BY g;
SELECT FIELD('a', b), FIELD('a', y), FIELD('a', e), FIELD(e, g), FIELD(l, b), FIELD(y, l) FROM t ORDER BY g;
SELECT FIELD('a', 'A' COLLATE utf8mb4_bin), FIELD('a' COLLATE utf8mb4_bin, 'A' COLLATE utf8mb4_general_ci);
CREATE VIEW v AS SELECT g, FIELD(g, b) AS f FROM t;
SELECT f FROM v ORDER BY g;
# DO has one row.
DO COUNT(*), @a := 1 + SUM(3), @b := ROW_NUMBER() OVER (), @c := MAX((SELECT COUNT(*) FROM t));
SELECT @a, @b, @c;
# SET takes some reserved words for texts.
CREATE PROCEDURE words(x VARCHAR(9), y VARCHAR(9), z VARCHAR(9))
  BEGIN SET x = on, y = BINARY 'q', z = BINARY; SELECT x, y, z; END;
CALL words('', '', '');
# A keyword is no variable.
CREATE PROCEDURE viewing(day INT, date INT)
  CREATE VIEW days AS SELECT EXTRACT(day FROM d) AS a, DATE '2020-01-01' AS b FROM t;
CALL viewing(1, 2);
SELECT * FROM days;
# A trigger's tables are locked also behind a view and a function.
CREATE TABLE counted (n INT);
CREATE TABLE quick (n INT);
CREATE FUNCTION counting() RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM counted);
CREATE VIEW total AS SELECT counting() AS n;
CREATE TRIGGER copying AFTER INSERT ON t FOR EACH ROW INSERT INTO quick SELECT n FROM total;
b> SET lock_wait_timeout = 1, innodb_lock_wait_timeout = 1;
LOCK TABLES t WRITE;
b> INSERT INTO counted VALUES (1);
b> INSERT INTO quick VALUES (1);
UNLOCK TABLES;
# FIELD compares numbers if any argument is one, and otherwise texts.
CREATE TABLE mixed (g VARCHAR(9) COLLATE utf8mb4_general_ci, u VARCHAR(10) COLLATE utf8mb4_unicode_ci, d DATE, j JSON);
INSERT INTO mixed VALUES ('1', '01', '2020-01-01', '1'), ('2020-1-1', '2020-01-01', '2020-01-01', '"x"'), ('20200101', 'x', '2020-01-01', '2');
SELECT FIELD(g, u, 1) a, FIELD(g, d) b, FIELD(d, g, u) c, FIELD(g, u, d) d, FIELD(g, d, 0) e, FIELD(d, 5, 20200101) f, FIELD(g, j) h, FIELD(j, 2, 1) i FROM mixed ORDER BY g;
# Variables and the results of functions are neither columns nor constants in a comparison.
CREATE TABLE times (t TIME, d DATE, y YEAR);
CREATE FUNCTION ten() RETURNS TIME DETERMINISTIC RETURN '10:00';
CREATE TRIGGER compares BEFORE INSERT ON times FOR EACH ROW
  SET @compared = CONCAT(NEW.t > '9:00', NEW.t > '09:00', NEW.t = '10:00', NEW.d = 200101, NEW.d = 20200101, NEW.d = '2020-1-1');
INSERT INTO times VALUES ('10:00', '2020-01-01', 2020);
CREATE PROCEDURE compares(x TIME, short_year INT, short_date INT)
  SELECT @compared a, x > '9:00' b, x IN ('10:00', 'x') c, x = t e, ten() = '10:00' f, y = short_year g, y = short_year + 2000 h, d = short_date i, d = short_date + 20000000 j FROM times;
CALL compares('10:00', 20, 200101);
CREATE TABLE floats (f FLOAT(5,2));
INSERT INTO floats VALUES (1.1);
CREATE PROCEDURE floats(x DOUBLE, y DECIMAL(3,2)) SELECT f = x a, f = y b FROM floats;
CALL floats(1.1, 1.1);
