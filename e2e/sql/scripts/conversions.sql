# Operands that the character set of their operation cannot hold.
CREATE TABLE c (id INT PRIMARY KEY, u VARCHAR(9), l VARCHAR(9) CHARSET latin1, b VARBINARY(9), KEY (u), KEY (l));
INSERT INTO c VALUES (1, 'é', 'é', X'E9FF'), (2, '?', '?', '?'), (3, '{EFBFBD}', 'ÿ', X'FF'), (4, NULL, NULL, NULL);
DELETE FROM c WHERE l = 'ж';
UPDATE c SET u = CONCAT(l, 'ж');
SELECT id FROM c WHERE l IN ('ж', 'é');
SELECT id FROM c WHERE l IN ('a','b','c','d','e','f','g','h','i','j','k','l','m','n','o','p','q','ж');
SELECT id FROM c WHERE l LIKE '%ж%';
SELECT id FROM c WHERE l = CONCAT('ж', '');
SELECT IF(id = 1, l, 'ж') FROM c;
SELECT COALESCE(l, 'ж') FROM c;
SELECT REPLACE(l, 'é', 'ж') FROM c;
SELECT l FROM c UNION SELECT 'ж';
CREATE VIEW v AS SELECT CONCAT(l, 'ж') AS x FROM c;
SELECT id, l = 'é' AS a, CONCAT(l, '€') AS b, IF(l IS NULL, 'ü', l) AS c, LOCATE(l, 'жé') AS d FROM c ORDER BY id;
SELECT CONCAT(CONVERT(l USING utf8mb4), 'ж') AS a, CONCAT(l, u, 'ж') AS b FROM c ORDER BY id;
SET @fits = 'é', @lacks = 'ж', @bytes = X'FF', @valid = X'C389';
PREPARE latin FROM 'SELECT id FROM c WHERE l = ?';
EXECUTE latin USING @fits;
EXECUTE latin USING @lacks;
# Bytes that are not UTF-8 equal no text, and have no place in its order.
DELETE FROM c WHERE u = X'FF';
DELETE FROM c WHERE '{FF}' = u;
DELETE FROM c WHERE u <=> UNHEX('FF');
DELETE FROM c WHERE u LIKE '{FF}%';
SELECT id, u = X'C389' AS a, u = UNHEX('C389') AS b, u <=> UNHEX(NULL) AS c FROM c ORDER BY id;
PREPARE utf8 FROM 'SELECT id FROM c WHERE u = ?';
EXECUTE utf8 USING @bytes;
EXECUTE utf8 USING @valid;
SELECT id FROM c WHERE u <> X'FF';
SELECT id FROM c WHERE u > X'FF';
SELECT id FROM c WHERE u IN (X'FF', 'a');
SELECT LOCATE(X'FF', u) FROM c;
SELECT TRIM(X'FF' FROM u) FROM c;
SELECT id, u = b AS a, HEX(WEIGHT_STRING(b)) AS b, HEX(WEIGHT_STRING(l)) AS c FROM c ORDER BY id;
# An escape character that is NULL is the backslash.
SELECT 'a_' LIKE 'a\\_' ESCAPE NULL AS a, 'ab' LIKE 'a\\_' ESCAPE NULL AS b, 'a' NOT LIKE 'b' ESCAPE @unset AS c;
# Of two shortest texts for a double, the one with the even last digit is taken.
CREATE TABLE ties (f FLOAT, d DOUBLE, j JSON);
INSERT INTO ties VALUES (622.44, -1232075387934157.25, '[0.89856719970703125]'), (0.89856719970703125, 1232075387934157.75, '[0.5]');
SELECT CONCAT(f + 0e0) a, CONCAT(d) b, CONCAT(j) c, CONCAT(CAST(f AS DECIMAL(40,20))) e, ST_AsText(POINT(f, d)) h FROM ties;
