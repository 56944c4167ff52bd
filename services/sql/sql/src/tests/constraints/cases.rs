//! Single races and statements that can break a constraint. They depend on no seed.

use crate::tests::{engine, run, session};
use kit::testing::Cluster;
use sql_engine::session::Session;
use std::time::Duration;
use tokio::time::sleep;

const ORPHANS: &str = "SELECT COUNT(*) FROM item WHERE code NOT IN
    (SELECT code FROM shop WHERE code IS NOT NULL)";

/// Sessions on three nodes. The first has the transaction manager.
async fn sessions(cluster: &Cluster) -> [Session; 3] {
    let first = session(&engine(cluster, 1)).await;
    [first, session(&engine(cluster, 2)).await, session(&engine(cluster, 3)).await]
}

/// The child is inserted on the manager's node, at once, at each instant of the parent's statement.
#[tokio::test(start_paused = true)]
async fn a_new_child_and_the_removal_of_its_parents_index_entry_exclude_each_other() {
    let cluster = Cluster::new(3);
    let [mut child, mut parent, _] = sessions(&cluster).await;
    cluster.network().set_faults(Duration::from_millis(4), 0);
    for (key, action, removal) in [
        ("UNIQUE (code)", "", "DELETE FROM shop WHERE id = 1"),
        ("UNIQUE (code)", "ON DELETE CASCADE", "DELETE FROM shop WHERE id IN (1, 2)"),
        ("UNIQUE (code)", "ON DELETE SET NULL", "REPLACE INTO shop VALUES (1, 9)"),
        ("UNIQUE (code)", "", "UPDATE shop SET code = NULL WHERE id = 1"),
        ("UNIQUE (code, id)", "", "DELETE s FROM shop s JOIN shop o ON o.id = 2 WHERE s.id = 1"),
        ("KEY (code)", "ON UPDATE CASCADE", "UPDATE shop SET code = 9 WHERE id = 1"),
        ("KEY (code)", "", "INSERT INTO shop VALUES (1, 0) ON DUPLICATE KEY UPDATE code = 9"),
    ] {
        let tables = format!(
            "DROP TABLE IF EXISTS item, shop;
             CREATE TABLE shop (id INT PRIMARY KEY, code INT, {key});
             CREATE TABLE item (id INT PRIMARY KEY, code INT,
                 FOREIGN KEY (code) REFERENCES shop (code) {action})"
        );
        run(&mut parent, &tables).await.unwrap();
        let mut results = Vec::new();
        for delay_ms in (0..40).step_by(2) {
            let rows = "DELETE FROM item; REPLACE INTO shop VALUES (1, 7), (2, 8)";
            run(&mut child, rows).await.unwrap();
            let (removed, inserted) = tokio::join!(run(&mut parent, removal), async {
                sleep(Duration::from_millis(delay_ms)).await;
                run(&mut child, "INSERT INTO item VALUES (1, 7)").await
            });
            assert!(removed.is_ok() || removed.is_err_and(|it| it.code == 1451), "{removal}");
            assert_eq!(run(&mut child, ORPHANS).await.unwrap(), "0", "{removal}, {delay_ms} ms");
            results.push(inserted.map_err(|it| it.code));
        }
        // The first insert comes before the parent's statement, and the last one after it.
        assert_eq!((&results[0], &results[19]), (&Ok(String::new()), &Err(1452)), "{removal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_child_that_gets_another_primary_key_is_found_by_its_parent() {
    for (action, expected) in [("RESTRICT", Err(1451)), ("CASCADE", Ok(String::new()))] {
        let cluster = Cluster::new(3);
        let [mut observer, mut child, mut parent] = sessions(&cluster).await;
        let tables = format!(
            "CREATE TABLE shop (code INT PRIMARY KEY);
             CREATE TABLE item (id INT PRIMARY KEY, code INT,
                 FOREIGN KEY (code) REFERENCES shop (code) ON DELETE {action});
             INSERT INTO shop VALUES (7); INSERT INTO item VALUES (1, 7)"
        );
        run(&mut observer, &tables).await.unwrap();
        run(&mut child, "BEGIN; UPDATE item SET id = 2 WHERE id = 1").await.unwrap();
        let (deleted, committed) = tokio::join!(run(&mut parent, "DELETE FROM shop"), async {
            sleep(Duration::from_secs(1)).await;
            run(&mut child, "COMMIT").await
        });
        committed.unwrap();
        assert_eq!(run(&mut observer, ORPHANS).await.unwrap(), "0", "{action}");
        assert_eq!(deleted.map_err(|it| it.code), expected);
    }
}

/// The parent's search reads a long range in pages, so a child must not move within that range.
#[tokio::test(start_paused = true)]
async fn a_child_locks_its_parent_only_if_it_moves() {
    let cluster = Cluster::new(3);
    let [mut other, mut child, _] = sessions(&cluster).await;
    let tables = "CREATE TABLE shop (code INT PRIMARY KEY);
        CREATE TABLE item (id INT PRIMARY KEY, code INT, place INT, n INT, KEY (code, place),
            KEY (n), FOREIGN KEY (code) REFERENCES shop (code));
        INSERT INTO shop VALUES (7);
        SET foreign_key_checks = 0; INSERT INTO item VALUES (1, 7, 0, 0), (2, 8, 0, 0)";
    run(&mut other, tables).await.unwrap();
    for (set, expected) in [("n = 1", Ok("7".to_owned())), ("place = 1", Err(3572))] {
        // The row that has no parent may move too.
        run(&mut child, &format!("BEGIN; UPDATE item SET {set}")).await.unwrap();
        let locked = run(&mut other, "SELECT * FROM shop WHERE code = 7 FOR UPDATE NOWAIT").await;
        assert_eq!(locked.map_err(|it| it.code), expected, "{set}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_upsert_with_ignore_sees_what_its_earlier_rows_have_changed() {
    let cluster = Cluster::new(1);
    let mut client = session(&engine(&cluster, 1)).await;
    run(&mut client, "CREATE TABLE t (id INT PRIMARY KEY, a INT UNIQUE)").await.unwrap();
    for (set, expected) in [("a = a + 1", "1 8\n3 7"), ("id = id + 10", "21 7")] {
        let statements = format!(
            "DELETE FROM t; INSERT INTO t VALUES (1, 7);
             INSERT IGNORE INTO t VALUES (2, 7), (3, 7) ON DUPLICATE KEY UPDATE {set};
             SELECT * FROM t ORDER BY id"
        );
        assert_eq!(run(&mut client, &statements).await.unwrap(), expected);
    }
}
