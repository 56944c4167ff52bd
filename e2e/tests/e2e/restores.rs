//! Restores into clusters that have been used: what counts as empty, and what `--merge` may mix.

mod concurrent;
mod deleted;

use crate::kafka::Brokers;
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};
use underpin_e2e::cluster::Servers;
use underpin_e2e::files::succeed;
use underpin_e2e::resp::{self, Conn};
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{http, place, wait};

const SHOP: &str = "CREATE DATABASE shop; CREATE TABLE shop.pay (id INT PRIMARY KEY, cents INT);
                    INSERT INTO shop.pay VALUES (1, 100), (2, 200)";
const BLOG: &str = "CREATE DATABASE blog; CREATE TABLE blog.posts (id INT PRIMARY KEY, likes INT);
                    INSERT INTO blog.posts VALUES (7, 70)";

/// Runs `underpin` with these bytes as its input, and returns its exit code and messages.
fn run(servers: &Servers, line: &str, input: &[u8]) -> (i32, String) {
    let mut command = Command::new(place::underpin());
    command.args(place::words(line)).env("UNDERPIN_ENDPOINT", servers.address(0).to_string());
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // A restore that refuses does not read to the end.
    drop(child.stdin.take().unwrap().write_all(input));
    let output = child.wait_with_output().unwrap();
    (output.status.code().unwrap(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn tell(servers: &Servers, line: &str) -> String {
    servers.tell(0, &Vec::from_iter(place::words(line).iter().map(String::as_str)))
}

/// Returns the path of a new backup.
fn backup(servers: &Servers, name: &str) -> String {
    let file = servers.home(0).join(name).display().to_string();
    tell(servers, &format!("backup {file} --without-tree"));
    file
}

fn redis(servers: &Servers, line: &str) -> resp::Reply {
    resp::ask_patiently(servers.address(0), &Vec::from_iter(line.split(' ')))
}

fn call(servers: &Servers, method: &str, path: &str, body: &Value) -> Value {
    let answer = http::send(servers.http(0), method, path, &body.to_string()).unwrap();
    serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn register(servers: &Servers, avro_type: &str) -> Value {
    let path = format!("/subjects/{avro_type}/versions");
    call(servers, "POST", &path, &json!({"schema": format!("{avro_type:?}")}))
}

/// Submits a job that no worker runs.
fn submit_job(servers: &Servers) {
    fs::write(servers.home(0).join("words"), "a b\n").unwrap();
    tell(servers, "fs mb s3://data");
    tell(servers, "fs cp words s3://data/words");
    tell(servers, "job run wordcount --detach --input s3://data/words --output s3://data/out");
}

#[test]
fn a_merge_never_mixes_tables_schemas_or_jobs() {
    let (shop, blog) = (SqlServers::start(1), SqlServers::start(1));
    shop.query(0, "SHOW VARIABLES");
    redis(&shop.servers, "SET early 1");
    let only_keys = backup(&shop.servers, "keys");
    for (nodes, tables, avro_type) in [(&shop, SHOP, "int"), (&blog, BLOG, "long")] {
        nodes.query(0, tables);
        assert_eq!(register(&nodes.servers, avro_type)["id"], 1);
        submit_job(&nodes.servers);
    }
    redis(&shop.servers, "SET late 1");
    let all = backup(&shop.servers, "all");

    for (flags, advice) in [
        ("--without-schemas --without-jobs", "--without-sql"),
        ("--without-sql --without-jobs", "--without-schemas"),
        ("--without-sql --without-schemas", "--without-jobs"),
    ] {
        for (file, input) in [(&all[..], Vec::new()), ("-", fs::read(&all).unwrap())] {
            let line = format!("restore {file} --without-tree --merge {flags}");
            let (code, said) = run(&blog.servers, &line, &input);
            assert!(code == 5 && said.contains(advice), "{line}: {said}");
        }
    }
    assert_eq!(redis(&blog.servers, "EXISTS early late").number(), Some(0));

    // This backup has the rows that reading leaves behind, among them the store's head.
    tell(&blog.servers, &format!("restore {only_keys} --without-tree --merge"));
    let line = "restore - --without-tree --merge --without-sql --without-schemas --without-jobs";
    assert_eq!(run(&blog.servers, line, &fs::read(&all).unwrap()).0, 0);
    assert_eq!(redis(&blog.servers, "EXISTS early late").number(), Some(2));
    let posts = blog.query(0, "INSERT INTO blog.posts VALUES (8, 80); SELECT * FROM blog.posts");
    assert_eq!(posts, "7\t70\n8\t80\n");
    assert_eq!(register(&blog.servers, "string")["id"], 2);
}

#[test]
fn a_merge_does_not_take_a_cluster_back_to_its_own_past() {
    let nodes = SqlServers::start(1);
    nodes.query(0, SHOP);
    let file = backup(&nodes.servers, "before");
    nodes.query(0, &format!("DROP TABLE shop.pay; {BLOG}"));
    let (code, said) = run(&nodes.servers, &format!("restore {file} --without-tree --merge"), b"");
    assert!(code == 5 && said.contains("nothing was changed"), "{said}");
    assert_eq!(nodes.query(0, "SELECT * FROM blog.posts"), "7\t70\n");
}

#[test]
fn a_cluster_that_was_only_read_is_empty_and_all_its_nodes_see_the_restored_tables() {
    let (old, new) = (SqlServers::start(1), SqlServers::start(3));
    let original = old.query(0, &format!("{SHOP}; SELECT @@server_uuid"));
    let file = backup(&old.servers, "all");
    let reads = "SHOW VARIABLES; SELECT GET_LOCK('a', 5); SHOW BINARY LOGS; SHOW REPLICA STATUS;
                 FLUSH TABLES WITH READ LOCK; UNLOCK TABLES; XA RECOVER;
                 START TRANSACTION WITH CONSISTENT SNAPSHOT; SELECT * FROM information_schema.tables";
    (0..3).for_each(|node| drop(new.query(node, reads)));
    for path in ["/subjects", "/config", "/v1/topics", "/v1/jobs", "/api/dtmsvr/all"] {
        assert!(http::get(new.servers.http(0), path).unwrap().contains(" 200 "), "{path}");
    }
    let unused = new.query(0, "SELECT @@server_uuid");
    tell(&new.servers, &format!("restore {file} --without-tree"));
    let uuid = new.query(0, "SELECT @@server_uuid");
    assert!(uuid != original && uuid != unused, "{uuid}");
    for node in 0..3 {
        let read = format!(
            "INSERT INTO shop.pay VALUES (1{node}, 1); SELECT SUM(cents) FROM shop.pay;
             SELECT @@server_uuid"
        );
        assert_eq!(new.query(node, &read), format!("30{}\n{uuid}", node + 1));
    }
}

#[test]
fn an_interrupted_merge_of_tables_into_keys_can_be_repeated() {
    let (old, new) = (SqlServers::start(1), SqlServers::start(1));
    old.query(0, SHOP);
    register(&old.servers, "int");
    redis(&old.servers, "ID.CREATE orders SNOWFLAKE");
    let (file, other) = (backup(&old.servers, "first"), backup(&old.servers, "second"));
    redis(&new.servers, "SET own 1");

    // The stream ends inside the namespace, which follows the snapshot.
    let bytes = fs::read(&file).unwrap();
    let end = bytes.windows(6).rposition(|word| word == b"orders").unwrap();
    let (code, said) = run(&new.servers, "restore - --without-tree --merge", &bytes[..end]);
    assert!(code == 1 && said.contains("cut short"), "{said}");
    assert_eq!(register(&new.servers, "long")["error_code"], 50301);
    let (code, said) = run(&new.servers, &format!("restore {other} --without-tree --merge"), b"");
    assert!(code == 5 && said.contains("unfinished restore of another backup"), "{said}");
    let half = backup(&new.servers, "half");
    assert!(
        run(&new.servers, &format!("restore {half} --check"), b"").1.contains("during a restore")
    );

    // A namespace that cannot be merged must not leave SQL blocked.
    redis(&new.servers, "ID.CREATE orders RANGES");
    let (code, said) = run(&new.servers, &format!("restore {file} --without-tree --merge"), b"");
    assert!(code == 2 && said.contains("the other data was restored"), "{said}");
    assert_eq!(new.query(0, "SELECT SUM(cents) FROM shop.pay"), "300\n");
    assert_eq!(register(&new.servers, "long")["id"], 2);
    assert_eq!(redis(&new.servers, "GET own").text(), "1");
}

#[test]
#[ignore = "deep tier"]
fn deep_every_node_says_that_an_abandoned_restore_blocks_sql() {
    let (old, new) = (SqlServers::start(1), SqlServers::start(3));
    old.query(0, SHOP);
    redis(&old.servers, "ID.CREATE orders SNOWFLAKE");
    let bytes = fs::read(backup(&old.servers, "all")).unwrap();
    let end = bytes.windows(6).rposition(|word| word == b"orders").unwrap();
    assert_eq!(run(&new.servers, "restore - --without-tree --merge", &bytes[..end]).0, 1);
    std::thread::scope(|scope| {
        for node in 0..3 {
            let new = &new;
            scope.spawn(move || {
                wait::until("the reason", wait::READY * 2, || {
                    let said = new.try_query(node, "CREATE DATABASE late").unwrap_err();
                    said.contains("a restore has not finished").then_some(())
                });
            });
        }
    });
}

#[test]
#[ignore = "deep tier"]
fn deep_a_merge_keeps_what_topics_and_transactions_have_done_since_the_backup() {
    let servers = Servers::start(1);
    let send = |body: &str| {
        let id = tell(&servers, &format!("message send later {body} --delay-ms 3600000"));
        tell(&servers, &format!("message commit later {}", id.trim()));
        let received = tell(&servers, "message receive later workers --wait-ms 30000");
        assert_eq!(received.trim(), body);
    };
    let transaction = |verb: &str| {
        let body = json!({"gid": "g", "trans_type": "tcc", "timeout_to_fail": 3600});
        let answer = call(&servers, "POST", &format!("/api/dtmsvr/{verb}"), &body);
        assert_eq!(answer["dtm_result"], "SUCCESS");
    };
    let status = || {
        call(&servers, "GET", "/api/dtmsvr/query?gid=g", &json!({}))["transaction"]["status"]
            .clone()
    };
    for line in ["create later --type delay", "create grown", "create lost", "produce lost kept"] {
        tell(&servers, &format!("topic {line}"));
    }
    send("first");
    transaction("prepare");
    let file = backup(&servers, "before");
    send("second");
    transaction("submit");
    wait::until("the transaction's end", wait::READY, || (status() == "succeed").then_some(()));
    for line in ["set grown --partitions 2", "produce grown new --partition 1", "delete lost"] {
        tell(&servers, &format!("topic {line}"));
    }

    tell(&servers, &format!("restore {file} --without-tree --merge"));
    assert_eq!(status(), "succeed");
    assert_eq!(tell(&servers, "topic consume grown"), "new\n");
    assert_eq!(tell(&servers, "topic consume lost"), "kept\n");
    send("third");
}

#[test]
fn a_restored_topic_without_records_can_be_saved_again() {
    let mut servers = Servers::start(1);
    tell(&servers, "topic create unused --partitions 2");
    for _ in 0..2 {
        let new = Servers::start(1);
        redis(&new, "FLUSHALL");
        tell(&new, &format!("restore {} --without-tree", backup(&servers, "all")));
        servers = new;
    }
    assert!(tell(&servers, "topic list").contains("unused"));
}

#[test]
fn kafka_clients_leave_a_cluster_empty_and_never_share_a_producer_id() {
    let (old, new) = (Brokers::start(1), Brokers::start(1));
    let start_producers = |brokers: &Brokers, count: usize| {
        let script = "import sys, confluent_kafka as ck\n\
                      for n in range(int(sys.argv[2])):\n    \
                      settings = {'bootstrap.servers': sys.argv[1], 'transactional.id': f'p{n}'}\n    \
                      ck.Producer(settings).init_transactions()";
        let mut python = Command::new(place::python());
        succeed(python.args(["-c", script, &brokers.addresses, &count.to_string()]));
    };
    let rows = || {
        let mut conn = Conn::open(new.servers.address(0), wait::READY).unwrap();
        conn.accepted(&["UNDERPIN.BUCKET", "SYSTEM", "SELECT", "_kafka"]);
        conn.accepted(&["MGET", "cluster_id", "producer_ids"])
    };
    start_producers(&old, 1);
    tell(&old.servers, "topic create orders");
    tell(&old.servers, "topic produce orders one");
    let file = backup(&old.servers, "all");
    start_producers(&new, 2);
    let before = rows();
    redis(&new.servers, "FLUSHALL");
    tell(&new.servers, &format!("restore {file} --without-tree --margin 0"));
    assert_eq!(tell(&new.servers, "topic consume orders"), "one\n");
    assert_eq!(rows(), before);
}

#[test]
fn no_group_skips_the_new_records_of_a_topic_that_was_restored_without_its_own() {
    let old = Servers::start(1);
    for line in ["topic create t", "topic produce t old", "group reset readers t --to latest"] {
        tell(&old, line);
    }
    let receive = "message receive t queue --wait-ms 30000";
    assert_eq!(tell(&old, receive), "old\n");
    let (whole, bare) = (backup(&old, "whole"), old.home(0).join("bare").display().to_string());
    tell(&old, &format!("backup {bare} --without-tree --without-records"));
    for (only, flag) in [("topic:t --as u", "--without-records"), ("sql:shop", "--without-sql")] {
        let (code, said) = run(&old, &format!("restore {whole} --only {only} {flag}"), b"");
        assert!(code == 2 && said.contains(flag), "{said}");
    }
    // An earlier version made this one in the same way, and saved the groups in it.
    let earlier = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/stored/without-records.backup");
    for source in [bare, format!("{whole} --without-records"), earlier.to_owned()] {
        let new = Servers::start(1);
        redis(&new, "FLUSHALL");
        tell(&new, &format!("restore {source} --without-tree"));
        assert!(!tell(&new, "group list").contains("readers"));
        tell(&new, "topic produce t new");
        assert_eq!(tell(&new, receive), "new\n");
    }
}

#[test]
fn the_groups_of_empty_topics_are_restored() {
    let (old, new) = (Servers::start(1), Servers::start(1));
    for line in ["topic create t", "group reset readers t --to latest"] {
        tell(&old, line);
    }
    redis(&new, "FLUSHALL");
    tell(&new, &format!("restore {} --without-tree", backup(&old, "all")));
    assert!(tell(&new, "group list").contains("readers"));
}

#[test]
fn a_merge_of_a_diverged_topic_keeps_its_settings_and_says_that_records_are_missing() {
    let (one, other) = (SqlServers::start(1), SqlServers::start(1));
    for line in ["create t", "produce t shared"] {
        tell(&one.servers, &format!("topic {line}"));
    }
    tell(&other.servers, &format!("restore {} --without-tree", backup(&one.servers, "first")));
    for line in [
        "produce t skipped",
        "produce t beyond",
        "set t --partitions 2",
        "produce t more --partition 1",
    ] {
        tell(&one.servers, &format!("topic {line}"));
    }
    one.query(0, SHOP);
    for line in ["produce t own", "set t --config retention.ms=-1"] {
        tell(&other.servers, &format!("topic {line}"));
    }

    let line = format!("restore {} --without-tree --merge", backup(&one.servers, "second"));
    let (code, said) = run(&other.servers, &line, b"");
    assert!(code == 5 && said.contains("partition 0, offset 1"), "{said}");
    let consumed = tell(&other.servers, "topic consume t");
    assert_eq!(consumed.replacen("more\n", "", 1), "shared\nown\nbeyond\n");
    assert!(consumed.contains("more\n"), "{consumed}");
    let topic = call(&other.servers, "GET", "/v1/topics/t", &json!({}));
    assert_eq!(topic["config"]["retention.ms"], "-1");
    assert_eq!(other.query(0, "SELECT SUM(cents) FROM shop.pay"), "300\n");
}

#[test]
fn quotas_are_restored_and_count_what_a_merge_adds() {
    let (old, new) = (Servers::start(1), Servers::start(1));
    for (servers, name) in [(&old, "old"), (&new, "new")] {
        tell(servers, "fs mb s3://data");
        assert_eq!(run(servers, &format!("fs cp - s3://data/{name}"), &[0; 40]).0, 0);
        tell(servers, "fs quota s3://data 100");
    }
    tell(&old, "topic create orders --config quota.bytes=150");
    tell(&old, "topic produce orders one");
    tell(&new, &format!("restore {} --without-tree --merge", backup(&old, "all")));
    let is_counted = || tell(&new, "fs quota s3://data --json").contains(r#""used_bytes":80"#);
    wait::until("the recount", wait::READY, || is_counted().then_some(()));
    for line in ["fs cp - s3://data/more", "topic produce orders two"] {
        let (code, said) = run(&new, line, &[0; 40]);
        assert!(code != 0 && said.contains("quota"), "{line}: {said}");
    }
}
