# A table that gets the name of a foreign key's parent must fit that key.
SET foreign_key_checks = 0;
CREATE TABLE child (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES parent (id));
CREATE TABLE parent (id BIGINT PRIMARY KEY);
CREATE TABLE parent (other INT PRIMARY KEY);
CREATE TABLE parent (id INT);
CREATE TABLE parent (PRIMARY KEY (id)) SELECT 'a' id;
CREATE TEMPORARY TABLE parent (id BIGINT PRIMARY KEY);
DROP TEMPORARY TABLE parent;
CREATE TABLE texts (id VARCHAR(9) PRIMARY KEY);
CREATE TABLE parent LIKE texts;
RENAME TABLE texts TO parent;
ALTER TABLE texts RENAME TO parent;
SET foreign_key_checks = 1;
CREATE TABLE parent (id INT UNSIGNED PRIMARY KEY);
CREATE TABLE parent (id INT PRIMARY KEY);
SHOW TABLES;
