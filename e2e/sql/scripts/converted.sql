# CONVERT TO also applies to the columns that its statement defines, unless they are binary.
CREATE TABLE t (a VARCHAR(5), m VARCHAR(5));
INSERT INTO t VALUES ('é', 'é');
ALTER TABLE t ADD g VARCHAR(5) CHARSET utf8mb4 AS (TRIM(a)), ADD b TEXT CHARSET ascii, ADD c VARCHAR(5) COLLATE utf8mb4_bin DEFAULT 'é', ADD d VARBINARY(5), MODIFY m VARCHAR(6) CHARSET utf8mb3, CONVERT TO CHARACTER SET latin1;
SELECT HEX(g) AS g, COLLATION(b) AS b, HEX(c) AS c, COLLATION(c) AS cc, COLLATION(d) AS d, HEX(m) AS m FROM t;
ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4, ADD e TEXT CHARSET latin1, ADD h CHAR(2) CHARSET binary, ADD i CHAR(2) BINARY CHARSET latin1, ADD j ENUM('x') CHARSET latin1, ADD k BLOB;
SELECT COLLATION(e) AS e, COLLATION(h) AS h, COLLATION(i) AS i, COLLATION(j) AS j, COLLATION(k) AS k FROM t;
# A modified TEXT then takes its size from the old column.
CREATE TABLE s (a TEXT, b TINYTEXT, c VARCHAR(5), d INT, e TEXT, f TEXT, g VARCHAR(70), h BLOB) CHARSET latin1;
ALTER TABLE s CONVERT TO CHARACTER SET utf8mb4, MODIFY a TEXT, MODIFY b TEXT, MODIFY c TEXT, MODIFY d TEXT, CHANGE e ee TINYTEXT, MODIFY f TEXT(100), MODIFY g LONGTEXT, MODIFY h TEXT, ADD z TEXT;
SELECT column_name AS c, data_type AS t FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 's' ORDER BY ordinal_position;
