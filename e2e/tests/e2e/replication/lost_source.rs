//! Promotions of a replica that can no longer read from its source.

use super::servers::{Client, MySql, PATIENCE, Underpin, text};
use super::{BY_GTID, LEDGER};
use underpin_e2e::wait;

#[test]
fn a_dead_source_need_not_confirm_values_that_the_replica_keeps() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(LEDGER);
    replica.follow(maria.address, BY_GTID);
    replica.await_total(&mut source);
    replica.run("STOP REPLICA SQL_THREAD");
    source.run(
        "SET binlog_format = ROW;
        CREATE TABLE shop.t (id INT PRIMARY KEY, g DECIMAL(20, 4) AS (id / 7) STORED);
        INSERT INTO shop.t (id) VALUES (1);\nALTER TABLE shop.t ADD n INT;
        INSERT INTO shop.t (id, n) VALUES (2, 2)",
    );
    let (rows, status) = (source.rows("SELECT * FROM shop.t"), source.rows("SHOW MASTER STATUS"));
    let end = text(&status[0][1]);
    wait::until("the relay log", PATIENCE, || {
        (replica.status()["Read_Source_Log_Pos"] == end).then_some(())
    });
    drop(maria);
    replica.run("START REPLICA SQL_THREAD;\nPROMOTE REPLICA WITHOUT FENCING");
    assert_eq!(replica.rows("SELECT * FROM shop.t"), rows);
}

#[test]
fn a_source_that_has_only_refused_its_binlog_is_fenced() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run("CREATE DATABASE lost;\nFLUSH BINARY LOGS");
    wait::until("the purge", PATIENCE, || {
        source.run("PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY");
        (source.rows("SHOW BINARY LOGS").len() == 1).then_some(())
    });
    replica.follow(maria.address, BY_GTID);
    wait::until("the refusal", PATIENCE, || {
        replica.status()["Last_IO_Error"].contains("1236").then_some(())
    });
    replica.run("PROMOTE REPLICA");
    wait::until("the fence", PATIENCE, || {
        (source.value("SELECT @@global.read_only") == "1").then_some(())
    });
    let former = wait::until("the report", PATIENCE, || {
        replica.rows("SHOW FORMER SOURCE").pop().filter(|row| text(&row[2]) == "read-only")
    });
    assert_eq!(former[3], None, "the number of lost transactions is unknown");
    assert!(text(&former[7]).contains("is purged"));
}
