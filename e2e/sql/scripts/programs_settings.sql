# What a function or a trigger must not set in the middle of its statement.
CREATE TABLE t (a INT PRIMARY KEY);
CREATE PROCEDURE unlogged() SET sql_log_bin = 0;
CREATE TRIGGER r BEFORE INSERT ON t FOR EACH ROW CALL unlogged();
INSERT INTO t VALUES (1);
SELECT @@sql_log_bin, COUNT(*) FROM t;
CREATE FUNCTION other_format() RETURNS INT DETERMINISTIC BEGIN
  SET binlog_format = STATEMENT;
  RETURN 1;
END;
DO other_format();
CREATE FUNCTION other_level() RETURNS INT DETERMINISTIC BEGIN
  SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  RETURN 1;
END;
DO other_level();
CALL unlogged();
SELECT @@sql_log_bin, @@binlog_format;
