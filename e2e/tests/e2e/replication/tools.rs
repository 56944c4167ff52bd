//! pt-table-checksum, SHOW REPLICAS, and Chinese text between MySQL and a cluster.

use super::servers::{Client, MySql, PATIENCE, Underpin, output, text};
use super::{BY_GTID, LEDGER};
use std::net::SocketAddr;
use std::process::Command;
use underpin_e2e::files::succeed;
use underpin_e2e::place::Folder;
use underpin_e2e::wait;

/// D55C ends with a backslash, and A140 is a code without a character.
const CHINESE: &str = "CREATE TABLE shop.names (k VARCHAR(9) PRIMARY KEY, c CHAR(3), \
    e ENUM('男', '誠'), g TEXT CHARSET gb18030, b BLOB) CHARSET gbk;
INSERT INTO shop.names VALUES ('誠', '中', '誠', '😀誠', 0xD55CD527), (0xA140, '', '男', 'É', 0xE4B8AD)";
const LATER: &str = "INSERT INTO shop.names (k, g) VALUES (0xA141, '𠀀');
UPDATE shop.names SET c = '啊' WHERE k = '誠';
ALTER TABLE shop.names ADD d VARCHAR(3) DEFAULT '誠'";
const CHECKSUM: &str = "CHECKSUM TABLE shop.names";

/// Runs pt-table-checksum, and returns whether it finds a difference.
fn differs(source: SocketAddr, replica: SocketAddr) -> bool {
    Client::connect(source).run(&format!(
        "CREATE DATABASE IF NOT EXISTS percona;
        CREATE TABLE IF NOT EXISTS percona.dsns (id INT PRIMARY KEY, parent_id INT, dsn TEXT);
        REPLACE INTO percona.dsns VALUES (1, NULL, 'h=127.0.0.1,P={},u=root')",
        replica.port()
    ));
    let mut tool = Command::new("pt-table-checksum");
    tool.args(["--no-version-check", "--no-check-binlog-format"]);
    tool.args(["--tables=shop.ledger", "--chunk-size=40"]);
    tool.arg("--recursion-method=dsn=D=percona,t=dsns");
    let done = tool.arg(format!("h=127.0.0.1,P={},u=root", source.port())).output().unwrap();
    let report = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    assert!(report.contains("shop.ledger"), "{report}");
    // 16 says that there are differences, and all other bits are errors.
    assert!(matches!(done.status.code(), Some(0 | 16)), "{report}");
    done.status.code() == Some(16)
}

/// Has the replica follow the source, and compares their Chinese text.
fn follow(source_address: SocketAddr, replica_address: SocketAddr) {
    let [mut source, mut replica] = [source_address, replica_address].map(Client::connect);
    source.run(&format!("{LEDGER};\n{CHINESE};\n{LATER}"));
    source.book(100);
    replica.follow(source_address, BY_GTID);
    replica.await_total(&mut source);
    assert_eq!(replica.rows(CHECKSUM), source.rows(CHECKSUM));
    let listed = wait::until("the replica", PATIENCE, || source.rows("SHOW REPLICAS").pop());
    assert_eq!(text(&listed[0]), replica.value("SELECT @@server_id"));
    assert_eq!(text(&listed[3]), source.value("SELECT @@server_id"));
}

#[test]
#[ignore = "deep tier"]
fn deep_pt_table_checksum_finds_a_changed_row_on_a_replica() {
    let clusters = [Underpin::start(1), Underpin::start(1)];
    let (source, replica) = (clusters[0].addresses[0], clusters[1].addresses[0]);
    follow(source, replica);
    assert!(!differs(source, replica));
    let change =
        "SET GLOBAL super_read_only = OFF;\nUPDATE shop.ledger SET amount = -7 WHERE id = 50";
    Client::connect(replica).run(change);
    assert!(differs(source, replica));
}

#[test]
#[ignore = "deep tier"]
fn deep_chinese_text_is_replicated_to_and_from_mysql() {
    let (first, underpin, last) = (MySql::start(1), Underpin::start(1), MySql::start(2));
    follow(first.address, underpin.addresses[0]);
    let mut end = Client::connect(last.address);
    end.follow(underpin.addresses[0], BY_GTID);
    end.await_total(&mut Client::connect(first.address));
    assert_eq!(end.rows(CHECKSUM), Client::connect(first.address).rows(CHECKSUM));
}

#[test]
#[ignore = "deep tier"]
fn deep_chinese_text_is_imported_and_dumped_byte_for_byte() {
    let (underpin, mysql, folder) = (Underpin::start(1), MySql::start(1), Folder::new("dump"));
    let (mut source, mut copy) = (Client::connect(mysql.address), underpin.client(0));
    source.run(&format!("{LEDGER};\n{CHINESE}"));
    underpin.nodes.servers.tell(0, &["import", &format!("mysql://root@{}", mysql.address)]);
    assert_eq!(copy.rows(CHECKSUM), source.rows(CHECKSUM));
    copy.run("STOP REPLICA;\nRESET REPLICA ALL;\nSET GLOBAL super_read_only = OFF");

    // A dump in gbk can hold only the characters of gbk.
    source.run("UPDATE shop.names SET g = '誠'");
    let (expected, path) = (source.rows(CHECKSUM), folder.join("dump.sql"));
    for (from, to) in
        [(mysql.address, underpin.addresses[0]), (underpin.addresses[0], mysql.address)]
    {
        let words = ["--default-character-set=gbk", "--set-gtid-purged=OFF", "shop", "names"];
        std::fs::write(&path, output(&mut MySql::tool("mysqldump", from, &words))).unwrap();
        let mut load =
            MySql::tool("mysql", to, &["--default-character-set=gbk", "--binary-mode", "shop"]);
        succeed(load.stdin(std::fs::File::open(&path).unwrap()));
        assert_eq!(Client::connect(to).rows(CHECKSUM), expected);
    }
}
