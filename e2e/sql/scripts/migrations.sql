# What migrations and applications send, and only a MySQL replica could object to.
CREATE TABLE m (id INT PRIMARY KEY, d DOUBLE, s VARCHAR(5), u VARCHAR(5)) CHARSET latin1;
INSERT INTO m VALUES (1, 1.23456, 'é', 'x'), (2, 52.520008, 'b', 'y');
ALTER TABLE m MODIFY d DOUBLE(8,2);
ALTER TABLE m CONVERT TO CHARACTER SET utf8mb4, COLLATE utf8mb4_unicode_ci, ADD n VARCHAR(3), MODIFY u VARCHAR(9);
SHOW CREATE TABLE m;
SELECT * FROM m ORDER BY id;
CREATE TABLE p (id INT PRIMARY KEY, name VARCHAR(9) COLLATE utf8mb4_general_ci UNIQUE, v INT);
CREATE TABLE h (name VARCHAR(9) COLLATE utf8mb4_general_ci, FOREIGN KEY (name) REFERENCES p (name) ON DELETE CASCADE);
INSERT INTO p VALUES (1, 'one', 0), (2, 'two', 0), (3, 'three', 0);
INSERT INTO h VALUES ('two'), ('three');
DELETE FROM p WHERE id = 2;
SELECT * FROM h;
ALTER TABLE p MODIFY v BIGINT, RENAME TO q;
SELECT * FROM q ORDER BY id;
# Encryption.
SELECT HEX(AES_ENCRYPT('text', 'key')), HEX(AES_ENCRYPT('', '')), HEX(AES_ENCRYPT(REPEAT('é', 16), UNHEX(SHA2('key', 512)))), AES_ENCRYPT(NULL, 'k'), AES_ENCRYPT('a', NULL), HEX(AES_ENCRYPT(12, 34));
SELECT AES_DECRYPT(AES_ENCRYPT('text', 'key'), 'key'), AES_DECRYPT(AES_ENCRYPT('text', 'key'), 'other'), AES_DECRYPT('short', 'key'), AES_DECRYPT('', 'key');
SELECT HEX(AES_ENCRYPT('a', 'k', 'unused'));
SET block_encryption_mode = 'aes-256-cbc';
SELECT HEX(AES_ENCRYPT(REPEAT('text', 9), 'key', '0123456789abcdefg')), AES_DECRYPT(AES_ENCRYPT(REPEAT('text', 9), 'key', '0123456789abcdef'), 'key', '0123456789abcdef');
SELECT AES_ENCRYPT('a', 'k');
SELECT AES_ENCRYPT('a', 'k', 'short');
SELECT AES_ENCRYPT('a', 'k', NULL);
SET block_encryption_mode = 'aes-192-ecb';
SELECT HEX(AES_ENCRYPT(s, 'key')) FROM m ORDER BY id;
# Hints.
SELECT /*+ SET_VAR(sort_buffer_size = 16M) SET_VAR(optimizer_switch = 'mrr=on') */ id FROM m ORDER BY s;
UPDATE /*+ SET_VAR(unique_checks = OFF) SET_VAR(join_buffer_size = 1G) */ m SET n = 'a';
# Distances and containment.
SELECT ROUND(ST_Distance_Sphere(POINT(1, 2), POINT(3, 4)), 6) a, ROUND(ST_Distance_Sphere(ST_GeomFromText('POINT(59.9139 10.7522)', 4326), ST_GeomFromText('POINT(-33.8688 151.2093)', 4326)), 6) b, ST_Distance_Sphere(POINT(0, 0), POINT(180, 0), 1) c, ROUND(ST_Distance_Sphere(ST_GeomFromText('MULTIPOINT(1 1, 3 3)'), POINT(3, 4)), 6) d, ST_Distance_Sphere(NULL, POINT(0, 0)) e;
SELECT ST_Distance_Sphere(POINT(200, 2), POINT(3, 4));
SELECT ST_Distance_Sphere(POINT(20, 92), POINT(3, 4));
SELECT ST_Distance_Sphere(POINT(1, 2), POINT(3, 4), 0);
SELECT ST_Distance_Sphere(ST_SRID(POINT(1, 2), 4326), POINT(3, 4));
SELECT ST_Distance_Sphere(ST_GeomFromText('LINESTRING(1 1, 2 2)'), POINT(3, 4));
SELECT ST_Distance_Sphere(ST_GeomFromText('LINESTRING(1 1, 2 2)', 4326), ST_SRID(POINT(3, 4), 4326));
CREATE TABLE g (id INT AUTO_INCREMENT PRIMARY KEY, wkt TEXT);
INSERT INTO g (wkt) VALUES ('POLYGON((0 0,10 0,10 10,0 10,0 0))'), ('POLYGON((0 0,10 0,10 10,0 10,0 0),(4 4,6 4,6 6,4 6,4 4))'), ('POLYGON((0 0,10 0,10 10,5 2,0 10,0 0))'), ('MULTIPOLYGON(((1 1,3 1,3 3,1 3,1 1)),((7 7,9 7,9 9,7 9,7 7)))'), ('POLYGON((4 4,6 4,6 6,4 6,4 4))'), ('POLYGON((3 3,7 3,7 7,3 7,3 3))'), ('POINT(5 5)'), ('MULTIPOINT(2 2,5 5)'), ('POINT(0 0)'), ('POINT(5 0)'), ('POINT(10.01 5)'), ('POINT(2 2)'), ('POINT(-60 170)'), ('LINESTRING(1 7,9 7)'), ('LINESTRING(0 0,10 0)'), ('LINESTRING(0 0,2 1)'), ('GEOMETRYCOLLECTION(POINT(2 2),LINESTRING(8 1,9 1))'), ('GEOMETRYCOLLECTION EMPTY');
SELECT a.id, GROUP_CONCAT(IFNULL(ST_Contains(ST_GeomFromText(a.wkt), ST_GeomFromText(b.wkt)), '-') ORDER BY b.id SEPARATOR '') plane, GROUP_CONCAT(IFNULL(ST_Within(ST_GeomFromText(b.wkt, 4326), ST_GeomFromText(a.wkt, 4326)), '-') ORDER BY b.id SEPARATOR '') globe FROM g a, g b WHERE a.id <= 8 GROUP BY a.id ORDER BY a.id;
SELECT ST_Contains(ST_GeomFromText('POLYGON((-5 175,-5 -175,5 -175,5 175,-5 175))', 4326), ST_GeomFromText('POINT(0 179)', 4326)) across;
SELECT ST_Contains(1, 2);
INSERT INTO g (wkt) VALUES ('LINESTRING(-1 5,11 6)'), ('POLYGON((-2 4,12 4,12 5,-2 5,-2 4))'), ('MULTIPOINT(-60 170,1 2)'), ('LINESTRING(20 100,30 -100)'), ('GEOMETRYCOLLECTION(POLYGON((1 1,8 1,8 8,1 8,1 1)),POLYGON((2 2,9 2,9 9,2 9,2 2)))');
SELECT a.wkt, GROUP_CONCAT(IFNULL(ST_Intersects(ST_GeomFromText(a.wkt), ST_GeomFromText(b.wkt)), '-') ORDER BY b.id SEPARATOR '') plane, GROUP_CONCAT(IFNULL(ST_Disjoint(ST_GeomFromText(a.wkt, 4326), ST_GeomFromText(b.wkt, 4326)), '-') ORDER BY b.id SEPARATOR '') globe FROM g a, g b GROUP BY a.id ORDER BY a.id;
SELECT ST_Intersects(POINT(1, 1), ST_SRID(POINT(1, 1), 4326));
