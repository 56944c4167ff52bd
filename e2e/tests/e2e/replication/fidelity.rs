//! A replica either has its source's rows or stops. The source's own rows are what is expected.

use super::servers::{Client, MySql, PATIENCE, Underpin, output};
use super::{BY_GTID, LEDGER, mariadb_in_zone, wait_for};
use Expected::{Same, Stop};
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::{place, wait};

enum Expected {
    /// This query has the same result on both sides.
    Same(&'static str),
    /// The applier stops with an error that has this text.
    Stop(&'static str),
}

/// Statements that run in a new session of the source, which is in its system's time zone.
type Case = (&'static str, Expected);

/// A statement event that reads more than one table, or does more than search it.
const WIDE: Expected = Stop("more than a search of one table");
/// A statement event that updates a table with a stored generated column.
const RECOMPUTED: Expected = Stop("computes stored generated columns again");

const ANY_SOURCE: &[Case] = &[
    (
        "CREATE TABLE doubled (id INT PRIMARY KEY, n INT, g INT AS (id * 2) STORED);
        SET binlog_format = STATEMENT;\nINSERT INTO doubled (id) VALUES (1), (2);
        DELETE FROM doubled WHERE id = 2",
        Same("SELECT * FROM doubled"),
    ),
    ("SET binlog_format = STATEMENT;\nUPDATE doubled SET n = 1", RECOMPUTED),
    ("SET binlog_format = STATEMENT;\nREPLACE INTO doubled (id) VALUES (1)", RECOMPUTED),
    (
        "SET binlog_format = STATEMENT;
        INSERT INTO doubled (id) VALUES (1) ON DUPLICATE KEY UPDATE n = 2",
        RECOMPUTED,
    ),
    (
        "CREATE TABLE local_days (t TIMESTAMP NULL, d DATE AS (DATE(t)) STORED);
        SET time_zone = '+08:00';\nINSERT INTO local_days (t) VALUES ('2024-01-02 03:00:00');
        ALTER TABLE local_days COMMENT 'no copy'",
        Same("SELECT * FROM local_days"),
    ),
    (
        "CREATE TABLE preset (n INT AUTO_INCREMENT UNIQUE, a INT);
        ALTER TABLE preset ALTER n SET DEFAULT 7;\nSET binlog_row_image = MINIMAL;
        INSERT INTO preset (a) VALUES (1);\nINSERT INTO preset VALUES (NULL, 2)",
        Same("SELECT * FROM preset ORDER BY a"),
    ),
    (
        "SET binlog_format = STATEMENT;\nINSERT INTO preset VALUES (NULL, 3)",
        Stop("the default of an AUTO_INCREMENT column"),
    ),
    (
        "CREATE TABLE masks (s SET('', 'a') PRIMARY KEY);\nSET binlog_format = ROW;
        CREATE TABLE masked (s SET('', 'a'), FOREIGN KEY (s) REFERENCES masks (s) ON UPDATE CASCADE);
        INSERT INTO masks VALUES (2);\nINSERT INTO masked VALUES (2);\nUPDATE masks SET s = 3",
        Same("SELECT CAST(s AS UNSIGNED) FROM masked"),
    ),
    (
        "CREATE TABLE spelled (e ENUM('a'), v CHAR(1) AS (CONCAT(e)), s CHAR(1) AS (v) STORED);
        INSERT INTO spelled (e) VALUES ('a');\nALTER TABLE spelled MODIFY e ENUM('A')",
        Stop("the new definition of the column e"),
    ),
    (
        "CREATE TABLE options (a CHAR(1), b CHAR(1)) COLLATE latin1_bin, CHARSET latin1;
        ALTER TABLE options MODIFY b CHAR(1) CHARSET utf8mb4, COLLATE utf8mb4_bin;
        INSERT INTO options VALUES ('a', 'ß')",
        Same("SELECT a = 'A', COLLATION(b) FROM options"),
    ),
    (
        "CREATE TABLE numerals (a INT);\nINSERT INTO numerals VALUES (1);
        ALTER TABLE numerals ADD e ENUM('2', '1') DEFAULT 1",
        Same("SELECT e, e + 0 FROM numerals"),
    ),
    (
        "CREATE TABLE tended (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2;
        ALTER TABLE tended ANALYZE PARTITION p0;\nALTER TABLE tended OPTIMIZE PARTITION p0, p1;
        ALTER TABLE tended CHECK PARTITION ALL;\nALTER TABLE tended REPAIR PARTITION p1;
        ALTER TABLE tended REBUILD PARTITION p0;\nINSERT INTO tended VALUES (1), (2)",
        Same("SELECT id FROM tended ORDER BY id"),
    ),
    (
        r"CREATE TABLE accents (e ENUM('é', 'b'), t VARCHAR(9) DEFAULT 'é\\') CHARSET utf8mb4;
        INSERT INTO accents (e) VALUES (1);
        SET NAMES latin1, sql_mode = 'NO_BACKSLASH_ESCAPES';
        CREATE TABLE shown SELECT * FROM accents",
        Same("SELECT e, DEFAULT(t) FROM shown"),
    ),
    (
        "SET sql_mode = '';\nALTER TABLE accents MODIFY e ENUM('b', 'é') CHARSET ascii",
        Same("SELECT e FROM accents"),
    ),
    (
        "CREATE TABLE garbled (e ENUM('a', 'é'), t TEXT) CHARSET utf8mb4;
        INSERT INTO garbled VALUES ('a', 'é');
        ALTER TABLE garbled CONVERT TO CHARACTER SET latin1;\nINSERT INTO garbled VALUES (2, '')",
        Same("SELECT * FROM garbled ORDER BY e"),
    ),
    (
        "CREATE TABLE lossy (e ENUM('a', 'é'), s SET('a', 'é'), t TEXT) CHARSET utf8mb4;
        INSERT INTO lossy VALUES ('é', 'a,é', 'é'), ('a', 'a', '');
        SET sql_mode = '';\nALTER TABLE lossy CONVERT TO CHARACTER SET latin1",
        Same("SELECT *, e + 0, s + 0 FROM lossy ORDER BY e"),
    ),
    (
        "CREATE TABLE blank (s SET('', 'a'));\nSET binlog_format = ROW;
        INSERT INTO blank VALUES (0), (1), (3);\nALTER TABLE blank ADD n INT;
        ALTER TABLE blank MODIFY n CHAR(3)",
        Same("SELECT s, CAST(s AS UNSIGNED) FROM blank ORDER BY 2"),
    ),
    (
        "CREATE TABLE narrowed (e ENUM('a', 'é')) CHARSET utf8mb4;\nINSERT INTO narrowed VALUES (2);
        SET sql_mode = '';\nALTER TABLE narrowed CONVERT TO CHARACTER SET ascii",
        Stop("labels that the new character set lacks"),
    ),
    (
        "CREATE TABLE mistaken (e ENUM('e', 'é')) COLLATE utf8mb4_bin;\nINSERT INTO mistaken VALUES (2);
        SET sql_mode = '';\nALTER TABLE mistaken CONVERT TO CHARACTER SET latin1",
        Stop("labels that are not ASCII"),
    ),
    (
        "CREATE TABLE elder (id INT PRIMARY KEY, n INT);\nINSERT INTO elder VALUES (1, 0), (2, 0), (3, 0);
        CREATE TABLE younger (a INT, b INT,
            FOREIGN KEY (a) REFERENCES elder (id) ON DELETE CASCADE ON UPDATE CASCADE);
        INSERT INTO younger VALUES (1, 2), (2, 3), (3, 1);\nSET binlog_format = STATEMENT;
        UPDATE elder JOIN younger ON elder.id = younger.a SET n = b",
        WIDE,
    ),
    (
        "SET binlog_format = STATEMENT;
        UPDATE elder SET id = id + 10, n = (SELECT SUM(a) FROM younger WHERE b <> elder.id)",
        WIDE,
    ),
    (
        "SET binlog_format = STATEMENT;
        DELETE FROM elder WHERE (SELECT COUNT(*) FROM younger WHERE a = elder.id AND b = 2) > 0",
        WIDE,
    ),
    (
        "SET binlog_format = STATEMENT;\nDELETE IGNORE FROM elder WHERE n > 0",
        Stop("which rows IGNORE skips"),
    ),
    (
        "CREATE TABLE upserted (a INT UNIQUE, b INT UNIQUE, t TEXT);\nSET binlog_format = STATEMENT;
        INSERT INTO upserted VALUES (1, 2, '') ON DUPLICATE KEY UPDATE t = 'x'",
        Stop("the order of unique keys"),
    ),
    (
        "SET binlog_format = STATEMENT;
        INSERT INTO upserted (b) SELECT a FROM upserted WHERE a = 1 FOR UPDATE SKIP LOCKED",
        Stop("the locks of other sessions"),
    ),
    (
        "SET binlog_format = STATEMENT;\nINSERT INTO upserted (t) SELECT COUNT(*) FROM lossy GROUP BY t",
        WIDE,
    ),
    (
        "SET binlog_format = STATEMENT;\nINSERT INTO upserted (t) SELECT COUNT(*) OVER () FROM lossy",
        WIDE,
    ),
    ("SET binlog_format = STATEMENT;\nUPDATE upserted SET t = TAN(a)", Stop("depend on TAN()")),
    (
        "CREATE TABLE owner (id INT PRIMARY KEY);\nINSERT INTO owner VALUES (1);
        CREATE TABLE orphans (a INT, FOREIGN KEY (a) REFERENCES owner (id) ON DELETE CASCADE)
            ENGINE = MyISAM;
        INSERT INTO orphans VALUES (1), (2);\nDELETE FROM owner;\nINSERT INTO owner VALUES (3), (4)",
        Same("SELECT * FROM orphans ORDER BY a"),
    ),
    (
        "SET auto_increment_offset = 4;
        ALTER TABLE owner ADD n INT AUTO_INCREMENT UNIQUE, AUTO_INCREMENT = 10",
        Stop("numbering existing rows with gaps"),
    ),
    (
        "CREATE TABLE online (id INT PRIMARY KEY, a INT DEFAULT 7, t TEXT);
        INSERT INTO online (id) VALUES (1);
        ALTER TABLE online ADD b INT, ADD KEY (a), LOCK = NONE;
        CREATE TRIGGER doubles BEFORE INSERT ON online FOR EACH ROW SET NEW.b = 2 * NEW.id;
        INSERT INTO online (id) VALUES (2);\nDROP TRIGGER doubles;
        XA START 'a';\nINSERT INTO online (id) VALUES (3);\nXA END 'a';\nXA PREPARE 'a';
        XA COMMIT 'a';
        XA START 'a';\nINSERT INTO online (id) VALUES (4);\nXA END 'a';\nXA PREPARE 'a';
        XA ROLLBACK 'a';
        SET binlog_row_image = MINIMAL;
        INSERT INTO online (id, t) VALUES (5, 'new');\nUPDATE online SET a = 8 WHERE id > 2;
        DELETE FROM online WHERE id = 1",
        Same("SELECT * FROM online"),
    ),
    (
        "CREATE TABLE heap (a INT, f FLOAT);\nINSERT INTO heap VALUES (1, 0.1), (1, 0.1), (2, NULL);
        INSERT INTO heap SELECT x.a + y.a, x.f FROM heap x, heap y;
        BEGIN;\nUPDATE heap SET a = a + 1;\nDELETE FROM heap WHERE a = 3 LIMIT 2;
        UPDATE heap SET a = a * 2;\nCOMMIT",
        Same("SELECT * FROM heap ORDER BY a, f"),
    ),
    (
        "CREATE TABLE zoned (id INT PRIMARY KEY, summer DATETIME, winter DATETIME);
        INSERT INTO zoned VALUES (1, '2024-07-01 01:00:00', '2024-01-01 01:00:00');
        ALTER TABLE zoned ADD c DATETIME DEFAULT CURRENT_TIMESTAMP;
        ALTER TABLE zoned MODIFY summer TIMESTAMP NULL, MODIFY winter TIMESTAMP NULL;
        ALTER TABLE zoned ADD day DATE AS (DATE(summer)) STORED",
        Same("SELECT * FROM zoned"),
    ),
    (
        "SET time_zone = '-03:00';\nALTER TABLE zoned FORCE, ALGORITHM = COPY",
        Stop("column day was computed in another time zone"),
    ),
    (
        "CREATE TABLE clustered (a INT, u INT NOT NULL UNIQUE);
        INSERT INTO clustered VALUES (1, 3), (2, 1), (3, 2);
        ALTER TABLE clustered ADD id INT AUTO_INCREMENT PRIMARY KEY, AUTO_INCREMENT = 10",
        Same("SELECT * FROM clustered ORDER BY a"),
    ),
    (
        "CREATE TABLE twice (a INT NOT NULL UNIQUE, b INT NOT NULL UNIQUE);
        INSERT INTO twice VALUES (2, 1), (1, 2);\nALTER TABLE twice DROP KEY a, ADD UNIQUE (a);
        ALTER TABLE twice ADD id INT AUTO_INCREMENT PRIMARY KEY",
        Stop("in an order that no key defines"),
    ),
    (
        "CREATE TABLE renumbered (id INT AUTO_INCREMENT PRIMARY KEY);
        INSERT INTO renumbered VALUES (), ();
        ALTER TABLE renumbered CHANGE id former INT NOT NULL, DROP PRIMARY KEY,
            ADD id BIGINT AUTO_INCREMENT PRIMARY KEY",
        Stop("numbering existing rows with gaps"),
    ),
    (
        "CREATE TABLE named (id INT PRIMARY KEY);\nINSERT INTO named VALUES (1), (2);
        CREATE TABLE naming (a INT, b INT, FOREIGN KEY (a) REFERENCES named (id));
        ALTER TABLE naming DROP FOREIGN KEY naming_ibfk_1,
            ADD FOREIGN KEY (a) REFERENCES named (id) ON DELETE CASCADE;
        ALTER TABLE naming ADD FOREIGN KEY (b) REFERENCES named (id) ON DELETE CASCADE;
        ALTER TABLE naming DROP FOREIGN KEY naming_ibfk_2;
        INSERT INTO naming VALUES (1, NULL), (NULL, 2);\nDELETE FROM named",
        Same("SELECT * FROM naming"),
    ),
    (
        "CREATE TABLE ordered (a INT, FOREIGN KEY (a) REFERENCES named (id) ON DELETE SET NULL);
        ALTER TABLE ordered ADD CONSTRAINT Z FOREIGN KEY (a) REFERENCES named (id) ON DELETE CASCADE;
        INSERT INTO named VALUES (5);\nINSERT INTO ordered VALUES (5);\nDELETE FROM named",
        Same("SELECT * FROM ordered"),
    ),
    (
        "CREATE TABLE moving (id INT PRIMARY KEY, n INT);
        CREATE TABLE staying (a INT, FOREIGN KEY (a) REFERENCES moving (id) ON DELETE CASCADE);
        ALTER TABLE moving RENAME TO moved_away, MODIFY n BIGINT",
        Stop("may run other cascades"),
    ),
    (
        "CREATE TABLE ignoring (id INT PRIMARY KEY) ENGINE = MyISAM;\nSET foreign_key_checks = 0;
        CREATE TABLE hoping (a INT, FOREIGN KEY (a) REFERENCES ignoring (id) ON DELETE CASCADE);
        INSERT INTO ignoring VALUES (1)",
        Stop("foreign key to a table whose engine ignores it"),
    ),
    (
        "CREATE TABLE skipping (id INT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE);
        SET binlog_format = STATEMENT;\nINSERT IGNORE INTO skipping (u) VALUES (1), (1), (4);
        INSERT IGNORE INTO skipping VALUES (NULL, 2), (100, 1), (NULL, 3)",
        Stop("generate ids after explicit ones"),
    ),
    (
        "CREATE TABLE tree (id INT PRIMARY KEY, up INT,
            FOREIGN KEY (up) REFERENCES tree (id) ON DELETE SET NULL);
        INSERT INTO tree VALUES (1, NULL), (2, 1), (3, 2), (4, 3);
        SET binlog_format = MIXED;\nDELETE FROM tree WHERE id = 1",
        Same("SELECT * FROM tree ORDER BY id"),
    ),
    ("SET binlog_format = MIXED;\nDELETE FROM tree WHERE up IS NULL", Stop("refers to itself")),
    (
        "CREATE TABLE staff (id INT PRIMARY KEY, up INT,
            FOREIGN KEY (up) REFERENCES staff (id) ON DELETE SET NULL);
        INSERT INTO staff VALUES (1, NULL), (2, 1), (3, 2);
        CREATE VIEW heads AS SELECT * FROM staff WHERE COALESCE(up, 0) = 0;
        SET binlog_format = STATEMENT;\nDELETE FROM heads",
        Stop("no replicated table"),
    ),
    (
        "CREATE TABLE ring (id INT PRIMARY KEY, x INT);
        CREATE TABLE link (a INT UNIQUE, FOREIGN KEY (a) REFERENCES ring (id) ON DELETE SET NULL);
        INSERT INTO ring VALUES (1, NULL), (2, 1), (3, 2);\nINSERT INTO link VALUES (1), (2);
        ALTER TABLE ring ADD FOREIGN KEY (x) REFERENCES link (a) ON UPDATE CASCADE;
        SET binlog_format = STATEMENT;\nDELETE FROM ring WHERE COALESCE(x, 0) = 0",
        Stop("refers to itself"),
    ),
    (
        "CREATE TABLE worker (o INT, id INT, n INT, PRIMARY KEY (o, id), KEY (n));
        CREATE TABLE task (o INT, a INT, b INT,
            FOREIGN KEY (o, a) REFERENCES worker (o, id) ON DELETE CASCADE,
            FOREIGN KEY (o, b) REFERENCES worker (o, id) ON DELETE SET NULL);
        INSERT INTO worker VALUES (1, 1, 2), (1, 2, 1);\nINSERT INTO task VALUES (1, 1, 2);
        SET binlog_format = STATEMENT;\nDELETE FROM worker WHERE n > 0",
        Stop("its rows run their cascades"),
    ),
    (
        "CREATE TABLE user (name TEXT, d DATE, FULLTEXT (name));\nSET binlog_format = STATEMENT;
        INSERT INTO user (name, d) VALUES ('pear', '2024-03-01')",
        Same("SELECT * FROM user"),
    ),
    ("SET binlog_format = STATEMENT;\nUPDATE user SET name = `uuid`()", Stop("depend on UUID()")),
    (
        "CREATE VIEW localized AS SELECT MONTHNAME(d) AS name FROM user;
        SET binlog_format = STATEMENT, lc_time_names = 'de_DE';
        INSERT INTO user (name) SELECT name FROM localized",
        Stop("no replicated table"),
    ),
    (
        "CREATE VIEW found AS SELECT d FROM user WHERE MATCH (name) AGAINST ('März');
        SET binlog_format = STATEMENT;\nINSERT INTO user (d) SELECT d FROM found",
        Stop("no replicated table"),
    ),
    (
        "SET binlog_format = STATEMENT;\nUPDATE user SET name = LAST_INSERT_ID(LAST_INSERT_ID() + 1)",
        Stop("LAST_INSERT_ID()"),
    ),
    (
        "CREATE TABLE unassigned (t TEXT CHARSET gbk);\nINSERT INTO unassigned VALUES (x'aaa1');
        SET sql_mode = '';\nALTER TABLE unassigned MODIFY t TEXT CHARSET utf8mb4",
        Stop("may convert otherwise"),
    ),
    (
        "SET binlog_format = STATEMENT;
        INSERT INTO named SELECT COUNT(*) FROM information_schema.ENGINES",
        Stop("no replicated table"),
    ),
    (
        "SET binlog_format = STATEMENT;
        INSERT INTO named VALUES (CONVERT_TZ('2024-01-01', 'UTC', 'Asia/Tokyo') IS NULL)",
        Stop("CONVERT_TZ()"),
    ),
    (
        "CREATE TABLE keyless (a INT);
        INSERT INTO keyless VALUES (2), (1);
        ALTER TABLE keyless ADD id INT AUTO_INCREMENT PRIMARY KEY",
        Stop("in an order that no key defines"),
    ),
    (
        "SET sql_mode = 'ALLOW_INVALID_DATES';
        CREATE TABLE dates (id INT PRIMARY KEY, d DATE, t DATETIME);
        INSERT INTO dates VALUES (1, '2020-02-31', '2021-04-31 01:02:03');
        UPDATE dates SET id = 2",
        Same("SELECT * FROM dates"),
    ),
    (
        "CREATE TABLE drifted (id INT PRIMARY KEY, n INT);
        INSERT INTO drifted VALUES (1, 1);
        SET sql_log_bin = 0;\nUPDATE drifted SET n = 2;\nSET sql_log_bin = 1;
        DELETE FROM drifted",
        Stop("column 'n' is 1 here, and was 2 on the source"),
    ),
    // The replica first gets the row as it would from mysqldump.
    (
        "CREATE TABLE dumped (id INT PRIMARY KEY, f FLOAT, g DOUBLE AS (f * 2) STORED);
        INSERT INTO dumped (id, f) VALUES (1, 48.8584);
        SET sql_log_bin = 0;
        UPDATE dumped SET f = 48.858372;
        SET sql_log_bin = 1;
        UPDATE dumped SET id = 2",
        Same("SELECT id, f + 0e0, g FROM dumped"),
    ),
    (
        "SET sql_log_bin = 0;\nUPDATE dumped SET f = 48.8585;\nSET sql_log_bin = 1;
        DELETE FROM dumped",
        Stop("column 'f' is 48.8584 here, and was 48.8585 on the source"),
    ),
    // The source's columns differ from ours in what only a table map's optional fields tell.
    (
        "SET GLOBAL binlog_row_metadata = FULL;
        CREATE TABLE unlike (y YEAR, u INT, s TINYINT UNSIGNED, a TEXT, t TEXT CHARSET latin1,
            b TEXT, e ENUM('é', 'paid', 'open') CHARSET latin1, f SET('a', 'b', 'c'));
        SET sql_log_bin = 0;
        ALTER TABLE unlike MODIFY u INT UNSIGNED, MODIFY s TINYINT, MODIFY t TEXT CHARSET utf8mb4,
            MODIFY e ENUM('é', 'open', 'paid') CHARSET latin1, MODIFY f SET('a', 'c', 'b');
        SET sql_log_bin = 1;
        INSERT INTO unlike VALUES (2024, 2147483647, 127, 'ä', 'ascii', 'ö', 'é', 'a')",
        Same("SELECT * FROM unlike"),
    ),
    ("INSERT INTO unlike (e) VALUES ('paid')", Stop("has other labels on the source")),
    ("INSERT INTO unlike (f) VALUES ('a,b')", Stop("has other labels on the source")),
    (
        "CREATE TABLE swapped (a INT, b INT);
        SET sql_log_bin = 0;\nALTER TABLE swapped MODIFY b INT FIRST;\nSET sql_log_bin = 1;
        INSERT INTO swapped (a, b) VALUES (1, 2)",
        Stop("has another position on the source"),
    ),
    (
        "SET GLOBAL binlog_row_metadata = MINIMAL;\nINSERT INTO unlike (u) VALUES (2147483648)",
        Stop("is UNSIGNED on the source"),
    ),
    ("INSERT INTO unlike (s) VALUES (-1)", Stop("is signed on the source")),
    ("INSERT INTO unlike (t) VALUES ('ä')", Stop("has another character set on the source")),
    (
        "CREATE TABLE old (a INT) ENGINE = MyISAM;
        ALTER TABLE old ADD FOREIGN KEY (a) REFERENCES ledger (id) ON DELETE CASCADE",
        Stop("whose engine ignores it"),
    ),
    (
        "SET default_storage_engine = MyISAM;
        CREATE TABLE own (a INT, FOREIGN KEY (a) REFERENCES ledger (id) ON DELETE CASCADE)",
        Stop("whose engine ignores it"),
    ),
    (
        "CREATE TABLE thirds (id INT PRIMARY KEY, n INT, f FLOAT);
        INSERT INTO thirds VALUES (1, 10, 0.1), (2, NULL, NULL);
        ALTER TABLE thirds ADD q DECIMAL(10, 2) AS (n / 3) STORED, ADD v DOUBLE AS (f / 3);
        INSERT INTO thirds (id, n) VALUES (3, 11)",
        Same("SELECT * FROM thirds"),
    ),
    (
        "SET div_precision_increment = 12;\nALTER TABLE thirds ADD d DOUBLE AS (n / 3) STORED",
        Stop("div_precision_increment in the column d"),
    ),
    (
        "SET default_week_format = 3;\nCREATE TABLE weeks (d DATE, w INT AS (WEEK(d)));
        INSERT INTO weeks (d) VALUES ('2024-12-30')",
        Stop("a virtual column that is 1 on the source"),
    ),
    (
        "CREATE TABLE hours (t TEXT);\nINSERT INTO hours VALUES ('10:20 PM');
        SET sql_mode = '';\nALTER TABLE hours MODIFY t TIME",
        Stop("that the source may convert otherwise"),
    ),
    (
        "CREATE TABLE floats (fits FLOAT, long_one FLOAT, large DOUBLE);
        INSERT INTO floats VALUES (1.23, 1.2345, 1e4);
        ALTER TABLE floats MODIFY fits FLOAT(6, 2)",
        Same("SELECT fits + 0e0 FROM floats"),
    ),
    ("ALTER TABLE floats MODIFY long_one FLOAT(6, 2)", Stop("may convert otherwise")),
    ("ALTER TABLE floats MODIFY large DOUBLE(6, 2)", Stop("may convert otherwise")),
    (
        "CREATE TABLE stamps (t TIMESTAMP(3) NULL, d DATE);\nINSERT INTO stamps VALUES ();
        SET sql_mode = '';
        ALTER TABLE stamps MODIFY t TIMESTAMP(3) NOT NULL, MODIFY d TIMESTAMP NOT NULL",
        Same("SELECT * FROM stamps"),
    ),
    (
        "CREATE TABLE notes (t TEXT CHARSET utf8mb4);\nINSERT INTO notes VALUES (REPEAT('é', 200));
        SET sql_mode = '';\nALTER TABLE notes MODIFY t TINYTEXT CHARSET utf8mb4",
        Stop("may convert otherwise"),
    ),
    (
        "CREATE TABLE months (d DATE);\nINSERT INTO months VALUES ('2024-05-01');
        SET lc_time_names = 'de_DE';
        ALTER TABLE months ADD n CHAR(9) DEFAULT (DATE_FORMAT(d, '%m'))",
        Same("SELECT * FROM months"),
    ),
    (
        "SET lc_time_names = 'de_DE';\nALTER TABLE months ADD m CHAR(9) DEFAULT (MONTHNAME(d))",
        Stop("lc_time_names in the column m"),
    ),
    ("ALTER TABLE months ADD c INT /*U! DEFAULT 5 */", Stop("only Underpin executes")),
    (
        "SET explicit_defaults_for_timestamp = OFF;\nCREATE TABLE implicit (t TIMESTAMP)",
        Stop("explicit_defaults_for_timestamp"),
    ),
];

const MARIADB: &[Case] = &[
    (
        "CREATE TABLE recoded (s SET('', 'a'));\nSET binlog_format = ROW;
        INSERT INTO recoded VALUES (3);\nALTER TABLE recoded MODIFY s SET('', 'a') CHARSET latin1",
        Stop("may convert otherwise"),
    ),
    (
        "CREATE TABLE tiny (id INT PRIMARY KEY, x DOUBLE, y DOUBLE);
        INSERT INTO tiny VALUES (1, 1.25e-7, 7.6712252712e-13);
        ALTER TABLE tiny MODIFY x VARCHAR(40)",
        Same("SELECT x FROM tiny"),
    ),
    ("ALTER TABLE tiny MODIFY y VARCHAR(40)", Stop("may convert otherwise")),
    (
        "SET sql_mode = '';\nCREATE TABLE stub (a VARCHAR(3), g VARCHAR(2) AS (a) STORED);
        INSERT INTO stub (a) VALUES ('abc');\nALTER TABLE stub MODIFY g VARCHAR(9) AS (a) STORED",
        Same("SELECT g FROM stub"),
    ),
    (
        "SET sql_mode = '';\nCREATE TABLE wordy (id INT PRIMARY KEY, a TEXT DEFAULT '', text INT DEFAULT 1);
        INSERT INTO wordy (id) VALUES (1);
        ALTER TABLE wordy ADD COLUMN b JSON DEFAULT '[]' NOT NULL, ADD c BLOB DEFAULT 'x';
        ALTER TABLE wordy ADD d BLOB DEFAULT x'', ADD e LONG DEFAULT '', ADD f TEXT DEFAULT N''",
        Same("SELECT a, b, c, d, e, f, text FROM wordy"),
    ),
    ("SET sql_mode = '';\nALTER TABLE wordy ALTER c SET DEFAULT ''", Stop("with the default in parentheses")),
    (
        "CREATE TABLE unset (a INT DEFAULT 0, b INT, c INT DEFAULT 5);
        INSERT INTO unset VALUES (NULL, NULL, NULL);\nSET sql_mode = '';
        ALTER TABLE unset MODIFY a INT NOT NULL, MODIFY b INT NOT NULL DEFAULT 7",
        Same("SELECT * FROM unset"),
    ),
    ("SET sql_mode = '';\nALTER TABLE unset ADD PRIMARY KEY (c)", Stop("former default for NULL")),
    ("ALTER TABLE unset ADD z DOUBLE DEFAULT -0e0", Stop("0 for -0")),
    ("SET sql_mode = 'MAXDB';\nALTER TABLE unset ADD t TIMESTAMP NULL", Stop("MAXDB")),
    (
        "CREATE TABLE chained (a INT, v INT AS (a + 1), s INT AS (v * 2) STORED);
        INSERT INTO chained (a) VALUES (1);\nALTER TABLE chained MODIFY v INT AS (a + 2)",
        Stop("the new definition of the column v"),
    ),
    ("CREATE TABLE overruled (a TEXT) COLLATE utf8mb4_bin, CHARSET utf8mb4", Stop("several options")),
    (
        "ALTER TABLE options CHARSET latin1, CONVERT TO CHARACTER SET latin1 COLLATE latin1_bin",
        Stop("several options"),
    ),
    (
        "CREATE TABLE wrapped (k INT PRIMARY KEY);\nINSERT INTO wrapped VALUES (1), (2), (3);
        SET sql_mode = '';
        ALTER TABLE wrapped ADD id TINYINT AUTO_INCREMENT UNIQUE, AUTO_INCREMENT = 126",
        Stop("may overflow their type"),
    ),
    (
        "SET binlog_format = ROW;\nCREATE TABLE shadowed (k INT);\nCREATE TABLE beside (k INT);
        CREATE TEMPORARY TABLE shadowed (z INT);
        RENAME TABLE shadowed TO shadowed_2, beside TO beside_2",
        Stop("may have renamed a temporary table"),
    ),
    (
        "SET binlog_format = STATEMENT;\nCREATE TABLE largest (u BIGINT UNSIGNED);
        DELETE FROM largest WHERE u IN (-1, 3.0)",
        Stop("how the source compares"),
    ),
    (
        "CREATE TABLE everyday (id BIGINT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20) UNIQUE,
            n INT NOT NULL DEFAULT 0, price DECIMAL(18, 2), f FLOAT, state ENUM('new', 'paid'),
            day DATE, at DATETIME, seen TIMESTAMP NULL, b BIT(1), twice INT AS (n * 2));
        SET binlog_format = MIXED;
        INSERT INTO everyday (name, n, price, f, state, day, at, b) VALUES
            ('é', '1', '10.50', 0.1, 'new', '2024-02-29', '2024-02-29 10:00:00.7', b'1'),
            (7, TRUE, 1.25e0, '2e-3', 'paid', CURDATE(), NOW(), 0);
        INSERT INTO everyday SET name = 'É', n = 5
            ON DUPLICATE KEY UPDATE n = n + VALUES(n), seen = NOW() - INTERVAL 1 DAY;
        UPDATE everyday SET price = ROUND(price * 1.075, 2), n = n + '2', name = CONCAT(name, id)
            WHERE id IN ('1', '2') AND price BETWEEN '1.25' AND 11 AND at < NOW() + INTERVAL 1 HOUR;
        UPDATE everyday SET n = CASE WHEN state = 'new' THEN GREATEST(n - 1, 0) ELSE n | 8 END
            WHERE name LIKE '_%' AND (seen IS NULL OR seen > '2020-01-01');
        INSERT INTO everyday (id, n) SELECT id + 10, n FROM everyday WHERE b = 1;
        DELETE FROM everyday WHERE day < '2000-01-01' OR id % 2 = 0 AND n < 0",
        Same("SELECT * FROM everyday ORDER BY id"),
    ),
    (
        "SET binlog_format = MIXED, sql_mode = '';\nUPDATE everyday SET n = n * 2000000000",
        Stop("Out of range value"),
    ),
    ("ALTER TABLE everyday ADD v INT DEFAULT x'31'", Stop("MariaDB reads as a string")),
    (
        "CREATE TABLE mysql.own (a INT);\nSET binlog_format = MIXED;\nINSERT INTO mysql.own VALUES (1);
        TRUNCATE mysql.own;\nDROP TABLE mysql.own",
        Same("SELECT * FROM total"),
    ),
    (
        "CREATE TABLE nulls (n INT, KEY (n));\nINSERT INTO nulls VALUES (NULL);
        SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';\nALTER TABLE nulls MODIFY n INT AUTO_INCREMENT",
        Stop("NO_AUTO_VALUE_ON_ZERO"),
    ),
    (
        "CREATE TABLE casts (s TEXT CHARSET utf8mb4);\nINSERT INTO casts VALUES ('é');
        SET character_set_connection = latin1;
        ALTER TABLE casts ADD g TEXT AS (HEX(CAST(s AS CHAR))) STORED",
        Stop("character_set_connection in the column g"),
    ),
    (
        "SET character_set_connection = latin1;\nALTER TABLE casts ADD d VARCHAR(9) DEFAULT '中'",
        Stop("character set latin1 cannot hold"),
    ),
    (
        "CREATE TABLE resorted (k VARCHAR(5)) CHARSET utf8mb4 PARTITION BY RANGE COLUMNS (k)
            (PARTITION a VALUES LESS THAN ('g'), PARTITION z VALUES LESS THAN (MAXVALUE));
        INSERT INTO resorted VALUES ('_');
        ALTER TABLE resorted CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin",
        Stop("the wrong partitions"),
    ),
    (
        "CREATE TABLE first (id INT PRIMARY KEY);
        CREATE TABLE bereft (a INT, FOREIGN KEY (a) REFERENCES first (id) ON DELETE CASCADE);
        SET foreign_key_checks = 0, binlog_format = ROW;\nDROP TABLE first;
        CREATE TABLE first (id BIGINT PRIMARY KEY);\nINSERT INTO first VALUES (1), (2);
        INSERT INTO bereft VALUES (1), (2);\nSET foreign_key_checks = 1;
        DELETE FROM first WHERE id = 1",
        Stop("are incompatible"),
    ),
    (
        "CREATE TABLE nearly (n INT, s VARCHAR(40));\nINSERT INTO nearly VALUES (1, '1.0'), (2, '3');
        SET binlog_format = MIXED;\nDELETE FROM nearly WHERE n = s",
        Stop("compares INT and VARCHAR"),
    ),
    (
        "CREATE TABLE lacking (e ENUM('a', 'é'), s SET('a', 'é'), t TIME) CHARSET ascii;
        SET binlog_format = MIXED;\nINSERT INTO lacking VALUES ('é', 'a,ü', '-838:59:59')",
        Stop("in the ENUM column e"),
    ),
    (
        "SET binlog_format = MIXED;\nINSERT IGNORE INTO lacking (t) VALUES (20240101)",
        Stop("in the TIME column t"),
    ),
    (
        "SET binlog_format = MIXED;\nDELETE FROM lacking WHERE t = '00:00:00.2'",
        Stop("compares TIME and VARCHAR"),
    ),
    (
        "CREATE TABLE required (e ENUM('a', 'b') NOT NULL, n TINYINT NOT NULL, x INT DEFAULT (1 + 2));
        SET binlog_format = MIXED;
        INSERT IGNORE INTO required (e, n) VALUES ('b', '3'), (1, -1);
        CREATE TABLE selected SELECT * FROM required;\nINSERT INTO selected (n) VALUES (2)",
        Same("SELECT * FROM selected ORDER BY n"),
    ),
    (
        "SET binlog_format = MIXED;\nINSERT IGNORE INTO required (e, n) VALUES (NULL, 1)",
        Stop("cannot be null"),
    ),
    (
        "SET binlog_format = MIXED, sql_mode = '';\nUPDATE selected SET x = x'01'",
        Stop("in the INT column x"),
    ),
    (
        "CREATE TABLE touched (t DATETIME DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP);
        ALTER TABLE touched ALTER t SET DEFAULT '2024-01-01'",
        Stop("may remove its ON UPDATE"),
    ),
    (
        "CREATE TABLE replaced (id INT PRIMARY KEY, n INT, j JSON);
        INSERT INTO replaced VALUES (1, 1, '1');\nSET binlog_row_image = MINIMAL;
        REPLACE INTO replaced (id, j) VALUES (1, '2')",
        Stop("may stand for MariaDB's REPLACE"),
    ),
    (
        "CREATE TABLE target (id INT PRIMARY KEY, a INT, n INT DEFAULT 7);
        INSERT INTO target VALUES (1, 1, 1), (2, 2, 2), (3, 3, 3), (4, 4, 4);
        CREATE TABLE firing LIKE target;\nINSERT INTO firing VALUES (1, 1, 1), (2, 2, 2);
        SET binlog_row_image = MINIMAL;\n/* first */ UPDATE target SET a = LENGTH('replace it');
        INSERT INTO target (id) VALUES (1), (9), (2) ON DUPLICATE KEY UPDATE a = 0",
        Same("SELECT * FROM target ORDER BY id"),
    ),
    (
        "CREATE TRIGGER replacing AFTER UPDATE ON firing
            FOR EACH ROW REPLACE INTO target (id, a) VALUES (1, 10);
        SET binlog_row_image = MINIMAL;\nUPDATE firing SET a = 5 WHERE id = 1",
        Stop("may stand for MariaDB's REPLACE"),
    ),
    (
        "CREATE TRIGGER updating BEFORE INSERT ON firing
            FOR EACH ROW UPDATE target SET a = 20 WHERE id = 2;
        SET binlog_row_image = MINIMAL;\nREPLACE INTO firing (id, a) VALUES (2, 5)",
        Stop("may stand for MariaDB's REPLACE"),
    ),
    (
        "CREATE TRIGGER mixing BEFORE DELETE ON firing FOR EACH ROW BEGIN \
            UPDATE target SET id = 3, a = 30 WHERE id = 3; \
            REPLACE INTO target (id, a) VALUES (4, 40); END;
        SET binlog_row_image = MINIMAL;\nDELETE FROM firing WHERE id = 1",
        Stop("may stand for MariaDB's REPLACE"),
    ),
    (
        "SET binlog_format = MIXED;\nINSERT IGNORE INTO replaced VALUES (2, 2, '{'), (3, 3, '3')",
        Stop("skips for invalid JSON"),
    ),
    (
        "CREATE TABLE indexed (a INT, FOREIGN KEY first_key (a) REFERENCES named (id),
            CONSTRAINT FOREIGN KEY second_key (a) REFERENCES named (id));
        ALTER TABLE indexed DROP FOREIGN KEY first_key, DROP FOREIGN KEY second_key;
        SET binlog_alter_two_phase = ON;\nALTER TABLE naming CHANGE a b INT, CHANGE b a INT",
        Same("SELECT a, b FROM naming"),
    ),
    ("ALTER TABLE ordered DROP CONSTRAINT Z, MODIFY a INT, FORCE", Stop("may run other cascades")),
    ("ALTER TABLE indexed ADD t DATETIME(6) DEFAULT (NOW())", Stop("DEFAULT (NOW())")),
    (
        "CREATE TABLE digits (s TEXT, n BIGINT);
        INSERT INTO digits VALUES ('1', 1234567890123456788), ('2', 1234567890123456789), ('3', 3);
        SET binlog_format = MIXED;
        DELETE FROM digits WHERE n = '1234567890123456789' OR n IN ('1234567890123456787', '4')",
        Same("SELECT * FROM digits"),
    ),
    // Unlike a literal, a variable is not converted to the type of its column.
    (
        "SET binlog_format = MIXED, @n = '1234567890123456787';\nDELETE FROM digits WHERE n = @n",
        Stop("compares BIGINT and VARCHAR"),
    ),
    (
        "SET binlog_format = MIXED;\nDELETE FROM digits WHERE s = 1234567890123456789",
        Stop("compares TEXT and BIGINT"),
    ),
    (
        r"SET binlog_format = MIXED, sql_mode = 'NO_BACKSLASH_ESCAPES';
        UPDATE digits SET n = s LIKE 'a\_b'",
        Stop("such a LIKE"),
    ),
    (
        "CREATE TABLE plain (a INT) ENGINE = MyISAM;
        BEGIN;\nINSERT INTO digits (n) VALUES (1);\nSAVEPOINT é;\nINSERT INTO digits (n) VALUES (2);
        SAVEPOINT e;\nINSERT INTO plain VALUES (1);\nROLLBACK TO é;\nCOMMIT",
        Stop("may mean several savepoints"),
    ),
    (
        "CREATE TABLE grade (id INT PRIMARY KEY, n INT, KEY (n));
        CREATE TABLE graded (a INT, FOREIGN KEY (a) REFERENCES grade (n) ON UPDATE CASCADE);
        INSERT INTO grade VALUES (1, 2), (2, 1);\nINSERT INTO graded VALUES (1), (2);
        SET binlog_format = STATEMENT;\nUPDATE grade SET n = n + 1 WHERE n > 0",
        Stop("its rows run their cascades"),
    ),
    ("CREATE TABLE cut (t DATETIME(6), v DATETIME(3) AS (t))", Stop("MariaDB cuts off")),
    (
        "ALTER TABLE touched ADD v DATETIME AS (t + INTERVAL 1 MICROSECOND)",
        Stop("MariaDB cuts off"),
    ),
    (
        "SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10;
        CREATE TABLE packed (a TEXT);\nINSERT INTO packed VALUES (REPEAT('a', 99)), ('b');
        UPDATE packed SET a = CONCAT(a, a);\nSET GLOBAL log_bin_compress = OFF",
        Same("SELECT * FROM packed"),
    ),
    (
        "CREATE TABLE staged AS SELECT 1 AS a;
        BEGIN NOT ATOMIC CREATE TEMPORARY TABLE scratch (a INT); INSERT INTO scratch VALUES (2); \
            TRUNCATE staged; INSERT INTO staged SELECT a FROM scratch; END",
        Same("SELECT * FROM staged"),
    ),
    (
        "CREATE TABLE parent (id INT PRIMARY KEY);
        CREATE TABLE child (a INT REFERENCES parent (id) ON DELETE CASCADE, n INT);
        ALTER TABLE child ADD b INT CONSTRAINT second REFERENCES parent (id) ON DELETE SET NULL;
        INSERT INTO parent VALUES (1), (2);
        INSERT INTO child VALUES (1, 0, 2), (2, 0, 1);
        DELETE FROM parent WHERE id = 1",
        Same("SELECT * FROM child"),
    ),
    (
        "CREATE TABLE texts (a TEXT, b TEXT CHARSET utf8mb4, c TEXT CHARSET utf8mb4 NULL COLLATE \
         utf8mb4_bin, json JSON, t DATETIME(1)) DEFAULT CHARSET = utf8mb4;
        INSERT INTO texts VALUES ('ß', 'ß', 'ß', '{\"b\":1.50, \"a\":2}', '2024-01-01 00:00:00.7');
        ALTER TABLE texts MODIFY t DATETIME",
        Same("SELECT a = 's', b = 's', c = 's', json, t FROM texts"),
    ),
    (
        "SET binlog_format = MIXED;\nINSERT INTO zoned (id, winter) VALUES (2, '2024-01-01')",
        Same("SELECT id, winter, c FROM zoned ORDER BY id"),
    ),
    (
        "CREATE TABLE bytes (t TEXT CHARSET utf8mb4, l TEXT CHARSET latin1, b BLOB);
        SET binlog_format = MIXED, NAMES latin1;
        INSERT INTO bytes VALUES ('é', 'é', 'é'), (_binary 'ü', _binary 'ü', _binary 'ü');
        UPDATE bytes SET b = 'ß' WHERE b = 'é'",
        Same("SELECT HEX(t), HEX(l), HEX(b) FROM bytes ORDER BY b"),
    ),
    (
        "CREATE TABLE shares (id INT AUTO_INCREMENT PRIMARY KEY, n DECIMAL(5, 2), text TEXT);
        SET binlog_format = MIXED, div_precision_increment = 12;
        INSERT INTO shares (n, text) VALUES (10.0 * 0.3335, 12)",
        Same("SELECT * FROM shares"),
    ),
    (
        "SET binlog_format = MIXED, div_precision_increment = 12;\nUPDATE shares SET text = n / 7",
        Stop("div_precision_increment"),
    ),
    (
        "SET binlog_format = MIXED, default_week_format = 3;
        UPDATE shares SET n = WEEK('2024-12-30')",
        Stop("WEEK()"),
    ),
    (
        "SET binlog_format = MIXED, div_precision_increment = 0;\nUPDATE shares SET n = 10 / 3",
        Stop("div_precision_increment"),
    ),
    (
        "CREATE TABLE amounts (k INT, exact DECIMAL(5, 2), approximate DOUBLE);
        INSERT INTO amounts VALUES (1, 0.1, 1e20), (1, 0.2, 1), (1, 0.3, -1e20);
        SET binlog_format = STATEMENT;
        UPDATE shares SET n = (SELECT SUM(exact) FROM amounts GROUP BY k)",
        WIDE,
    ),
    (
        "SET binlog_format = MIXED;\nUPDATE shares SET text = JSON_OBJECT('b', 1, 'a', 2)",
        Stop("JSON_OBJECT()"),
    ),
    (
        "SET binlog_format = MIXED;\nUPDATE shares SET text = JSON_EXTRACT('[1.50]', '$')",
        Stop("JSON_EXTRACT()"),
    ),
    (
        "CREATE TABLE years (d DATE);\nINSERT INTO years VALUES ('2024-01-31');
        SET sql_mode = '';\nALTER TABLE years MODIFY d YEAR",
        Stop("that the source may convert otherwise"),
    ),
    (
        "CREATE TABLE ends (d DATETIME(6));\nINSERT INTO ends VALUES ('2024-02-29 23:59:59.9');
        SET sql_mode = 'TIME_ROUND_FRACTIONAL';\nALTER TABLE ends MODIFY d DATE;\nSET sql_mode = ''",
        Stop("TIME_ROUND_FRACTIONAL"),
    ),
    (
        "CREATE TABLE numbers (t TIME(6));\nINSERT INTO numbers VALUES ('23:59:59.9');
        SET sql_mode = 'TIME_ROUND_FRACTIONAL';\nALTER TABLE numbers MODIFY t INT;\nSET sql_mode = ''",
        Stop("TIME_ROUND_FRACTIONAL"),
    ),
    (
        "CREATE TABLE number_days (id INT);\nINSERT INTO number_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE number_days ADD day DATE DEFAULT 20240229235959.9;\nSET sql_mode = ''",
        Stop("TIME_ROUND_FRACTIONAL"),
    ),
    (
        "CREATE TABLE digit_days (id INT);\nINSERT INTO digit_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE digit_days ADD day DATE DEFAULT '20240229235959.9';\nSET sql_mode = ''",
        Stop("TIME_ROUND_FRACTIONAL"),
    ),
    (
        "CREATE TABLE dotted_days (id INT);\nINSERT INTO dotted_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE dotted_days ADD day DATE DEFAULT '2024-02-29 23.59.59.9';\nSET sql_mode = ''",
        Stop("TIME_ROUND_FRACTIONAL"),
    ),
    (
        "CREATE TABLE scaled_days (id INT);\nINSERT INTO scaled_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE scaled_days ADD day DATE DEFAULT 202402292359599e-1;\nSET sql_mode = ''",
        Stop("TIME_ROUND_FRACTIONAL"),
    ),
    (
        "CREATE TABLE plain_days (id INT);\nINSERT INTO plain_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE plain_days ADD day DATE DEFAULT '2024-01-01' NOT NULL;\nSET sql_mode = ''",
        Same("SELECT day FROM plain_days"),
    ),
    (
        "CREATE TABLE labels (a INT);\nINSERT INTO labels VALUES (2);
        ALTER TABLE labels MODIFY a ENUM('2', '1')",
        Stop("that the source may convert otherwise"),
    ),
    (
        "CREATE TABLE documents (j JSON);\nINSERT INTO documents VALUES ('[1.50]');
        ALTER TABLE documents ADD v TEXT AS (JSON_EXTRACT(j, '$[0]'))",
        Stop("MariaDB's own JSON_EXTRACT()"),
    ),
    (
        "SET binlog_format = MIXED, sql_mode = '';
        CREATE TABLE derived SELECT LENGTH(a) AS n, CONVERT(a USING utf8mb4) AS t FROM texts",
        Stop("LENGTH()"),
    ),
    ("ALTER TABLE parent ADD u TEXT DEFAULT (UUID())", Stop("values depend on UUID()")),
    (
        "SET binlog_format = MIXED, lc_time_names = 'de_DE';
        INSERT INTO texts (a) VALUES (MONTHNAME('2024-03-01'))",
        Stop("MONTHNAME()"),
    ),
    (
        "CREATE TABLE days (d DATE, name CHAR(12) DEFAULT (DATE_FORMAT(d, '%W')));
        SET binlog_format = STATEMENT, lc_time_names = 'de_DE';
        INSERT INTO days (d) VALUES ('2024-03-01')",
        Stop("DATE_FORMAT() in the column name"),
    ),
    (
        "CREATE TABLE undone (a INT);\nCREATE TABLE lasting (a INT) ENGINE = MyISAM;
        SET binlog_format = MIXED;\nBEGIN;\nINSERT INTO undone VALUES (1);\nSAVEPOINT s;
        INSERT INTO undone VALUES (2);\nINSERT INTO lasting VALUES (1);\nROLLBACK TO s;\nCOMMIT",
        Same("SELECT * FROM undone, lasting"),
    ),
    (
        "SET binlog_format = STATEMENT;
        BEGIN;\nINSERT INTO undone VALUES (3);\nINSERT INTO lasting VALUES (2);\nROLLBACK",
        Stop("rolling back a statement event on shop.lasting"),
    ),
    (
        "SET default_storage_engine = MyISAM;\nCREATE TABLE unseen (a INT);
        SET binlog_format = STATEMENT;\nBEGIN;\nINSERT INTO undone VALUES (4);\nSAVEPOINT s;
        INSERT INTO unseen VALUES (1);\nROLLBACK TO s;\nCOMMIT",
        Stop("rolling back a statement event on shop.unseen"),
    ),
    (
        "CREATE TABLE checked (a INT, CHECK (a > 5));
        SET binlog_format = MIXED, check_constraint_checks = 0;
        INSERT IGNORE INTO checked VALUES (1)",
        Stop("which rows IGNORE skips"),
    ),
    (
        "CREATE TABLE sorted (c VARCHAR(5), e INT AS (c = 'E') STORED) CHARSET latin1;
        INSERT INTO sorted (c) VALUES ('e');
        ALTER TABLE sorted CONVERT TO CHARACTER SET latin1 COLLATE latin1_bin",
        Stop("the new definition of the column c"),
    ),
    (
        "SET binlog_format = MIXED, sql_mode = 'SIMULTANEOUS_ASSIGNMENT';
        UPDATE child SET n = 1, b = n + 2",
        Stop("SIMULTANEOUS_ASSIGNMENT"),
    ),
    (
        "SET binlog_format = MIXED;\nCREATE TEMPORARY TABLE dates (a INT);\nTRUNCATE dates",
        Stop("statements about temporary tables"),
    ),
    (
        "CREATE TRIGGER audit AFTER INSERT ON dates FOR EACH ROW DELETE FROM child;
        SET binlog_format = MIXED;\nINSERT INTO dates (id) VALUES (3)",
        Stop("INSERT trigger on shop.dates"),
    ),
];

const MYSQL: &[Case] = &[
    (
        "SET old_alter_table = ON, time_zone = '+00:00';\nALTER TABLE local_days COMMENT 'copy'",
        Stop("column d was computed in another time zone or mode"),
    ),
    (
        "CREATE TABLE widths (id INT, c CHAR(5), n INT AS (LENGTH(c)) STORED) PARTITION BY HASH (id);
        SET sql_mode = 'PAD_CHAR_TO_FULL_LENGTH';\nINSERT INTO widths (c) VALUES ('a');
        SET sql_mode = DEFAULT, old_alter_table = ON;\nALTER TABLE widths ADD KEY (c)",
        Stop("column n was computed in another time zone or mode"),
    ),
    ("SET old_alter_table = ON;\nOPTIMIZE TABLE widths", Stop("column n was computed")),
    ("ALTER TABLE widths OPTIMIZE PARTITION p0", Stop("column n was computed")),
    (
        "CREATE TABLE sevenths (n INT, g DOUBLE AS (n / 7) STORED);
        INSERT INTO sevenths (n) VALUES (1);
        SET old_alter_table = ON, div_precision_increment = 12;\nALTER TABLE sevenths ADD KEY (n)",
        Stop("div_precision_increment in the column g"),
    ),
    (
        "CREATE TABLE undated (d DATE, s VARCHAR(9), e ENUM('a')) CHARSET utf8mb3;
        INSERT IGNORE INTO undated VALUES ('0000-00-00', 'é', 'a');
        ALTER TABLE undated CONVERT TO CHARACTER SET utf8mb4",
        Same("SELECT * FROM undated"),
    ),
    (
        "CREATE TABLE whole_seconds (t TIMESTAMP(6) NULL);
        INSERT INTO whole_seconds VALUES ('2024-10-27 02:30:00');
        ALTER TABLE whole_seconds MODIFY t TIMESTAMP(3) NULL",
        Same("SELECT t FROM whole_seconds"),
    ),
    (
        "INSERT INTO whole_seconds VALUES ('2024-10-27 02:59:59.9');
        ALTER TABLE whole_seconds MODIFY t TIMESTAMP NULL",
        Stop("an hour that the clocks repeat"),
    ),
    (
        r"CREATE TABLE terminated_texts (j TEXT, s TEXT);
        INSERT INTO terminated_texts VALUES ('[1]\0x', '[2] \0y');
        ALTER TABLE terminated_texts MODIFY j JSON",
        Same(
            r#"SELECT j, JSON_VALID(s), CAST(s AS JSON), s->'$[0]', JSON_CONTAINS('[2]', s),
            JSON_VALUE(s, '$[0]'), JSON_UNQUOTE('"a"\0"'), JSON_VALID('[1\0]'), b FROM terminated_texts,
            JSON_TABLE('[1]\0x', '$[*]' COLUMNS (b JSON PATH '$.x' DEFAULT '3\0z' ON EMPTY)) items"#,
        ),
    ),
    (
        "CREATE TABLE signs (d DOUBLE PRIMARY KEY);\nINSERT INTO signs VALUES (0);
        CREATE TABLE signed (d DOUBLE, FOREIGN KEY (d) REFERENCES signs (d) ON UPDATE CASCADE);
        INSERT INTO signed VALUES (0);\nUPDATE signs SET d = -0e0",
        Same("SELECT CONCAT(d) FROM signed"),
    ),
    (
        "CREATE TABLE nights (n INT, t TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP);
        INSERT INTO nights VALUES (1, '2021-10-31 00:30:00+00:00'), (2, '2021-10-31 01:30:00+00:00');
        ALTER TABLE nights ADD m INT",
        Same("SELECT t FROM nights ORDER BY n"),
    ),
    ("ALTER TABLE nights MODIFY n BIGINT", Stop("an hour that the clocks repeat")),
    (
        "CREATE TABLE iso (j JSON, at DATETIME AS (JSON_VALUE(j, '$' RETURNING DATETIME)) VIRTUAL);
        INSERT INTO iso (j) VALUES ('\"2021-07-01T12:00:00\"')",
        Same("SELECT at FROM iso"),
    ),
    (
        "CREATE TABLE owners (id INT PRIMARY KEY);\nINSERT INTO owners VALUES (1);
        CREATE TABLE owned (id INT, bits TEXT AS (BIN(id)),
            FOREIGN KEY (id) REFERENCES owners (id) ON UPDATE CASCADE);
        INSERT INTO owned (id) VALUES (1);\nUPDATE owners SET id = 2",
        Stop("a cascade that changes a virtual column"),
    ),
    (
        "CREATE TABLE shelves (id INT PRIMARY KEY);\nINSERT INTO shelves VALUES (1);
        CREATE TABLE shelved (id INT, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED,
            FOREIGN KEY (id) REFERENCES shelves (id) ON UPDATE CASCADE);
        SET time_zone = '-11:00';
        INSERT INTO shelved (id, at) VALUES (1, '2020-01-01 23:00');\nUPDATE shelves SET id = 2",
        Same("SELECT id, day FROM shelved"),
    ),
    (
        "CREATE TABLE touched (id INT PRIMARY KEY, n INT, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED);
        SET time_zone = '+08:00';\nINSERT INTO touched (id, at) VALUES (1, '2020-01-01 01:00');
        SET binlog_format = STATEMENT;\nUPDATE touched SET n = 1",
        RECOMPUTED,
    ),
    (
        "CREATE TABLE dated (t TIME);\nINSERT INTO dated VALUES ('10:00');
        ALTER TABLE dated MODIFY t DATE",
        Stop("that the source may convert otherwise"),
    ),
    (
        "CREATE TABLE relabeled (e ENUM('a', 'é')) CHARSET latin1;
        INSERT INTO relabeled VALUES ('é');
        ALTER TABLE relabeled MODIFY e ENUM('é', 'a'), CONVERT TO CHARACTER SET utf8mb4",
        Same("SELECT HEX(e), e + 0 FROM relabeled"),
    ),
    (
        "CREATE TABLE late (at DATETIME(6), t TIME(6) AS (TIME(at)) VIRTUAL);
        INSERT INTO late (at) VALUES ('2021-01-31 23:59:59.999999')",
        Stop("the server's own TIME()"),
    ),
    (
        "CREATE TABLE eve (at DATETIME(6), d DATE AS (DATE(NULLIF(at, '1970-01-01'))) VIRTUAL);
        INSERT INTO eve (at) VALUES ('2024-02-29 23:59:59.7')",
        Stop("the server's own NULLIF()"),
    ),
    (
        "CREATE TABLE dawns (n INT, t TIMESTAMP NULL);
        INSERT INTO dawns VALUES (1, '2021-10-31 00:30:00+00:00'), (2, '2021-10-31 01:30:00+00:00');
        SET old_alter_table = ON;\nALTER TABLE dawns ADD KEY (n);\nSET old_alter_table = OFF;
        INSERT INTO dawns VALUES (3, '2021-10-31 00:30:00+00:00'), (4, '2021-10-31 01:30:00+00:00')",
        Stop("an hour that the clocks repeat"),
    ),
    (
        "CREATE TABLE due (a DECIMAL(9, 2), b DECIMAL(9, 2), g JSON AS (JSON_ARRAY(a - b)) VIRTUAL);
        INSERT INTO due (a, b) VALUES (19.99, 19.99)",
        Stop("the server's own JSON_ARRAY()"),
    ),
    (
        "CREATE TABLE tiny (id INT PRIMARY KEY, x DOUBLE);\nINSERT INTO tiny VALUES (1, 1 / 3e6);
        ALTER TABLE tiny MODIFY x VARCHAR(40)",
        Same("SELECT x FROM tiny"),
    ),
    (
        "CREATE TABLE parsed (id INT PRIMARY KEY, a TEXT, b TEXT);
        INSERT INTO parsed VALUES (1, '{\"id\": 1790000000000000005, \"x\": [1.25, \"3e4\", \"a1-4e12-b\"]}', '[94.95886283158103]');
        ALTER TABLE parsed MODIFY a JSON",
        Same("SELECT a FROM parsed"),
    ),
    ("ALTER TABLE parsed MODIFY b JSON", Same("SELECT b FROM parsed")),
    (
        "CREATE TABLE lost (id INT PRIMARY KEY, at DATETIME, flag TINYINT(1));
        INSERT INTO lost VALUES (1, NULL, 0), (2, '2024-01-01', 1);
        ALTER TABLE lost MODIFY at TIMESTAMP(6) NOT NULL, MODIFY flag ENUM('no', 'yes')",
        Same("SELECT UNIX_TIMESTAMP(at), flag, flag + 0 FROM lost ORDER BY id"),
    ),
    (
        "CREATE TABLE minute (id INT PRIMARY KEY, x DOUBLE);\nINSERT INTO minute VALUES (1, 1 / 3e6);
        ALTER TABLE minute ADD g VARCHAR(60) AS (CONCAT(x)) STORED, ADD v TEXT AS (x * 7) VIRTUAL,
            ADD h CHAR(32) AS (MD5(v)) STORED, ADD c BIGINT AS (CRC32(x)) STORED",
        Same("SELECT g, v, h, c FROM minute"),
    ),
    (
        "CREATE TABLE chosen (id INT PRIMARY KEY, x FLOAT);\nINSERT INTO chosen VALUES (1, 0.1);
        ALTER TABLE chosen ADD v TEXT AS (CONCAT(GREATEST(x, x))) VIRTUAL,
            ADD g CHAR(32) AS (MD5(v)) STORED",
        Stop("the server's own GREATEST() for (FLOAT, FLOAT) in the column v"),
    ),
    (
        "SET sql_mode = '';\nCREATE TABLE stub (a VARCHAR(3), g VARCHAR(2) AS (a) STORED);
        INSERT INTO stub (a) VALUES ('abc');\nALTER TABLE stub MODIFY g VARCHAR(9) AS (a) STORED",
        Stop("the new definition of the column g"),
    ),
    (
        "SET sql_mode = '';\nCREATE TABLE cut (a CHAR(3), g VARCHAR(2) AS (a) STORED) CHARSET utf8mb4;
        INSERT INTO cut (a) VALUES ('abc');\nALTER TABLE cut MODIFY g VARCHAR(99) AS (a) STORED",
        Same("SELECT g FROM cut"),
    ),
    (
        "CREATE TABLE padded (c CHAR(5), n INT AS (LENGTH(c)) STORED);
        SET sql_mode = 'PAD_CHAR_TO_FULL_LENGTH';\nINSERT INTO padded (c) VALUES ('a');
        SET sql_mode = DEFAULT;\nALTER TABLE padded ADD KEY (c), ALGORITHM = COPY",
        Stop("column n was computed in another time zone or mode"),
    ),
    (
        "ALTER TABLE options CHARSET utf8mb4, CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
        ALTER TABLE options ADD c CHAR(1)",
        Same("SELECT COLLATION(a), COLLATION(c) FROM options"),
    ),
    (
        "CREATE TABLE ranges (id INT PRIMARY KEY) PARTITION BY RANGE (id) (
            PARTITION a VALUES LESS THAN (2), PARTITION b VALUES LESS THAN (3),
            PARTITION z VALUES LESS THAN MAXVALUE);
        INSERT INTO ranges VALUES (1), (2), (3);\nALTER TABLE ranges DROP PARTITION a",
        Same("SELECT * FROM ranges ORDER BY id"),
    ),
    ("SET old_alter_table = ON;\nALTER TABLE ranges DROP PARTITION b", Stop("old_alter_table")),
    (
        "CREATE TABLE varying_key (id VARCHAR(9) PRIMARY KEY) COLLATE utf8mb4_0900_ai_ci;
        CREATE TABLE padded_key (a CHAR(5), FOREIGN KEY (a) REFERENCES varying_key (id)
            ON DELETE CASCADE) COLLATE utf8mb4_0900_ai_ci;
        INSERT INTO varying_key VALUES ('1');\nSET foreign_key_checks = 0;
        INSERT INTO padded_key VALUES ('1');\nSET foreign_key_checks = 1;\nDELETE FROM varying_key",
        Stop("a padded CHAR"),
    ),
    (
        "CREATE TABLE spaces (a CHAR(3)) CHARSET latin1;\nINSERT INTO spaces VALUES ('a');
        ALTER TABLE spaces CONVERT TO CHARACTER SET binary",
        Stop("may convert otherwise"),
    ),
    (
        "CREATE TABLE optimized (s TEXT, t TIMESTAMP, d DATE AS (DATE(t)) STORED, FULLTEXT (s));
        SET time_zone = '+08:00';\nINSERT INTO optimized (t) VALUES ('2024-01-02 03:00:00');
        SET time_zone = '+00:00';\nOPTIMIZE TABLE optimized",
        Stop("computed in another time zone"),
    ),
    (
        "SET default_storage_engine = BLACKHOLE;\nCREATE TABLE hole (a INT);
        INSERT INTO hole VALUES (1)",
        Stop("BLACKHOLE"),
    ),
    (
        "SET binlog_format = STATEMENT;\nINSERT INTO upserted (t) SELECT user FROM mysql.user",
        Stop("mysql.user, which is no replicated table"),
    ),
    (
        "CREATE TABLE relabelled (e ENUM('a', 'é'), s SET('a', 'é', 'b')) CHARSET utf8mb4;
        INSERT INTO relabelled VALUES ('é', 'a,é'), ('a', ''), (NULL, 'b');
        ALTER TABLE relabelled CONVERT TO CHARACTER SET latin1",
        Same("SELECT *, e + 0, s + 0 FROM relabelled ORDER BY e"),
    ),
    (
        "CREATE TABLE signed_zeros (f DOUBLE);\nINSERT INTO signed_zeros VALUES (-0e0), (0e0);
        SET binlog_format = STATEMENT;\nINSERT INTO upserted (t) SELECT MIN(f) FROM signed_zeros",
        Stop("MIN()"),
    ),
    (
        "CREATE TABLE replacing (id INT PRIMARY KEY);\nSET binlog_format = STATEMENT;
        REPLACE INTO replacing TABLE named",
        WIDE,
    ),
    (
        r#"CREATE TABLE edited (id INT PRIMARY KEY, i JSON, j JSON);
        INSERT INTO edited VALUES (1, '1', JSON_OBJECT('a b', JSON_ARRAY(1, 2, 3), 'c', REPEAT('x', 500)));
        SET binlog_row_value_options = PARTIAL_JSON, binlog_transaction_compression = ON;
        UPDATE edited SET j = JSON_SET(JSON_REMOVE(j, '$."a b"[0]'), '$."a b"[last]', 'z', '$.d', 1.5);
        SET binlog_row_image = MINIMAL;
        UPDATE edited SET j = JSON_SET(j, '$."a b"[7]', 4)"#,
        Same("SELECT * FROM edited"),
    ),
    (
        "CREATE TABLE years (d DATE);\nINSERT INTO years VALUES ('2024-01-31');
        SET sql_mode = '';\nALTER TABLE years MODIFY d YEAR",
        Same("SELECT d FROM years"),
    ),
    (
        "CREATE TABLE staged AS SELECT 1 AS a;
        SET sql_log_bin = 0;
        CREATE PROCEDURE reload() BEGIN CREATE TEMPORARY TABLE scratch AS SELECT 2 AS a; \
            DELETE FROM scratch WHERE a = 0; TRUNCATE staged; \
            INSERT INTO staged SELECT a FROM scratch; END;
        SET sql_log_bin = 1;\nCALL reload()",
        Same("SELECT * FROM staged"),
    ),
    (
        "CREATE TABLE prices (id INT PRIMARY KEY, j JSON);
        INSERT INTO prices VALUES (1, '[1.50]');
        SET sql_log_bin = 0;\nUPDATE prices SET j = NULL;
        UPDATE prices SET j = JSON_ARRAY(1.50);\nSET sql_log_bin = 1;
        UPDATE prices SET id = 2",
        Same("SELECT * FROM prices"),
    ),
    (
        "SET default_collation_for_utf8mb4 = utf8mb4_general_ci;
        CREATE TABLE texts (a TEXT) CHARSET utf8mb4;\nINSERT INTO texts VALUES ('ß')",
        Same("SELECT a = 's' FROM texts"),
    ),
];

/// These have run to their end when the replica receives them, so the source cannot be asked.
const PAST: &[Case] = &[
    (
        "CREATE TABLE witnessed (n INT, m INT);\nINSERT INTO witnessed VALUES (5, 1);
        ALTER TABLE witnessed ADD g TEXT AS (BIN(n)) STORED;
        ALTER TABLE witnessed CHANGE m `rename` INT, ADD c INT DEFAULT (0) AFTER g",
        Same("SELECT * FROM witnessed"),
    ),
    (
        "CREATE TABLE frozen (n INT);\nINSERT INTO frozen VALUES (5);
        ALTER TABLE frozen ADD g TEXT AS (BIN(n)) STORED;
        ALTER TABLE frozen MODIFY g TEXT, ADD h INT AS (n + 1)",
        Stop("a later statement has renamed or used them"),
    ),
    // The DELETE is a statement event in the middle of a large transaction.
    (
        "CREATE TABLE thinned (n INT);\nCREATE TABLE ballast (b LONGBLOB);
        INSERT INTO thinned VALUES (5);\nALTER TABLE thinned ADD g TEXT AS (BIN(n)) STORED;
        SET binlog_format = MIXED;\nBEGIN;\nINSERT INTO ballast VALUES (REPEAT(UUID(), 20000));
        DELETE FROM thinned WHERE g = '101';
        INSERT INTO ballast VALUES (REPEAT(UUID(), 20000)), (REPEAT(UUID(), 20000));\nCOMMIT",
        Stop("a later statement has renamed or used them"),
    ),
    (
        "CREATE TABLE top (id INT PRIMARY KEY);\nINSERT INTO top VALUES (1), (2), (3), (4);
        CREATE TABLE draft (a INT, FOREIGN KEY (a) REFERENCES top (id) ON DELETE CASCADE);
        INSERT INTO draft VALUES (1), (2);\nDELETE FROM top WHERE id = 1;
        RENAME TABLE draft TO kept",
        Same("SELECT * FROM kept"),
    ),
    (
        "SET default_storage_engine = MyISAM;
        CREATE TABLE gone (a INT, FOREIGN KEY (a) REFERENCES top (id) ON DELETE CASCADE);
        INSERT INTO gone VALUES (3);\nRENAME TABLE gone TO renamed_away",
        Stop("whose engine ignores it"),
    ),
    (
        "SET default_storage_engine = MyISAM;
        CREATE TABLE converted (a INT, FOREIGN KEY (a) REFERENCES top (id) ON DELETE CASCADE);
        ALTER TABLE converted ENGINE = InnoDB",
        Stop("whose engine ignores it"),
    ),
    (
        "SET default_storage_engine = MyISAM;
        CREATE TABLE unordered (u INT NOT NULL UNIQUE);\nINSERT INTO unordered VALUES (2), (1);
        ALTER TABLE unordered ADD id INT AUTO_INCREMENT PRIMARY KEY;
        ALTER TABLE unordered ENGINE = InnoDB",
        Stop("in an order that no key defines"),
    ),
];

/// Runs all cases, and then fails with those that went otherwise.
fn check(address: SocketAddr, options: &str, cases: [&[Case]; 2]) {
    let underpin = Underpin::start(1);
    let (mut source, mut replica) = (Client::connect(address), underpin.client(0));
    source.run(LEDGER);
    replica.follow(address, options);
    replica.await_total(&mut source);
    source.run("USE shop");
    replica.run("USE shop");
    let mut failures = Vec::new();
    let current = cases.into_iter().flatten().map(|case| (case, false));
    for ((script, expected), is_past) in PAST.iter().map(|case| (case, true)).chain(current) {
        replica.run(if is_past { "STOP REPLICA" } else { "" });
        Client::connect(address).run(&format!("USE shop;\nSET time_zone = SYSTEM;\n{script}"));
        replica.run(if is_past { "START REPLICA" } else { "" });
        let errors = skip_to_the_end(&mut source, &mut replica);
        let holds = match expected {
            Same(query) => errors.is_empty() && replica.rows(query) == source.rows(query),
            Stop(text) => errors.iter().any(|error| error.contains(text)),
        };
        failures.extend((!holds).then(|| format!("{script}\nstopped with {errors:#?}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// Lets the replica catch up, and returns the errors of the transactions that it had to skip.
fn skip_to_the_end(source: &mut Client, replica: &mut Client) -> Vec<String> {
    source.book(1);
    let (total, mut errors) = ("SELECT amount FROM total", Vec::new());
    wait::until("the replica", PATIENCE, || {
        let status = replica.status();
        if status["Replica_SQL_Running"] == "No" {
            errors.push(status["Last_SQL_Error"].clone());
            replica.run("SET GLOBAL sql_replica_skip_counter = 1;\nSTART REPLICA");
        }
        (replica.value(total) == source.value(total)).then_some(())
    });
    errors
}

#[test]
fn a_replica_of_mariadb_has_the_same_rows_or_stops() {
    let maria = mariadb_in_zone("CST-8");
    check(maria.address, "SOURCE_AUTO_POSITION = 0", [ANY_SOURCE, MARIADB]);
}

#[test]
fn a_text_of_mariadb_does_not_lose_its_end_in_a_json_column() {
    let (maria, underpin) = (mariadb_in_zone("UTC"), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(&format!(
        "CREATE DATABASE d;\nCREATE TABLE d.t (j LONGTEXT CHARSET utf8mb4);\n{LEDGER}"
    ));
    replica.follow(maria.address, "SOURCE_AUTO_POSITION = 0");
    replica.await_total(&mut source);
    replica.run("SET GLOBAL read_only = OFF;\nALTER TABLE d.t MODIFY j JSON");
    source.run(r"INSERT INTO d.t VALUES ('[1]\0x')");
    wait_for(&mut replica, "Replica_SQL_Running", "No");
    let error = &replica.status()["Last_SQL_Error"];
    assert!(error.contains("Invalid JSON text"), "{error}");
}

#[test]
fn a_replace_in_a_function_of_mariadb_does_not_pass_for_an_update() {
    const CASES: &[Case] = &[
        (
            "CREATE TABLE called (id INT PRIMARY KEY, a INT, n INT DEFAULT 7);
            INSERT INTO called VALUES (1, 1, 1), (2, 2, 2);
            CREATE FUNCTION cleaned(t TEXT) RETURNS TEXT DETERMINISTIC RETURN REPLACE(t, ' ', '');
            SET binlog_row_image = MINIMAL;\nUPDATE called SET a = cleaned('1 0')",
            Same("SELECT * FROM called ORDER BY id"),
        ),
        (
            "CREATE FUNCTION mixes() RETURNS INT DETERMINISTIC BEGIN \
                UPDATE called SET id = 1, a = 30 WHERE id = 1; \
                REPLACE INTO called (id, a) VALUES (2, 40); RETURN 1; END;
            SET binlog_row_image = MINIMAL;\nDO mixes()",
            Stop("may stand for MariaDB's REPLACE"),
        ),
    ];
    let maria = MySql::start_mariadb_with(1, &["--binlog-format=ROW"]);
    check(maria.address, "SOURCE_AUTO_POSITION = 0", [CASES, &[]]);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_replica_of_mysql_has_the_same_rows_or_stops() {
    let mysql = MySql::start_in_zone(1, "Europe/Berlin");
    check(mysql.address, BY_GTID, [ANY_SOURCE, MYSQL]);
}

#[test]
fn a_time_of_the_repeated_hour_is_the_sources_instant_or_stops_the_replica() {
    const CASES: &[Case] = &[
        (
            "CREATE TABLE autumn (s TEXT, t TIMESTAMP NULL DEFAULT '2024-10-27 02:30:00');
            INSERT INTO autumn (s) VALUES ('2024-10-27 02:30:00');
            ALTER TABLE autumn ADD u TIMESTAMP NULL DEFAULT '2024-10-27 02:15:00'",
            Same("SELECT DEFAULT(t), u FROM autumn"),
        ),
        (
            "SET binlog_format = MIXED;\nCREATE TABLE parsed (s TIMESTAMP NULL) SELECT s FROM autumn",
            Stop("how CREATE TABLE stores"),
        ),
    ];
    let maria = mariadb_in_zone("Europe/Berlin");
    check(maria.address, "SOURCE_AUTO_POSITION = 0", [CASES, &[]]);
}

fn import(underpin: &Underpin, source: SocketAddr) {
    let mut command = Command::new(place::underpin());
    command.args(["import", &format!("mysql://root@{source}"), "--endpoint"]);
    output(command.arg(underpin.nodes.servers.address(0).to_string()));
}

#[test]
fn a_copy_has_every_row_and_byte_or_fails() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(
        "CREATE DATABASE d;\nCREATE TABLE d.t (a CHAR(1) CHARSET ascii, n DOUBLE(6, 2));
        INSERT INTO d.t VALUES ('a', 1.1), ('b', 2), ('?', 3);\nSET GLOBAL sql_select_limit = 2",
    );
    let port = maria.address.port();
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root';\nCOPY FROM REPLICATION SOURCE"
    ));
    assert_eq!(replica.value("SELECT GROUP_CONCAT(a ORDER BY n) FROM d.t"), "a,b,?");
    let mut verdict = || replica.rows("COMPARE WITH REPLICATION SOURCE")[0][3].clone().unwrap();
    assert_eq!(verdict(), b"same");
    source.run("SET sql_mode = '';\nUPDATE d.t SET a = x'e9' WHERE a = '?'");
    assert_eq!(verdict(), b"different");
    replica.run("DROP DATABASE d");
    assert_eq!(replica.error("COPY FROM REPLICATION SOURCE"), 1366);
}

#[test]
fn a_copy_tells_an_empty_label_from_a_wrong_value() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(
        "CREATE DATABASE d;\nCREATE TABLE d.t (id INT, e ENUM('2', '', '0'));\nSET sql_mode = '';
        INSERT INTO d.t VALUES (1, 'wrong'), (2, ''), (3, '0'), (4, '2'), (5, NULL)",
    );
    let port = maria.address.port();
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root';\nCOPY FROM REPLICATION SOURCE"
    ));
    let query = "SELECT e, CAST(e AS UNSIGNED) FROM d.t ORDER BY id";
    assert_eq!(replica.rows(query), source.rows(query));
    let mut verdict = || replica.rows("COMPARE WITH REPLICATION SOURCE")[0][3].clone().unwrap();
    assert_eq!(verdict(), b"same");
    source.run("ALTER TABLE d.t ADD UNIQUE (id)");
    assert_eq!(verdict(), b"different");
    source.run("ALTER TABLE d.t DROP KEY id;\nUPDATE d.t SET e = 2 WHERE id = 1");
    assert_eq!(verdict(), b"different");

    // An import of another database keeps the first, and forgets what was to be skipped.
    source.run("CREATE DATABASE e;\nCREATE TABLE e.t (f FLOAT DEFAULT 16777215)");
    replica.run(
        "SET GLOBAL sql_replica_skip_counter = 1;\nCHANGE REPLICATION FILTER REPLICATE_DO_DB = (e);
        COPY FROM REPLICATION SOURCE;\nINSERT INTO e.t VALUES ()",
    );
    assert_eq!(replica.value("SELECT COUNT(*) FROM d.t"), "5");
    assert_eq!(replica.value("SELECT f + 0e0 FROM e.t"), "16777215");
    let status = replica.status();
    assert_eq!([&status["Skip_Counter"], &status["Source_Server_Id"]], ["0", "1"]);
    source.run("DROP DATABASE e");
    let rows = replica.rows("COMPARE WITH REPLICATION SOURCE");
    assert_eq!(rows[0][3].as_deref(), Some(&b"uncertain"[..]));
}

#[test]
fn a_prepared_cascade_does_not_reach_a_child_that_was_added_later() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(LEDGER);
    replica.follow(maria.address, "SOURCE_AUTO_POSITION = 0");
    replica.await_total(&mut source);
    replica.run("USE shop");
    source.run(
        "USE shop;
        CREATE TABLE parent (id INT PRIMARY KEY);\nINSERT INTO parent VALUES (1), (2);
        CREATE TABLE child (a INT, FOREIGN KEY (a) REFERENCES parent (id) ON DELETE CASCADE)",
    );
    let mut other = Client::connect(maria.address);
    other.run("USE shop;\nSET binlog_format = ROW");
    let mut overtake = |change: &str, id: u32| {
        other.run(&format!(
            "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;\nXA START 'a';\n{change};\nXA END 'a';
            XA PREPARE 'a'"
        ));
        source.run(&format!("SET foreign_key_checks = 0;\nINSERT INTO child VALUES ({id})"));
        other.run("XA COMMIT 'a'");
        skip_to_the_end(&mut source, &mut replica).concat()
    };
    assert_eq!(overtake("INSERT INTO parent VALUES (3)", 3), "");
    assert!(overtake("DELETE FROM parent WHERE id = 1", 1).contains("did not see"));
    reports_discarded_inserts(&underpin, &mut source, &mut replica);
}

/// MariaDB logs the first insert, although the failure of the second discards it.
fn reports_discarded_inserts(underpin: &Underpin, source: &mut Client, replica: &mut Client) {
    let cases = [("kept", "ROW", false), ("by_row", "ROW", true), ("by_text", "STATEMENT", true)];
    for (table, format, fails) in cases {
        source.run(&format!(
            "CREATE TABLE {table} (id INT PRIMARY KEY);
            SET binlog_format = {format}, unique_checks = 0, foreign_key_checks = 0;
            BEGIN;\nINSERT INTO {table} VALUES (1)"
        ));
        if fails {
            source.error(&format!("INSERT INTO {table} VALUES (1)"));
        }
        source.run("COMMIT;\nSET unique_checks = 1");
        assert_eq!(skip_to_the_end(source, replica), [""; 0]);
        let query = format!("SELECT id FROM {table} ORDER BY id");
        let log = underpin.nodes.servers.process(0).unwrap().log();
        let is_reported = log.lines().any(|it| it.contains("discarded") && it.contains(table));
        let differs = source.rows(&query) != replica.rows(&query);
        assert_eq!((differs, is_reported), (fails, fails), "{table}: {log}");
    }
}

#[test]
fn a_source_that_hides_tables_or_does_not_log_all_changes_is_reported() {
    let filters = ["--binlog-ignore-db=mysql", "--binlog-ignore-db=unlogged"];
    let (maria, underpin) = (MySql::start_mariadb_with(1, &filters), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(
        "SET sql_log_bin = 0;\nCREATE USER reader@'127.0.0.1';\nCREATE USER reader@localhost;
        GRANT REPLICATION SLAVE ON *.* TO reader@'127.0.0.1', reader@localhost",
    );
    let port = maria.address.port();
    let mut obstacles = |user: &str| {
        replica.run(&format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
             SOURCE_USER = '{user}'"
        ));
        let kinds = replica.rows("CHECK REPLICATION SOURCE").into_iter();
        let kinds = kinds.map(|row| String::from_utf8(row[0].clone().unwrap()).unwrap());
        // Every MariaDB with the format MIXED has the first three, and the last stops no import.
        let usual = ["STOP", "WAY BACK", "CLIENTS", "SWITCHOVER"];
        Vec::from_iter(kinds.filter(|kind| !usual.contains(&&**kind)))
    };
    assert!(obstacles("root").is_empty());
    assert_eq!(obstacles("reader"), ["PRIVILEGE"]);
    source.run("CREATE DATABASE d;\nCREATE TABLE d.t (e CHAR(2) CHARSET utf8mb4 DEFAULT 'a?')");
    assert_eq!(obstacles("root"), ["COLUMN"]);
    // Tables, triggers, events and routines may be hidden.
    source.run("ALTER TABLE d.t ALTER e DROP DEFAULT");
    source.run("GRANT SELECT ON d.* TO reader@'127.0.0.1', reader@localhost");
    assert_eq!(obstacles("reader").iter().filter(|kind| *kind == "PRIVILEGE").count(), 4);
    source.run("DROP DATABASE d;\nCREATE DATABASE unlogged");
    assert_eq!(obstacles("root"), ["SETTING"]);
    source.run("DROP DATABASE unlogged");
    source.run(&format!("CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {port}"));
    assert_eq!(obstacles("root"), ["SETTING"]);
    replica.run("START REPLICA");
    wait_for(&mut replica, "Last_IO_Errno", "13117");
    assert!(replica.status()["Last_IO_Error"].contains("log_slave_updates"));
}

#[test]
#[ignore = "deep tier"]
fn deep_an_import_keeps_generated_values_and_decimals_and_the_comparison_covers_them() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    source.run(LEDGER);
    source.run(
        r#"USE shop;
        SET time_zone = '+08:00';
        CREATE TABLE t (id INT PRIMARY KEY, at TIMESTAMP, day DATE AS (DATE(at)) STORED,
            next DATE AS (day + INTERVAL 1 DAY), j JSON, KEY (day));
        INSERT INTO t (id, at, j) VALUES (1, '2024-01-01 01:00:00', JSON_OBJECT('k''"\\', JSON_ARRAY(
            1.50, -12345678901234567890.123456789, 2.5e0, 1e30, 7, TRUE, NULL, '1.50 ]', JSON_OBJECT()))),
            (2, NULL, CAST(0.10 AS JSON)),
            (3, NULL, JSON_ARRAY(1.5, 1.5e0, DATE '2024-01-02', '2024-01-02', REPEAT(x'ff', 60))),
            (4, NULL, JSON_ARRAY(94.95886283158103e0, 6.27267e-31));
        SET time_zone = '+00:00'"#,
    );
    import(&underpin, mysql.address);
    let types = (0..5).map(|at| format!("JSON_TYPE(j->'$[{at}]')")).collect::<Vec<_>>().join(", ");
    for items in ["day, next", "j", &types] {
        let query = &format!("SELECT {items} FROM shop.t ORDER BY id");
        assert_eq!(replica.rows(query), source.rows(query), "{query}");
    }
    let port = mysql.address.port();
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root'"
    ));
    let mut different = || {
        let verdicts = replica.rows("COMPARE WITH REPLICATION SOURCE");
        verdicts.iter().filter(|row| row[3].as_deref() != Some(b"same")).count()
    };
    assert_eq!(different(), 0);
    // This computes the column again, in another time zone.
    source.run("ALTER TABLE t FORCE, ALGORITHM = COPY");
    assert_eq!(different(), 1);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_myisam_table_is_copied_as_of_the_position_of_the_import() {
    let (mysql, underpin) = (MySql::start(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(mysql.address), underpin.client(0));
    source.run(LEDGER);
    source.run("CREATE TABLE shop.visits (n INT) ENGINE = MyISAM");
    let port = mysql.address.port();
    replica.run(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, \
         SOURCE_USER = 'root'"
    ));
    std::thread::scope(|scope| {
        let copy = scope.spawn(|| replica.run("COPY FROM REPLICATION SOURCE"));
        for n in (0..5_000).take_while(|_| !copy.is_finished()) {
            source.run(&format!("INSERT INTO shop.visits VALUES ({n})"));
        }
    });
    source.book(1);
    replica.run("START REPLICA");
    replica.catch_up(&mut source);
}
