//! Cases for MariaDB as the source.

use super::Expected::{Copied, Same, Stop, Warned};
use super::{Case, WIDE};

pub(super) const MARIADB: &[Case] = &[
    (
        "SET sql_mode = 'ALLOW_INVALID_DATES', binlog_format = ROW;
        CREATE TABLE odd_days (id INT PRIMARY KEY, d DATETIME);
        INSERT INTO odd_days VALUES (1, '2020-02-31'), (2, '0000-00-00');
        SET sql_mode = '', binlog_format = STATEMENT;\nCREATE TABLE odd_copy SELECT * FROM odd_days",
        Copied,
    ),
    (
        "DELETE FROM odd_days WHERE id = 1;
        SET sql_mode = 'NO_ZERO_DATE', binlog_format = STATEMENT;
        DELETE FROM odd_days WHERE DATE(d) < '2020-01-01'",
        Stop("compute with the date 0000-00-00"),
    ),
    (
        "SET sql_mode = 'NO_ZERO_DATE';\nALTER TABLE odd_days ADD g DATE AS (DATE(d)) STORED",
        Copied,
    ),
    (
        "SET sql_mode = '';\nALTER TABLE odd_days ADD v INT AS (YEAR(d))",
        Warned,
    ),
    (
        "SET sql_mode = '', binlog_format = ROW;
        CREATE TABLE zero_input (id INT PRIMARY KEY, t DATETIME, v DATE AS (DATE(t)));
        INSERT INTO zero_input (id, t) VALUES (1, 0)",
        Warned,
    ),
    (
        "SET sql_mode = '', binlog_format = ROW;
        CREATE TABLE zeroed_input (id INT PRIMARY KEY, d DATE, v DATE AS (DATE(d)));
        INSERT INTO zeroed_input (id) VALUES (1);
        ALTER TABLE zeroed_input MODIFY d DATE NOT NULL",
        Warned,
    ),
    (
        "SET sql_mode = '', binlog_format = ROW;
        CREATE TABLE zero_text (id INT PRIMARY KEY, s CHAR(20), v INT AS (YEAR(s)));
        INSERT INTO zero_text (id, s) VALUES (1, '0000-00-00T00:00:00Z')",
        Warned,
    ),
    (
        "SET sql_mode = '', binlog_format = ROW;
        CREATE TABLE day_one (id INT PRIMARY KEY, e DATE, v CHAR(20) AS (LEAST(FROM_DAYS(id), e)));
        INSERT INTO day_one (id, e) VALUES (1, '2021-01-01')",
        Warned,
    ),
    (
        "SET binlog_format = ROW;
        CREATE TABLE last_second (id INT PRIMARY KEY, t DATETIME(6), n BIGINT AS (t));
        INSERT INTO last_second (id, t) VALUES (1, '2020-01-01 23:59:59.7')",
        Warned,
    ),
    (
        "CREATE TABLE recoded (s SET('', 'a'));\nSET binlog_format = ROW;
        INSERT INTO recoded VALUES (3);\nALTER TABLE recoded MODIFY s SET('', 'a') CHARSET latin1",
        Copied,
    ),
    (
        "CREATE TABLE tiny (id INT PRIMARY KEY, x DOUBLE, y DOUBLE);
        INSERT INTO tiny VALUES (1, 1.25e-7, 7.6712252712e-13);
        ALTER TABLE tiny MODIFY x VARCHAR(40)",
        Same("SELECT x FROM tiny"),
    ),
    ("ALTER TABLE tiny MODIFY y VARCHAR(40)", Copied),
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
    ("SET sql_mode = '';\nALTER TABLE wordy ALTER c SET DEFAULT ''", Copied),
    (
        "CREATE TABLE unset (a INT DEFAULT 0, b INT, c INT DEFAULT 5);
        INSERT INTO unset VALUES (NULL, NULL, NULL);\nSET sql_mode = '';
        ALTER TABLE unset MODIFY a INT NOT NULL, MODIFY b INT NOT NULL DEFAULT 7",
        Same("SELECT * FROM unset"),
    ),
    ("SET sql_mode = '';\nALTER TABLE unset ADD PRIMARY KEY (c)", Copied),
    ("SET sql_mode = 'MAXDB';\nALTER TABLE unset ADD t TIMESTAMP NULL", Copied),
    (
        "CREATE TABLE chained (a INT, v INT AS (a + 1), s INT AS (v * 2) STORED);
        INSERT INTO chained (a) VALUES (1);\nALTER TABLE chained MODIFY v INT AS (a + 2)",
        Copied,
    ),
    ("CREATE TABLE overruled (a TEXT) COLLATE utf8mb4_bin, CHARSET utf8mb4", Copied),
    (
        "ALTER TABLE options CHARSET latin1, CONVERT TO CHARACTER SET latin1 COLLATE latin1_bin",
        Copied,
    ),
    (
        "CREATE TABLE wrapped (k INT PRIMARY KEY);\nINSERT INTO wrapped VALUES (1), (2), (3);
        SET sql_mode = '';
        ALTER TABLE wrapped ADD id TINYINT AUTO_INCREMENT UNIQUE, AUTO_INCREMENT = 126",
        Copied,
    ),
    (
        "SET binlog_format = ROW;\nCREATE TABLE shadowed (k INT);\nCREATE TABLE beside (k INT);
        CREATE TEMPORARY TABLE shadowed (z INT);
        RENAME TABLE shadowed TO shadowed_2, beside TO beside_2",
        Copied,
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
    ("ALTER TABLE unset ADD v INT DEFAULT x'31'", Copied),
    (
        "CREATE TABLE mysql.own (a INT);\nSET binlog_format = MIXED;\nINSERT INTO mysql.own VALUES (1);
        TRUNCATE mysql.own;\nDROP TABLE mysql.own",
        Same("SELECT * FROM total"),
    ),
    (
        "CREATE TABLE nulls (n INT, KEY (n));\nINSERT INTO nulls VALUES (NULL);
        SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';\nALTER TABLE nulls MODIFY n INT AUTO_INCREMENT",
        Copied,
    ),
    (
        "CREATE TABLE casts (s TEXT CHARSET utf8mb4);\nINSERT INTO casts VALUES ('é');
        SET character_set_connection = latin1;
        ALTER TABLE casts ADD g TEXT AS (HEX(CAST(s AS CHAR))) STORED",
        Copied,
    ),
    (
        "SET character_set_connection = latin1;\nALTER TABLE casts ADD d VARCHAR(9) DEFAULT '中'",
        Copied,
    ),
    (
        "CREATE TABLE resorted (k VARCHAR(5)) CHARSET utf8mb4 PARTITION BY RANGE COLUMNS (k)
            (PARTITION a VALUES LESS THAN ('g'), PARTITION z VALUES LESS THAN (MAXVALUE));
        INSERT INTO resorted VALUES ('_');
        ALTER TABLE resorted CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin",
        Copied,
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
        Copied,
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
    ("ALTER TABLE indexed ADD t DATETIME(6) DEFAULT (NOW())", Copied),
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
    ("CREATE TABLE cut (t DATETIME(6), v DATETIME(3) AS (t));\nSET binlog_format = ROW;\nINSERT INTO cut () VALUES ()", Warned),
    (
        "ALTER TABLE touched ADD v DATETIME AS (t + INTERVAL 1 MICROSECOND)",
        Warned,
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
        "CREATE TABLE winters (id INT, winter TIMESTAMP NULL, c DATETIME DEFAULT CURRENT_TIMESTAMP);
        SET binlog_format = MIXED;\nINSERT INTO winters (id, winter) VALUES (2, '2024-01-01')",
        Same("SELECT * FROM winters"),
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
        Copied,
    ),
    (
        "CREATE TABLE ends (d DATETIME(6));\nINSERT INTO ends VALUES ('2024-02-29 23:59:59.9');
        SET sql_mode = 'TIME_ROUND_FRACTIONAL';\nALTER TABLE ends MODIFY d DATE;\nSET sql_mode = ''",
        Copied,
    ),
    (
        "CREATE TABLE numbers (t TIME(6));\nINSERT INTO numbers VALUES ('23:59:59.9');
        SET sql_mode = 'TIME_ROUND_FRACTIONAL';\nALTER TABLE numbers MODIFY t INT;\nSET sql_mode = ''",
        Copied,
    ),
    (
        "CREATE TABLE number_days (id INT);\nINSERT INTO number_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE number_days ADD day DATE DEFAULT 20240229235959.9;\nSET sql_mode = ''",
        Copied,
    ),
    (
        "CREATE TABLE digit_days (id INT);\nINSERT INTO digit_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE digit_days ADD day DATE DEFAULT '20240229235959.9';\nSET sql_mode = ''",
        Copied,
    ),
    (
        "CREATE TABLE dotted_days (id INT);\nINSERT INTO dotted_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE dotted_days ADD day DATE DEFAULT '2024-02-29 23.59.59.9';\nSET sql_mode = ''",
        Copied,
    ),
    (
        "CREATE TABLE scaled_days (id INT);\nINSERT INTO scaled_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE scaled_days ADD day DATE DEFAULT 202402292359599e-1;\nSET sql_mode = ''",
        Copied,
    ),
    (
        "CREATE TABLE plain_days (id INT);\nINSERT INTO plain_days VALUES (1);\nSET sql_mode = 'TIME_ROUND_FRACTIONAL';
        ALTER TABLE plain_days ADD day DATE DEFAULT '2024-01-01' NOT NULL;\nSET sql_mode = ''",
        Same("SELECT day FROM plain_days"),
    ),
    (
        "CREATE TABLE labels (a INT);\nINSERT INTO labels VALUES (2);
        ALTER TABLE labels MODIFY a ENUM('2', '1')",
        Copied,
    ),
    (
        "CREATE TABLE documents (j JSON);\nINSERT INTO documents VALUES ('[1.50]');
        ALTER TABLE documents ADD v TEXT AS (JSON_EXTRACT(j, '$[0]'))",
        Warned,
    ),
    (
        "SET binlog_format = MIXED, sql_mode = '';
        CREATE TABLE derived SELECT LENGTH(a) AS n, CONVERT(a USING utf8mb4) AS t FROM texts",
        Copied,
    ),
    ("ALTER TABLE parent ADD u TEXT DEFAULT (UUID())", Copied),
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
        Copied,
    ),
    (
        "SET binlog_format = MIXED, sql_mode = 'SIMULTANEOUS_ASSIGNMENT';
        UPDATE child SET n = 1, b = n + 2",
        Stop("SIMULTANEOUS_ASSIGNMENT"),
    ),
    (
        "SET binlog_format = MIXED;\nCREATE TEMPORARY TABLE dates (a INT);\nTRUNCATE dates",
        Copied,
    ),
    (
        "CREATE TRIGGER audit AFTER INSERT ON dates FOR EACH ROW DELETE FROM child;
        SET binlog_format = MIXED;\nINSERT INTO dates (id) VALUES (3)",
        Stop("INSERT trigger on shop.dates"),
    ),
];
