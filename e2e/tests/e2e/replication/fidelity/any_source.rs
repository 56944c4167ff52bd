//! Cases for both MySQL and MariaDB as the source.

use super::Expected::{Copied, Same, Stop, Warned};
use super::{Case, RECOMPUTED, WIDE};

pub(super) const ANY_SOURCE: &[Case] = &[
    (
        "SET sql_mode = 'ALLOW_INVALID_DATES', binlog_format = ROW;
        CREATE TABLE no_days (id INT PRIMARY KEY, d DATETIME);
        INSERT INTO no_days VALUES (1, '2020-02-31'), (2, '0000-00-00');
        SET sql_mode = '', binlog_format = STATEMENT;
        DELETE FROM no_days WHERE id = 1 AND d + INTERVAL 1 DAY < '2021-01-01'",
        Stop("compute with the date 2020-02-31"),
    ),
    (
        "SET sql_mode = 'ALLOW_INVALID_DATES', binlog_format = ROW;
        CREATE TABLE earliest (id INT PRIMARY KEY, d DATE, e DATE, v INT AS (LEAST(d, e) = d));
        INSERT INTO earliest (id, d, e) VALUES (1, '2020-02-31', '2021-01-01')",
        Warned,
    ),
    (
        "SET sql_mode = '', binlog_format = ROW;
        CREATE TABLE only_month (id INT PRIMARY KEY, s TEXT, v DATE AS (STR_TO_DATE(s, '%Y-%m')));
        INSERT INTO only_month (id, s) VALUES (1, '2020-03')",
        Warned,
    ),
    (
        "SET binlog_format = ROW;\nCREATE TABLE first_days (d DATE);
        INSERT INTO first_days VALUES ('0001-01-01');
        SET sql_mode = '', binlog_format = STATEMENT;
        DELETE FROM first_days WHERE d - INTERVAL 1 DAY > '2021-01-01'",
        Stop("compute with the date 0000-"),
    ),
    (
        "SET sql_mode = 'ALLOW_INVALID_DATES';\nCREATE TABLE leap (id INT PRIMARY KEY, d DATE);
        INSERT INTO leap VALUES (1, '2020-02-29'), (2, '0000-00-00');
        SET sql_mode = 'NO_ZERO_DATE';\nALTER TABLE leap ADD CHECK (id > 0)",
        Same("SELECT * FROM leap"),
    ),
    (
        "SET sql_mode = 'ALLOW_INVALID_DATES';\nINSERT INTO leap VALUES (3, '2020-02-31');
        SET sql_mode = '';\nALTER TABLE leap FORCE, ALGORITHM = COPY",
        Copied,
    ),
    (
        "CREATE TABLE read_dates (id INT PRIMARY KEY, s VARCHAR(30));
        INSERT INTO read_dates VALUES (1, '2020-02-31'), (2, '2020-02-29');
        SET sql_mode = '';\nALTER TABLE read_dates ADD d DATE AS (DATE(s)) STORED",
        Same("SELECT * FROM read_dates"),
    ),
    (
        "CREATE TABLE quotients (id INT PRIMARY KEY, g DECIMAL(20, 4) AS (id / 7) STORED UNIQUE);
        CREATE TABLE of_quotients (g DECIMAL(20, 4), FOREIGN KEY (g) REFERENCES quotients (g) ON DELETE CASCADE);
        INSERT INTO quotients (id) VALUES (7);\nALTER TABLE quotients FORCE, ALGORITHM = COPY",
        Copied,
    ),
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
        Copied,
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
        "CREATE TABLE mistaken (e ENUM('e', 'é')) COLLATE utf8mb4_bin;\nINSERT INTO mistaken VALUES (2);
        SET sql_mode = '';\nALTER TABLE mistaken CONVERT TO CHARACTER SET latin1",
        Copied,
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
        Copied,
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
        Copied,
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
        Copied,
    ),
    (
        "CREATE TABLE renumbered (id INT AUTO_INCREMENT PRIMARY KEY);
        INSERT INTO renumbered VALUES (), ();
        ALTER TABLE renumbered CHANGE id former INT NOT NULL, DROP PRIMARY KEY,
            ADD id BIGINT AUTO_INCREMENT PRIMARY KEY",
        Copied,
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
        Copied,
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
        Copied,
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
        Copied,
    ),
    (
        "SET default_storage_engine = MyISAM;
        CREATE TABLE own (a INT, FOREIGN KEY (a) REFERENCES ledger (id) ON DELETE CASCADE);
        INSERT INTO own VALUES (1)",
        Stop("run COPY TABLE"),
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
        Copied,
    ),
    (
        "SET default_week_format = 3;\nCREATE TABLE weeks (d DATE, w INT AS (WEEK(d)));
        INSERT INTO weeks (d) VALUES ('2024-12-30')",
        Warned,
    ),
    (
        "CREATE TABLE hours (t TEXT);\nINSERT INTO hours VALUES ('10:20 PM');
        SET sql_mode = '';\nALTER TABLE hours MODIFY t TIME",
        Copied,
    ),
    (
        "CREATE TABLE floats (fits FLOAT, long_one FLOAT, large DOUBLE);
        INSERT INTO floats VALUES (1.23, 1.2345, 1e4);
        ALTER TABLE floats MODIFY fits FLOAT(6, 2)",
        Same("SELECT fits + 0e0 FROM floats"),
    ),
    ("ALTER TABLE floats MODIFY long_one FLOAT(6, 2)", Copied),
    ("ALTER TABLE floats MODIFY large DOUBLE(6, 2)", Stop("Could not copy")),
    (
        "CREATE TABLE stamps (t TIMESTAMP(3) NULL, d DATE);\nINSERT INTO stamps VALUES ();
        SET sql_mode = '';
        ALTER TABLE stamps MODIFY t TIMESTAMP(3) NOT NULL, MODIFY d TIMESTAMP NOT NULL",
        Same("SELECT * FROM stamps"),
    ),
    (
        "CREATE TABLE months (d DATE);\nINSERT INTO months VALUES ('2024-05-01');
        SET lc_time_names = 'de_DE';
        ALTER TABLE months ADD n CHAR(9) DEFAULT (DATE_FORMAT(d, '%m'))",
        Same("SELECT * FROM months"),
    ),
    (
        "SET lc_time_names = 'de_DE';\nALTER TABLE months ADD m CHAR(9) DEFAULT (MONTHNAME(d))",
        Copied,
    ),
    ("ALTER TABLE months ADD c INT /*U! DEFAULT 5 */", Copied),
    (
        "SET explicit_defaults_for_timestamp = OFF;\nCREATE TABLE implicit (t TIMESTAMP)",
        Copied,
    ),
];
