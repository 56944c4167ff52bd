-- Ordinary migration steps, one a line. A comment names the tables that a replica copies again.
CREATE TABLE teams (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(40) NOT NULL, rate FLOAT, flag TINYINT(1) NOT NULL DEFAULT 0, born DATE) CHARSET utf8mb3
CREATE TABLE users (id INT AUTO_INCREMENT PRIMARY KEY, team INT, mail VARCHAR(50), state ENUM('new', 'gone'), bio TEXT, created TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP, seen DATETIME)
CREATE TABLE posts (id BIGINT AUTO_INCREMENT PRIMARY KEY, user INT, title VARCHAR(80), body TEXT, price DECIMAL(8, 2), at DATETIME)
CREATE TABLE visits (page VARCHAR(20), at DATETIME)
INSERT INTO teams (name, rate, born) VALUES ('Äpfel', 0.1, '2020-02-29'), ('b', 2.5, NULL)
INSERT INTO users (team, mail, state, bio, created, seen) VALUES (1, 'a@x', 'new', '{"a": 1.50}', '2021-10-31 00:30:00+00:00', '2021-10-31 02:30:00'), (2, 'b@x', 'gone', '[]', '2021-10-31 01:30:00+00:00', NULL)
INSERT INTO posts (user, title, body, price, at) VALUES (1, 'ß', 'one', 1.25, '2024-03-31 01:30:00'), (2, 'two', NULL, 3, '2024-07-01 12:00:00')
INSERT INTO visits VALUES ('b', NOW()), ('a', NOW())

-- Renames, plain indexes, and new columns with constant defaults
ALTER TABLE users ADD active BOOL NOT NULL DEFAULT TRUE
ALTER TABLE users ADD nick VARCHAR(20) DEFAULT 'é' AFTER mail, ADD score INT, ADD KEY (score)
ALTER TABLE users ADD updated TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP
ALTER TABLE posts ADD summary TEXT DEFAULT (''), ADD tags JSON DEFAULT (JSON_ARRAY())
CREATE INDEX by_mail ON users (mail)
CREATE UNIQUE INDEX one_mail ON users (mail, team)
ALTER TABLE users RENAME INDEX by_mail TO mails
DROP INDEX mails ON users
CREATE FULLTEXT INDEX words ON posts (title)
ALTER TABLE users RENAME COLUMN nick TO nickname
ALTER TABLE users CHANGE mail email VARCHAR(50)
ALTER TABLE users MODIFY score INT DEFAULT 5 COMMENT 'points'
ALTER TABLE users ALTER score DROP DEFAULT
ALTER TABLE users DROP nickname
RENAME TABLE users TO people
ALTER TABLE people RENAME TO users
ALTER TABLE users COMMENT 'all of them'
OPTIMIZE TABLE users

-- Conversions that keep every value
ALTER TABLE teams MODIFY id BIGINT UNSIGNED AUTO_INCREMENT
ALTER TABLE teams MODIFY name VARCHAR(300) NOT NULL
ALTER TABLE teams CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci
ALTER TABLE posts MODIFY body MEDIUMTEXT, MODIFY price DECIMAL(12, 4), MODIFY at DATETIME(6) NOT NULL
ALTER TABLE posts ADD CONSTRAINT author FOREIGN KEY (user) REFERENCES users (id)
ALTER TABLE posts ADD CHECK (price >= 0)
ALTER TABLE posts ADD twice DECIMAL(14, 4) AS (price * 2) VIRTUAL

-- New tables from queries, and views
CREATE TABLE c ENGINE = InnoDB AS SELECT id, email, created FROM users
CREATE TABLE d ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COMMENT 'x' PARTITION BY HASH (id) AS SELECT id, email FROM users
CREATE VIEW titles AS SELECT id, title FROM posts

-- MySQL copies the table, which moves the TIMESTAMPs of a repeated hour
ALTER TABLE users MODIFY score BIGINT -- users
ALTER TABLE users MODIFY bio JSON -- users
ALTER TABLE users MODIFY state ENUM('gone', 'new', 'banned') NOT NULL -- users

-- Values that the binlog lacks
ALTER TABLE teams ADD token CHAR(32) AS (MD5(name)) STORED -- teams
ALTER TABLE teams MODIFY rate DECIMAL(6, 3) -- teams
ALTER TABLE visits ADD id INT AUTO_INCREMENT PRIMARY KEY FIRST -- visits
ALTER TABLE visits MODIFY at TIMESTAMP NULL -- visits

-- Tables that cascades link
ALTER TABLE posts DROP FOREIGN KEY author
ALTER TABLE posts ADD FOREIGN KEY (user) REFERENCES users (id) ON DELETE CASCADE
ALTER TABLE posts MODIFY at DATE -- posts users
DELETE FROM users WHERE id = 2

-- An online schema change
CREATE TABLE _visits_gho LIKE visits
ALTER TABLE _visits_gho MODIFY page CHAR(40), MODIFY at DATETIME(3)
INSERT INTO _visits_gho SELECT * FROM visits
RENAME TABLE visits TO _visits_del, _visits_gho TO visits
DROP TABLE _visits_del
