//! Changefeeds that begin with a snapshot, as a consumer of their topic sees them.

use super::servers::{Client, Underpin, text};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use underpin_e2e::cluster::Cluster;

#[test]
fn a_snapshot_and_the_changes_after_it_add_up_to_a_table_that_is_written_meanwhile() {
    let underpin = Underpin::start(1);
    let (mut client, mut writer) = (underpin.client(0), underpin.client(0));
    let rows = Vec::from_iter((0..200).map(|id| format!("({id}, 0)"))).join(", ");
    client.run(&format!(
        "CREATE DATABASE d;\nCREATE TABLE d.t (id INT NOT NULL UNIQUE, n INT);
        INSERT INTO d.t VALUES {rows}"
    ));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for id in 0..20 {
                writer.run(&format!("UPDATE d.t SET n = n + 1 WHERE id IN ({id}, 199)"));
            }
        });
        client.run("CREATE CHANGEFEED t FOR d.t WITH SNAPSHOT");
    });
    client.run("DELETE FROM d.t WHERE id = 7");
    client.await_changefeeds();
    let lines = underpin.nodes.servers.tell(0, &["topic", "consume", "t"]);
    let records = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let mut table = BTreeMap::new();
    for (number, record) in records.filter(|record| !record.is_null()).enumerate() {
        assert_eq!(record["op"] == "r", number < 200, "{record}");
        let (before, after) = (&record["before"], &record["after"]);
        let id = before["id"].as_u64().or(after["id"].as_u64()).unwrap();
        assert_eq!(&table.remove(&id).unwrap_or_default(), before);
        table.extend((!after.is_null()).then(|| (id, after.clone())));
    }
    let number = |cell| text(cell).parse::<u64>().unwrap();
    let rows = client.rows("SELECT id, n FROM d.t ORDER BY id");
    let expected = rows.iter().map(|row| json!({"id": number(&row[0]), "n": number(&row[1])}));
    assert_eq!(Vec::from_iter(table.into_values()), Vec::from_iter(expected));
    let all = underpin.nodes.servers.tell(0, &["topic", "consume", "t", "--json"]);
    assert!(all.replace('\\', "").contains(r#"{"id":199}"#), "no record has a key: {all:.500}");
}

#[test]
#[ignore = "deep tier"]
fn deep_a_changefeed_follows_a_large_table_through_conversions_renames_and_a_crash() {
    let mut underpin = Underpin::start(1);
    let mut client = underpin.client(0);
    client.run(
        "CREATE DATABASE d;\nUSE d;\nCREATE TABLE t (id INT PRIMARY KEY, at DATETIME, s TEXT)",
    );
    for id in 0..36 {
        let row = |n| format!("({}, '2024-01-01', REPEAT('x', 50000))", id * 20 + n);
        client
            .run(&format!("INSERT INTO t VALUES {}", Vec::from_iter((0..20).map(row)).join(", ")));
    }
    client.run("CREATE CHANGEFEED t FOR d.t");
    // What a sink has that knows nothing but the topic.
    let check = |underpin: &Underpin, client: &mut Client| {
        client.await_changefeeds();
        let mut sink = BTreeMap::new();
        for record in underpin.topic_values("t") {
            sink.retain(|_, _| record["op"] != "t");
            let [before, after] = ["before", "after"].map(|it| record[it]["id"].as_u64());
            assert!(before.is_none_or(|id| sink.remove(&id).is_some()));
            let at = record["after"]["at"].to_string();
            assert!(after.is_none_or(|id| sink.insert(id, at).is_none()));
        }
        let query = "SELECT id, TIMESTAMPDIFF(MICROSECOND, '1970-01-01', at) FROM d.t";
        let row = |row: Vec<_>| (text(&row[0]).parse::<u64>().unwrap(), text(&row[1]));
        assert_eq!(sink, BTreeMap::from_iter(client.rows(query).into_iter().map(row)));
    };
    client.run("ALTER TABLE t MODIFY at DATETIME(6)");
    for id in 0..50 {
        client.run(&format!("UPDATE t SET at = NOW(6) WHERE id = {id}"));
    }
    check(&underpin, &mut client);

    client.run(
        "CREATE TABLE _t_gho LIKE t;\nINSERT INTO _t_gho SELECT * FROM t WHERE id > 0;
        RENAME TABLE t TO _t_del, _t_gho TO t;\nDROP TABLE _t_del;\nDELETE FROM t WHERE id = 7",
    );
    underpin.nodes.servers.kill(0);
    underpin.nodes.servers.start(0);
    let mut client = underpin.client(0);
    client.run("DELETE FROM d.t WHERE id = 8");
    check(&underpin, &mut client);
}
