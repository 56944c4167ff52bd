# When UPDATE and DELETE write the rows of each table, and what their own cascades show them.
CREATE TABLE tree (id INT PRIMARY KEY, p INT, v INT, FOREIGN KEY (p) REFERENCES tree (id) ON DELETE CASCADE);
INSERT INTO tree VALUES (1, NULL, 1), (2, 1, 2), (3, NULL, 3), (4, NULL, 4), (5, 4, 5);
CREATE TABLE n (id INT PRIMARY KEY, p INT, v INT, FOREIGN KEY (p) REFERENCES n (id) ON DELETE SET NULL);
INSERT INTO n VALUES (1, NULL, 1), (2, 1, 2), (3, 2, 3), (4, 3, 4), (5, 1, 5);
CREATE TABLE kid (id INT PRIMARY KEY, n INT, v INT, FOREIGN KEY (n) REFERENCES n (id) ON DELETE CASCADE);
INSERT INTO kid VALUES (1, 3, 0), (2, 2, 0), (3, 1, 0);
CREATE FUNCTION total() RETURNS INT READS SQL DATA RETURN (SELECT SUM(v) FROM n);
CREATE PROCEDURE try(q TEXT) BEGIN
  SET @fired = '', @q = q;
  PREPARE p FROM @q;
  START TRANSACTION;
  EXECUTE p;
  SELECT ROW_COUNT() changed, (SELECT GROUP_CONCAT(id ORDER BY id) FROM tree) tree,
    (SELECT GROUP_CONCAT(id, ':', v ORDER BY id) FROM n) n,
    (SELECT GROUP_CONCAT(id, ':', v ORDER BY id) FROM kid) kid, @fired;
  ROLLBACK;
END;
CALL try('DELETE FROM tree LIMIT 2');
CALL try('DELETE FROM tree ORDER BY v LIMIT 3');
CALL try('DELETE FROM n WHERE p IS NULL');
CALL try('DELETE FROM n WHERE p IS NOT NULL');
CALL try('DELETE FROM n WHERE p IN (1, 2)');
CALL try('DELETE n FROM n STRAIGHT_JOIN tree USING (id) WHERE n.p > 0');
CALL try('UPDATE tree LEFT JOIN n USING (id) SET n.p = 1, n.v = IFNULL(n.p, 0)');
CALL try('UPDATE n LEFT JOIN kid ON kid.n = n.id SET n.v = 9, kid.v = n.v');
CALL try('UPDATE n STRAIGHT_JOIN kid ON kid.n = n.id SET n.v = total(), kid.v = total()');
CALL try('UPDATE n STRAIGHT_JOIN kid ON kid.n = n.id SET n.v = total(), kid.n = 1');
CALL try('UPDATE n STRAIGHT_JOIN kid ON kid.id = n.v SET n.v = total(), kid.v = 1');
CALL try('UPDATE n STRAIGHT_JOIN kid ON kid.id >= n.v SET n.v = total(), kid.v = 1');
CALL try('DELETE n, kid FROM kid LEFT JOIN n ON n.id = kid.n');
CREATE TABLE held (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES tree (id));
INSERT INTO held VALUES (3);
CALL try('DELETE tree, held FROM held STRAIGHT_JOIN tree USING (id)');
CREATE TRIGGER n_updated AFTER UPDATE ON n FOR EACH ROW SET @fired = CONCAT(@fired, ' n', OLD.id);
CREATE TRIGGER kid_updated AFTER UPDATE ON kid FOR EACH ROW SET @fired = CONCAT(@fired, ' k', total());
CREATE TRIGGER kid_deleted AFTER DELETE ON kid FOR EACH ROW SET @fired = CONCAT(@fired, ' k', OLD.id);
CALL try('UPDATE n STRAIGHT_JOIN kid ON kid.n = n.id SET kid.v = 1, n.v = 0');
CALL try('DELETE kid FROM n STRAIGHT_JOIN kid ON kid.n = n.id');
CALL try('DELETE kid, n FROM n LEFT JOIN kid ON kid.n = n.id');
