//! Cases for MySQL as the source.

use super::Expected::{Copied, Same, Stop, Warned};
use super::{Case, RECOMPUTED, WIDE};

pub(super) const MYSQL: &[Case] = &[
    (
        "SET sql_mode = '';
        CREATE TABLE zero_days (id INT PRIMARY KEY, n INT, t DATETIME, d DATE AS (DATE(t)) STORED, v DATETIME AS (t));
        INSERT INTO zero_days (id, n, t) VALUES (1, 1, '0000-00-00');
        SET sql_mode = DEFAULT;\nALTER TABLE zero_days MODIFY n INT NOT NULL",
        Same("SELECT n, t, d FROM zero_days"),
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
        Copied,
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
    ("ALTER TABLE nights MODIFY n BIGINT", Copied),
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
        Warned,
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
        Copied,
    ),
    (
        "CREATE TABLE relabeled (e ENUM('a', 'é')) CHARSET latin1;
        INSERT INTO relabeled VALUES ('é');
        ALTER TABLE relabeled MODIFY e ENUM('é', 'a'), CONVERT TO CHARACTER SET utf8mb4",
        Same("SELECT HEX(e), e + 0 FROM relabeled"),
    ),
    (
        "CREATE TABLE emptied (s SET('é', 'a')) CHARSET latin1;\nINSERT INTO emptied VALUES ('é,a');
        ALTER TABLE emptied CONVERT TO CHARACTER SET utf8mb4",
        Stop("has garbled it"),
    ),
    (
        "CREATE TABLE shortened (e ENUM('tea', 'café')) CHARSET latin1;
        ALTER TABLE shortened CONVERT TO CHARACTER SET utf8mb4;\nINSERT INTO shortened VALUES (2)",
        Stop("has garbled it"),
    ),
    (
        "CREATE TABLE late (at DATETIME(6), t TIME(6) AS (TIME(at)) VIRTUAL);
        INSERT INTO late (at) VALUES ('2021-01-31 23:59:59.999999')",
        Warned,
    ),
    (
        "CREATE TABLE eve (at DATETIME(6), d DATE AS (DATE(NULLIF(at, '1970-01-01'))) VIRTUAL);
        INSERT INTO eve (at) VALUES ('2024-02-29 23:59:59.7')",
        Warned,
    ),
    (
        "CREATE TABLE due (a DECIMAL(9, 2), b DECIMAL(9, 2), g JSON AS (JSON_ARRAY(a - b)) VIRTUAL);
        INSERT INTO due (a, b) VALUES (19.99, 19.99)",
        Warned,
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
        Copied,
    ),
    (
        "SET sql_mode = '';\nCREATE TABLE stub (a VARCHAR(3), g VARCHAR(2) AS (a) STORED);
        INSERT INTO stub (a) VALUES ('abc');\nALTER TABLE stub MODIFY g VARCHAR(9) AS (a) STORED",
        Copied,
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
        Copied,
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
        Copied,
    ),
    (
        "CREATE TABLE optimized (s TEXT, t TIMESTAMP, d DATE AS (DATE(t)) STORED, FULLTEXT (s));
        SET time_zone = '+08:00';\nINSERT INTO optimized (t) VALUES ('2024-01-02 03:00:00');
        SET time_zone = '+00:00';\nOPTIMIZE TABLE optimized",
        Copied,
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
