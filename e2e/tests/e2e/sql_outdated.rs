//! Indexes whose entries an earlier release has computed. `stored/outdated-indexes.sql` has their
//! tables.

use underpin_e2e::sql::SqlServers;
use underpin_e2e::wait;

const BACKUP: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/stored/outdated-indexes.backup");
const SETUP: &str = "SET NAMES utf8mb4; USE old";

fn query(nodes: &SqlServers, statements: &str) -> String {
    nodes.query(0, &format!("{SETUP}; {statements}")).trim_end().to_owned()
}

fn assert_fails(nodes: &SqlServers, statement: &str, code: u16) {
    let error = nodes.try_query(0, &format!("{SETUP}; {statement}")).unwrap_err();
    assert!(error.contains(&format!("ERROR {code}")), "{error}");
}

fn assert_duplicate(nodes: &SqlServers, statement: &str) {
    assert_fails(nodes, statement, 1062);
}

/// The index of `words` lacks 5. That of `codes` lacks 15, and has a stale entry for 30.
fn assert_foreign_keys_hold(nodes: &SqlServers) {
    query(
        nodes,
        "CREATE TABLE positions (n INT PRIMARY KEY); INSERT INTO positions VALUES (0), (4), (5);
         SET foreign_key_checks = 0, sql_log_bin = 0;
         ALTER TABLE words ADD FOREIGN KEY (ss) REFERENCES positions (n);
         CREATE TABLE uses (code INT, FOREIGN KEY (code) REFERENCES codes (code))",
    );
    assert_fails(nodes, "DELETE FROM positions WHERE n = 5", 1451);
    assert_fails(nodes, "INSERT INTO uses VALUES (30)", 1452);
    query(nodes, "DELETE FROM positions WHERE n = 0; INSERT INTO uses VALUES (15)");
}

/// The index through which a query reads its table.
fn index_of(nodes: &SqlServers, select: &str) -> String {
    query(nodes, &format!("EXPLAIN {select}")).split('\t').nth(6).unwrap().to_owned()
}

fn await_index(nodes: &SqlServers, select: &str, index: &str) {
    wait::until(select, wait::READY, || (index_of(nodes, select) == index).then_some(()));
}

fn assert_sound(nodes: &SqlServers, table: &str) {
    let verdict = query(nodes, &format!("CHECK TABLE {table}"));
    assert_eq!(verdict, format!("old.{table}\tcheck\tstatus\tOK"));
}

#[test]
fn outdated_indexes_give_right_results_and_are_repaired_after_the_upgrade() {
    let nodes = SqlServers::start_unused_with(3, "[upgrade]\nfinalize = \"manual\"\n");
    nodes.servers.tell(0, &["restore", BACKUP, "--without-tree"]);
    let first = "BEGIN; SELECT * FROM old.users FOR UPDATE; COMMIT";
    wait::until("SQL", wait::READY, || nodes.try_query(0, first).ok());

    let (words, codes) =
        ("SELECT COUNT(*) FROM words WHERE ss = 5", "SELECT id FROM codes WHERE code = 15");
    assert_eq!(query(&nodes, &format!("{words}; {codes}")), "400\n1");
    assert_eq!(index_of(&nodes, words), "NULL");
    assert_eq!(index_of(&nodes, "SELECT * FROM users WHERE city = 'Oslo'"), "NULL");
    let by_email = "SELECT * FROM users WHERE LOWER(email) = 'ann@example.com'";
    assert_eq!(index_of(&nodes, by_email), "NULL");
    assert_duplicate(&nodes, "INSERT INTO users (id, email) VALUES (3, 'ANN@example.com')");

    // The stale entries 10 and 20 name a row with another value, and a deleted row.
    query(
        &nodes,
        "REPLACE INTO codes (id, word, n) VALUES (6, 'milk', 10);
         DELETE FROM codes WHERE id IN (2, 3); DELETE FROM words WHERE id <= 3;
         INSERT INTO codes (id, word, n) VALUES (7, 'milk', 20) ON DUPLICATE KEY UPDATE n = 0;
         CREATE INDEX doubled ON users ((id * 2))",
    );
    assert_duplicate(&nodes, "INSERT INTO codes (id, word, n) VALUES (8, 'milk', 10)");
    let all_codes = "SELECT GROUP_CONCAT(id, ':', code ORDER BY code) FROM codes WHERE code > 0";
    assert_eq!(query(&nodes, all_codes), "6:10,1:15,7:20,4:40,5:55");
    let doubled = "SELECT * FROM users WHERE id * 2 = 4";
    assert_eq!(index_of(&nodes, doubled), "doubled");

    assert_foreign_keys_hold(&nodes);

    let gtids = query(&nodes, "SELECT @@gtid_executed");
    nodes.servers.tell(0, &["upgrade", "finalize"]);
    for (select, index) in
        [(codes, "code"), (doubled, "doubled"), (by_email, "email"), (words, "ss")]
    {
        await_index(&nodes, select, index);
    }
    ["words", "codes", "users"].into_iter().for_each(|table| assert_sound(&nodes, table));
    assert_eq!(query(&nodes, &format!("{words}; {all_codes}")), "398\n6:10,1:15,7:20,4:40,5:55");
    assert_duplicate(&nodes, "INSERT INTO codes (id, word, n) VALUES (8, 'milk', 55)");
    assert_eq!(query(&nodes, "SELECT @@gtid_executed"), gtids);

    // Two rows of `twins` now have the value 15. Both stay, and the other values are unique.
    let twins = "SELECT id FROM twins WHERE n + LOCATE('ss', word) = 15";
    assert_eq!(query(&nodes, twins), "1\n2");
    assert!(query(&nodes, "CHECK TABLE twins").contains("'code' is from an earlier version"));
    assert_duplicate(&nodes, "INSERT INTO twins VALUES (4, 'milk', 25)");
    query(&nodes, "DELETE FROM twins WHERE id = 2");
    await_index(&nodes, twins, "code");
    assert_eq!(query(&nodes, twins), "1");
    assert_sound(&nodes, "twins");
}
