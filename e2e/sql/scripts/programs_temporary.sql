# A function cannot drop a temporary table that its statement uses.
CREATE TEMPORARY TABLE work (a INT);
INSERT INTO work VALUES (1), (2);
CREATE FUNCTION clean() RETURNS INT DETERMINISTIC BEGIN
  DROP TEMPORARY TABLE IF EXISTS work;
  RETURN 1;
END;
INSERT INTO work VALUES (clean());
UPDATE work SET a = clean();
SELECT a FROM work;
SELECT clean();
SELECT a FROM work;
