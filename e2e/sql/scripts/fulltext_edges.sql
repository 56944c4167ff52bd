CREATE TABLE f (id INT PRIMARY KEY, a TEXT, n DOUBLE, FULLTEXT (a));
INSERT INTO f VALUES (1, 'apple pie', 0), (2, 'banana split', 0), (3, 'cherry cake', 0);
# A query ends at a NUL byte.
SELECT id FROM f WHERE MATCH (a) AGAINST ('apple\0banana') ORDER BY id;
SELECT id FROM f WHERE MATCH (a) AGAINST ('apple\0 banana' IN BOOLEAN MODE) ORDER BY id;
SELECT id FROM f WHERE MATCH (a) AGAINST ('apple\0banana' WITH QUERY EXPANSION) ORDER BY id;
SELECT id FROM f WHERE MATCH (a) AGAINST ('\0apple') ORDER BY id;
# An assignment ranks the old text.
UPDATE f SET a = 'cherry', n = MATCH (a) AGAINST ('apple') + LENGTH(a);
SELECT id, n > 6, FLOOR(n) FROM f ORDER BY id;
