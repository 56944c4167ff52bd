//! Promotions of a replica that can no longer read from its source, and of one that still can.

use super::servers::{Client, MySql, PATIENCE, Underpin, text};
use super::{BY_GTID, LEDGER};
use mysql::prelude::Queryable;
use underpin_e2e::wait;

#[test]
fn a_replica_is_promoted_only_when_its_source_does_not_answer() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(LEDGER);
    replica.follow(maria.address, BY_GTID);
    replica.await_total(&mut source);
    for change in ["DO 0", "STOP REPLICA", "CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD = 'old'"] {
        replica.run(change);
        let error = replica.0.query_drop("PROMOTE REPLICA").expect_err(change).to_string();
        assert!(error.contains("SWITCHOVER") && error.contains("WITHOUT FENCING"), "{error}");
        assert!(replica.rows("SHOW FORMER SOURCE").is_empty());
        source.book(1);
    }
    drop(maria);
    underpin.nodes.servers.tell(0, &["sql", "promote"]);
    assert_eq!(replica.rows("SHOW FORMER SOURCE").len(), 1);
    replica.book(1);
}

#[test]
fn a_replica_is_not_promoted_with_a_table_that_its_dead_source_would_have_to_send() {
    let (maria, underpin) = (MySql::start_mariadb(1), Underpin::start(1));
    let (mut source, mut replica) = (Client::connect(maria.address), underpin.client(0));
    source.run(LEDGER);
    replica.follow(maria.address, BY_GTID);
    replica.await_total(&mut source);
    replica.run("STOP REPLICA SQL_THREAD");
    source.run(
        "SET binlog_format = ROW;
        CREATE TABLE shop.t (id INT PRIMARY KEY);\nINSERT INTO shop.t VALUES (1);
        ALTER TABLE shop.t ADD u CHAR(36) DEFAULT (UUID())",
    );
    let end = text(&source.rows("SHOW MASTER STATUS")[0][1]);
    wait::until("the relay log", PATIENCE, || {
        (replica.status()["Read_Source_Log_Pos"] == end).then_some(())
    });
    drop(maria);
    assert_eq!(replica.error("PROMOTE REPLICA WITHOUT FENCING"), 1872);
    assert!(replica.status()["Copying_Tables"].starts_with("shop.t: "));
    replica.run("STOP REPLICA;\nRESET REPLICA ALL");
    assert!(text(&replica.rows("SHOW WARNINGS")[0][2]).contains("shop.t lacks changes"));
    replica.run("SET GLOBAL read_only = OFF;\nINSERT INTO shop.t VALUES (2)");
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
    replica.run("PROMOTE REPLICA WITH FENCING");
    wait::until("the fence", PATIENCE, || {
        (source.value("SELECT @@global.read_only") == "1").then_some(())
    });
    let former = wait::until("the report", PATIENCE, || {
        replica.rows("SHOW FORMER SOURCE").pop().filter(|row| text(&row[2]) == "read-only")
    });
    assert_eq!(former[3], None, "the number of lost transactions is unknown");
    assert!(text(&former[7]).contains("is purged"));
}
