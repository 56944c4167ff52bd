//! Cases that have run to their end when the replica receives them, so the source cannot be asked.

use super::Case;
use super::Expected::{Copied, Same, Stop};

pub(super) const PAST: &[Case] = &[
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
        Copied,
    ),
    // The DELETE is a statement event in the middle of a large transaction.
    (
        "CREATE TABLE thinned (n INT);\nCREATE TABLE ballast (b LONGBLOB);
        INSERT INTO thinned VALUES (5);\nALTER TABLE thinned ADD g TEXT AS (BIN(n)) STORED;
        SET binlog_format = MIXED;\nBEGIN;\nINSERT INTO ballast VALUES (REPEAT(UUID(), 20000));
        DELETE FROM thinned WHERE g = '101';
        INSERT INTO ballast VALUES (REPEAT(UUID(), 20000)), (REPEAT(UUID(), 20000));\nCOMMIT",
        Copied,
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
        Copied,
    ),
    (
        "SET default_storage_engine = MyISAM;
        CREATE TABLE unordered (u INT NOT NULL UNIQUE);\nINSERT INTO unordered VALUES (2), (1);
        ALTER TABLE unordered ADD id INT AUTO_INCREMENT PRIMARY KEY;
        ALTER TABLE unordered ENGINE = InnoDB",
        Copied,
    ),
];
