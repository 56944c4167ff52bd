-- The numbers from 1 to 2,000, of which the batches of generated rows are made.

CREATE TABLE numbers (n INT PRIMARY KEY);

INSERT INTO numbers
WITH RECURSIVE few (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM few WHERE n < 49)
SELECT a.n * 50 + b.n + 1 FROM few a, few b WHERE a.n < 40;
