# What a function or a trigger leaves of the session variables that it sets, and of ROW_COUNT().
CREATE TABLE z (id INT PRIMARY KEY, ts TIMESTAMP NULL, d DATETIME);
CREATE TRIGGER shifts AFTER INSERT ON z FOR EACH ROW SET time_zone = CONCAT('+0', NEW.id, ':00');
SET time_zone = '+00:00';
INSERT INTO z VALUES (1, '2020-01-01', FROM_UNIXTIME(0)), (2, '2020-01-01', FROM_UNIXTIME(0));
SELECT @@time_zone, id, UNIX_TIMESTAMP(ts), d FROM z;
CREATE FUNCTION shift(h INT) RETURNS INT NO SQL BEGIN SET time_zone = CONCAT('+0', h, ':00'); RETURN h; END;
CREATE FUNCTION shift_within(h INT) RETURNS INT NO SQL RETURN shift(h);
SELECT shift_within(id + 4), FROM_UNIXTIME(id), HOUR(ts) FROM z;
CREATE FUNCTION stop_clock() RETURNS INT NO SQL BEGIN SET timestamp = 1000; RETURN UNIX_TIMESTAMP(); END;
SELECT stop_clock();
SET time_zone = DEFAULT, timestamp = DEFAULT;
CREATE TABLE c (id INT AUTO_INCREMENT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES z (id));
CREATE TRIGGER loosens BEFORE INSERT ON c FOR EACH ROW
  SET foreign_key_checks = 0, unique_checks = 0, sql_safe_updates = 1, sql_notes = 0, sql_warnings = 1,
  sql_big_selects = 0, sql_buffer_result = 1, sql_log_off = 1, auto_increment_increment = 5;
INSERT INTO c (p) VALUES (1), (1), (1);
SELECT @@foreign_key_checks, @@unique_checks, @@sql_safe_updates, @@sql_notes, @@sql_warnings,
  @@sql_big_selects, @@sql_buffer_result, @@sql_log_off, @@auto_increment_increment;
SELECT * FROM c;
INSERT INTO c (p) VALUES (1), (99);
CREATE PROCEDURE set_checks(x INT) SET foreign_key_checks = x;
CREATE FUNCTION checks(x INT) RETURNS INT NO SQL BEGIN CALL set_checks(x); RETURN @@foreign_key_checks; END;
SELECT checks(0);
SELECT @@foreign_key_checks;
CALL set_checks(0);
SELECT checks(1);
SELECT @@foreign_key_checks;
CREATE TABLE s (v INT);
CREATE TABLE notes (m INT);
CREATE TRIGGER writes AFTER INSERT ON s FOR EACH ROW BEGIN
  SET @r = CONCAT(@r, ROW_COUNT(), ',');
  INSERT INTO notes VALUES (1), (2), (3);
END;
SET @r = '';
INSERT INTO notes VALUES (1), (2);
INSERT INTO s VALUES (0), (0), (ROW_COUNT());
SELECT @r, ROW_COUNT(), MAX(v) FROM s;
CREATE DEFINER = clerk@localhost SQL SECURITY INVOKER VIEW of_clerk AS SELECT 1;
SELECT DEFINER FROM information_schema.VIEWS WHERE TABLE_SCHEMA = DATABASE();
