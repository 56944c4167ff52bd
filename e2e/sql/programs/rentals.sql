-- A shop that rents out films, with the kinds of programs that MySQL's Sakila sample has.
CREATE DATABASE rentals CHARACTER SET utf8mb4;
USE rentals;
CREATE TABLE film (id SMALLINT UNSIGNED PRIMARY KEY AUTO_INCREMENT, title VARCHAR(60) NOT NULL,
  rate DECIMAL(4,2) NOT NULL DEFAULT 4.99, rating ENUM('G', 'R') DEFAULT 'G');
CREATE TABLE film_text (id SMALLINT UNSIGNED PRIMARY KEY, title VARCHAR(60) NOT NULL);
CREATE TABLE rental (id INT PRIMARY KEY AUTO_INCREMENT, film SMALLINT UNSIGNED NOT NULL,
  customer INT NOT NULL, rented DATETIME NOT NULL, returned DATETIME, token CHAR(36),
  FOREIGN KEY (film) REFERENCES film (id) ON DELETE CASCADE);
CREATE TABLE report (id INT PRIMARY KEY AUTO_INCREMENT, open_rentals INT);
DELIMITER ;;
CREATE TRIGGER film_added AFTER INSERT ON film FOR EACH ROW BEGIN
  INSERT INTO film_text VALUES (new.id, new.title);
END;;
CREATE TRIGGER film_changed AFTER UPDATE ON film FOR EACH ROW BEGIN
  IF old.title != new.title THEN
    UPDATE film_text SET title = new.title WHERE id = old.id; -- keeps the search table current
  END IF;
END;;
CREATE TRIGGER film_removed AFTER DELETE ON film FOR EACH ROW DELETE FROM film_text WHERE id = old.id;;
CREATE TRIGGER stamped BEFORE INSERT ON rental FOR EACH ROW SET NEW.rented = NOW(), NEW.token = UUID();;
CREATE TRIGGER checked BEFORE INSERT ON rental FOR EACH ROW PRECEDES stamped
IF NOT in_stock(NEW.film) THEN
  SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'déjà loué';
END IF;;
CREATE FUNCTION in_stock(p_film INT) RETURNS BOOLEAN READS SQL DATA
BEGIN
  DECLARE v_out INT;
  # A film is in stock unless a rental of it is open.
  SELECT COUNT(*) INTO v_out FROM rental WHERE film = p_film AND returned IS NULL;
  RETURN v_out = 0;
END;;
CREATE FUNCTION balance(p_customer INT) RETURNS DECIMAL(7,2) DETERMINISTIC READS SQL DATA
  RETURN (SELECT IFNULL(SUM(rate), 0) FROM film JOIN rental ON film = film.id WHERE customer = p_customer);;
CREATE PROCEDURE rent_all(IN p_customer INT, OUT p_count INT) MODIFIES SQL DATA COMMENT 'Rents what is in stock'
proc: BEGIN
  DECLARE v_film INT;
  DECLARE films CURSOR FOR SELECT id FROM film ORDER BY id;
  DECLARE EXIT HANDLER FOR NOT FOUND COMMIT;
  DECLARE CONTINUE HANDLER FOR SQLSTATE '45000' SET p_count = p_count - 1;
  IF p_customer <= 0 THEN SELECT 'the customer must be positive'; LEAVE proc; END IF;
  SET p_count = 0;
  START TRANSACTION;
  OPEN films;
  LOOP
    FETCH films INTO v_film;
    INSERT INTO rental (film, customer) VALUES (v_film, p_customer);
    SET p_count = p_count + 1;
  END LOOP;
END;;
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01 03:00:00' COMMENT 'Counts'
DO BEGIN
  INSERT INTO report (open_rentals) SELECT COUNT(*) FROM rental WHERE returned IS NULL;
END;;
SET sql_mode = 'ANSI_QUOTES', character_set_client = latin1, collation_connection = latin1_swedish_ci;;
CREATE PROCEDURE "old one"(n INT) SQL SECURITY INVOKER SELECT "title", HEX('é') FROM film LIMIT n;;
SET sql_mode = DEFAULT, NAMES utf8mb4;;
DELIMITER ;
CREATE VIEW available AS SELECT title FROM film WHERE in_stock(id);
INSERT INTO film (title) VALUES ('Alpha'), ('Beta'), ('Gamma');
CALL rent_all(1, @n);
UPDATE rental SET returned = rented WHERE film = 2;
