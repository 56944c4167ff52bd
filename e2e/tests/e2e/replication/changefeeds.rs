//! Changefeeds that begin with a snapshot, as a consumer of their topic sees them.

use super::servers::{Underpin, text};
use serde_json::{Value, json};
use std::collections::BTreeMap;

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
