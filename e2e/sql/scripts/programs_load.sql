# The functions and the triggers of LOAD DATA run line by line.
CREATE TABLE t (id INT PRIMARY KEY, a INT);
CREATE FUNCTION next_id() RETURNS INT READS SQL DATA RETURN (SELECT IFNULL(MAX(id), 0) + 1 FROM t);
LOAD DATA LOCAL INFILE '{scripts}/programs_load.tsv' INTO TABLE t (a) SET id = next_id();
SELECT * FROM t;
CREATE FUNCTION add_one(x INT) RETURNS INT DETERMINISTIC BEGIN
  INSERT INTO t VALUES (x + 100, 0);
  RETURN x + 10;
END;
LOAD DATA LOCAL INFILE '{scripts}/programs_load.tsv' INTO TABLE t (@v) SET id = add_one(@v);
SELECT COUNT(*) FROM t;
CREATE TABLE u (a INT, b INT);
CREATE TRIGGER r BEFORE INSERT ON u FOR EACH ROW SET NEW.b = @v;
LOAD DATA LOCAL INFILE '{scripts}/programs_load.tsv' INTO TABLE u (@v) SET a = @v;
SELECT * FROM u;
