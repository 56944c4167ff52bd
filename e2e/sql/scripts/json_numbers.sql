# An indexed numeric column stands for the value in JSON that it is generated from.
CREATE TABLE t (id INT PRIMARY KEY, doc JSON, o BIGINT AS (doc->>'$.o'), p DECIMAL(8, 1) AS (doc->>'$.p') STORED,
  f DOUBLE AS (doc->'$.p'), KEY (o), KEY (p), KEY (f), KEY ((CAST(doc->>'$.id' AS UNSIGNED))));
INSERT INTO t (id, doc) VALUES (1, '{"o": 7, "p": 7, "id": 1}'), (2, '{"o": 7.4, "p": 7.04}'), (3, '{"o": "7", "id": "3"}'),
  (4, '{"o": 8, "p": 8.5}'), (5, '{"o": 9007199254740992}'), (6, '{"o": 9007199254740993}'), (7, '[]');
SET @o = 7;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' = 7;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->'$.o' = 7;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' = 7.0;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' = '7';
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' = @o;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' <> 7;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE NOT doc->>'$.o' = 7;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' > 7;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE NOT doc->>'$.o' > 7;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' IN (7, 8);
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' NOT IN (7, 8);
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' BETWEEN 6 AND 7;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.o' = 9007199254740993;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.p' = 7;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.p' = 7.0;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->'$.p' > 7e0;
SELECT GROUP_CONCAT(id ORDER BY id) ids FROM t WHERE doc->>'$.id' = 3;
SELECT id FROM t IGNORE INDEX (o) WHERE doc->>'$.o' = 7 ORDER BY id;
SELECT t.id FROM t u LEFT JOIN t ON t.doc->>'$.o' = 7 WHERE u.id = 1 ORDER BY 1;
SELECT id FROM (SELECT * FROM t) d WHERE doc->>'$.o' = 7 ORDER BY id;
UPDATE t SET id = id + 10 WHERE doc->>'$.o' = 7;
