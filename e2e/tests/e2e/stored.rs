//! What earlier releases stored opens whole.
//!
//! Each archive in `stored/` is the folder of an `underpin dev --data` of one release, stopped by SIGKILL
//! after this was written to it, without the files that only keep room (`reserve`, `spare-*`). To add one
//! for a format that a release changes, run the new release's binary and do the same:
//!
//! ```text
//! SET text hello                SET ends v PXAT 4102444800000       INCRBY n 41        (bucket 0)
//! SET other bucket              (bucket 3)                          SET k<i> <i, 13 times>, 2,000 of them
//! SET last-id <what ID.NEXT default answered>
//! ```
//!
//! From format 2 on also:
//!
//! ```text
//! HSET hash a 1 b 2, gone x      HDEL hash gone                  RPUSH list x y z     LPOP list
//! SADD set 1 2 three             ZADD zset 1.5 one 2 two         SETBIT bits 9 1      PFADD hll a b c
//! XADD stream 1-1 f v, 2-1 f w   XGROUP CREATE stream group 0    XREADGROUP of its first entry by `me`
//! FUNCTION LOAD of `add` (INCRBY), FCALL add 1 by-function 5     EVAL of RPUSH by-script 1 2 3
//! ```
//!
//! Format 3, what the first had and:
//!
//! ```text
//! underpin bucket create carts, and in it SADD cart milk eggs, SREM cart eggs, SET title Draft,
//!     INCRBY visits 5, SET gone x, DEL gone, HSET user name ann
//! underpin bucket create seats --paxos, and in it SET 12A ann NX, INCRBY n 7, RPUSH l a b
//! ACL SETUSER alice on >secret ~k* +get
//! ```
//!
//! Format 4, what the first had and:
//!
//! ```text
//! underpin bucket create accounts --shards 3, and in it SET account:<i> 100, 40 of them, RPUSH list a b c,
//!     HSET hash f v, and MULTI, DECRBY account:1 30, INCRBY account:2 30, EXEC
//! UNDERPIN.BUCKET CREATE events ORDERED SPLIT 4096, and in it SET event:<i> <100 x and i>, from 100 to 299;
//!     then 20 s of time to split
//! ```
//!
//! Format 5, what the first had and, with entries of the log in parts:
//!
//! ```text
//! MSET large:<i> <i in three digits, 100,000 times>, 20 of them
//! MULTI, 20 times INCR large:count and SET large:<i> <i in three digits, 100,001 times>, EXEC
//! ```
//!
//! Format 6, what the first had and:
//!
//! ```text
//! underpin bucket create halves --shards 1, and in it SET h<i> <i>, 100 of them; underpin shard split 65537
//! underpin node zone east 2         ACL SETUSER alice on >secret ~* %B~halves +@all
//! ```
//!
//! Format 7, what the first had and, with the move still under way:
//!
//! ```text
//! underpin bucket create moved --shards 1 --copies 1, and in it SET key here; UNDERPIN.SHARD MOVE 65537 2 3
//! ```
//!
//! Format 8, what the first had and the following, all through a follower, so that the log has receipts:
//!
//! ```text
//! HSET hash a 1 b 2      HPEXPIREAT hash 4102444800000 FIELDS 1 a
//! ACL SETUSER alice on >secret %S~coordinator:*
//! POST /api/dtmsvr/prepare with the gid `kept` and the type `tcc`, which creates a system bucket
//! ```
//!
//! Format 9, what the first had and:
//!
//! ```text
//! underpin topic create orders --partitions 1, and `topic produce orders` of tea and of milk
//! underpin topic create payments --type transaction, and `message send payments held`
//! underpin fs mb s3://photos, and `fs cp` of the output of `seq 20000` to s3://photos/numbers
//! underpin schema register orders-value, of the Avro schema "string"
//! underpin sql: shop.items (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20) UNIQUE,
//!     price DECIMAL(6, 2)) with the row (1, 'Äpfel', 1.50)
//! ```
//!
//! Format 10, what the first had and, with the merge still under way:
//!
//! ```text
//! underpin bucket create merged --ordered, and in it SET e<i in two digits> <i>, 100 of them,
//!     RPUSH list 0 1 … 999; underpin shard split 65537 e50; UNDERPIN.SHARD MERGE 65541
//! ```
//!
//! Format 11, what the first had and, with the last split still under way:
//!
//! ```text
//! underpin bucket create accounts --shards 8, and in it SET a<i> <i>, 100 of them;
//! underpin bucket create events --ordered, and in it SET e<i in two digits> <i>, 100 of them;
//! a bucket of 1,024 shards, created and dropped so that there is a Meta shard;
//! events split at e30, and once those entries are in Meta, at e60
//! ```
//!
//! Format 12, what the first had and, so that the log has writes with conditions:
//!
//! ```text
//! underpin restore --merge of a backup whose topic orders has the records tea and milk
//! underpin topic set orders --config retention.ms=-1, and then --config retention.bytes=1000000
//! ```
//!
//! Format 13, what the first had and, with their journals not folded yet:
//!
//! ```text
//! HSET busy-hash f<i> <i in 40 digits>, and ZADD busy-scores <i> m<i>, from 0 to 2,999; then 20 times,
//!     for every 50th i from the round's number on: HSET busy-hash f<i> new, ZINCRBY busy-scores 10000 m<i>
//! ```
//!
//! Format 14, on one node, what the first had and:
//!
//! ```text
//! a limit of 100mb on database 1, and in it SET page cached; the topic large with a record of 9,000,000 x
//! the user ann, whom the policy of the S3 bucket shared lets read its object note
//! shop.items (id, n, note), in one INSERT (<i>, <i>, <100 x>) from 1 to 10,000, and then an index on n;
//! UPDATE shop.items SET n = n + 1 in the prepared XA transaction 'open';
//! just before the kill, ten commits of a row of shop.late and the message <i> for the topic orders
//! ```
//!
//! Format 15, on one node, what the first had and:
//!
//! ```text
//! SET large <12,000,000 x>; shop.items (id INT AUTO_INCREMENT PRIMARY KEY, note LONGTEXT) with such a note
//! shop.gone (id) from 1 to 1,000, split into a shard of its own; the user ann with MySQL's hash of `old`;
//! the user bob with the passwords `new` and `old`, and 30 s for a statement; a restart, and after it:
//! TRUNCATE shop.gone, and then the row 7; ten more items, with the notes 0 to 9;
//! in one pipeline, HSET hash f<i> <i>, INCR count and RPUSH list <i>, from 0 to 99
//! ```
//!
//! Format 2 of the rows of files (`files-2`), what the first had and:
//!
//! ```text
//! underpin topic create events; the S3 bucket vault with Object Lock and notifications into that topic;
//! in it the object kept, with the bytes "tea\n", the ACL public-read and COMPLIANCE until 2100
//! ```
//!
//! Format 2 of SQL's catalog and feed, with numbers of replicas (`sql-2`), what the first had and:
//!
//! ```text
//! underpin replicas 5; the topic single with replication.factor=1 and the record tea
//! shop.items (id INT PRIMARY KEY, n INT, note TEXT), and in one INSERT (<i>, <i>, <4,000 x>) from 1 to 100;
//! ALTER TABLE shop.items MODIFY n BIGINT NOT NULL, whose last step waits for an open transaction
//! ```
//!
//! Formats 3 and 4 of SQL's catalog, with roles and messages (`sql-4`), what the first had and:
//!
//! ```text
//! shop.notes with a FULLTEXT index, a gbk column, and a trigger that sends each body to the topic orders;
//! shop.years with 1999 in the partition old and 2001 in new; the function twice and the event yearly;
//! CALL note(1, 'green tea'), and CALL note(2, 'fresh milk') in the prepared XA transaction 'open';
//! the offset 1 of the group billing; the user app with REQUIRE SSL and the default role reader
//! ```
//!
//! `sql-5`, SQL's catalog format 5, has only this:
//!
//! ```text
//! shop.places with POINT(59.9 10.7) in a column of SRID 4326 that has a SPATIAL index, committed
//! together with the message `opened` for the topic orders; the function origin, which returns a
//! POINT; the user dumper with RELOAD
//! ```
//!
//! `sql-lanes`, whose SQL commits were written by the nodes, has only this:
//!
//! ```text
//! shop.items (id INT AUTO_INCREMENT PRIMARY KEY, note MEDIUMTEXT), and in one INSERT each: 40 times
//! `early`, 600,000 x and twice `late`; the DELETE of the last row; kill -9 before the head had
//! caught up with the lanes
//! ```
//!
//! `messages` has only this:
//!
//! ```text
//! the compacted topic latest, whose record k=old from SQL is superseded by k=new, so that only its
//! stamp is left; the committed messages `order 0` to `order 999`, none of which has reached orders
//! ```
//!
//! `many-runs` is of one node of format 14 that was stopped by SIGTERM, and that its own release
//! cannot open, because its tables have 267 fresh runs. It has only this:
//!
//! ```text
//! SET k<i> <i in four digits, and 32,768 x>, from 0 to 4,319; then another file fills the disk;
//! SET pad<i> <32,768 x>, of which 1,337 are accepted; DEL k<i>, from 0 to 807, one every 0.4 s
//! ```

use std::path::Path;
use std::process::Command;
use underpin_e2e::cluster::Dev;
use underpin_e2e::resp::{self, Conn};
use underpin_e2e::{http, place, wait};

#[test]
fn programs_searches_partitions_roles_and_messages_open_whole() {
    let dev = opened("sql-4.tar.gz", 2_004);
    let sql = |query: &str| output_of(&dev, &["sql", query]);
    sql("XA COMMIT 'open'");
    sql("CALL shop.note(3, 'brown bread')");
    for (query, stored) in [
        ("SELECT HEX(name) FROM shop.notes WHERE MATCH (body) AGAINST ('green')", "B2E8"),
        ("SELECT shop.twice(SUM(y)) FROM shop.years PARTITION (old)", "3998"),
        ("SHOW CREATE EVENT shop.yearly", "EVERY 1 YEAR STARTS '2037-01-01 00:00:00'"),
        ("SELECT CONCAT(group_id, next_offset) FROM underpin_groups.offsets", "billing1"),
        ("SELECT COUNT(*) * 111 FROM underpin_topics.orders", "333"),
        ("SHOW CREATE USER app", "DEFAULT ROLE `reader`"),
        ("SHOW CREATE USER app", "REQUIRE SSL"),
    ] {
        let found = sql(query);
        assert!(found.contains(stored), "{query}: {found}");
    }
    let messages = output_of(&dev, &["topic", "consume", "orders"]);
    assert_eq!(messages, "green tea\nfresh milk\nbrown bread\n");
}

#[test]
fn an_emptied_batch_and_undelivered_messages_open_whole() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/stored/messages.tar.gz");
    let dev = Dev::start_with(&stored);
    let sql = |query: &str| output_of(&dev, &["sql", query]);
    let orders = sql("SELECT CONCAT(COUNT(*), '/', SUM(_value = CONCAT('order ', _offset))) AS n \
         FROM underpin_topics.orders");
    assert!(orders.contains("1000/1000"), "{orders}");
    sql("INSERT INTO underpin_topics.latest (_key, _value) VALUES ('other', 'next')");
    let latest = sql("SELECT GROUP_CONCAT(_offset, _value) FROM underpin_topics.latest");
    assert!(latest.ends_with("\n1new,2next\n"), "{latest}");
}

#[test]
fn tables_with_more_runs_than_their_manifest_counts_open_whole() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/stored/many-runs.tar.gz");
    let dev = Dev::start_with(&stored).restart();
    let mut conn = Conn::open(dev.addresses()[0], wait::READY).unwrap();
    // One more is the key by which the harness sees that the cluster serves.
    assert_eq!(conn.accepted(&["DBSIZE"]).number(), Some(4_320 + 1_337 - 808 + 1));
    for number in 0..4_320 {
        let wanted = if number < 808 { String::new() } else { format!("{number:04}x") };
        assert_eq!(conn.accepted(&["GETRANGE", &format!("k{number}"), "0", "4"]).text(), wanted);
    }
}

#[test]
fn spatial_columns_and_narrow_privileges_open_whole() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/stored/sql-5.tar.gz");
    let dev = Dev::start_with(&stored);
    let place = "ST_SRID(POINT(10.7, 59.9), 4326)";
    for (query, stored) in [
        (&*format!("SELECT ST_AsText(p) FROM shop.places WHERE p = {place}"), "POINT(59.9 10.7)"),
        ("SHOW CREATE TABLE shop.places", "point NOT NULL /*!80003 SRID 4326 */"),
        ("SHOW CREATE TABLE shop.places", "SPATIAL KEY `p` (`p`)"),
        ("SHOW CREATE FUNCTION shop.origin", "RETURNS point"),
        ("SHOW GRANTS FOR dumper", "GRANT RELOAD ON"),
        ("SELECT CONCAT(COUNT(*), ' message') FROM underpin_topics.orders", "1 message"),
    ] {
        let found = output_of(&dev, &["sql", query]);
        assert!(found.contains(stored), "{query}: {found}");
    }
}

#[test]
fn commits_in_the_lanes_open_with_their_binlog_and_ids() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/stored/sql-lanes.tar.gz");
    let dev = Dev::start_with(&stored);
    let rows = "SELECT CONCAT_WS('/', COUNT(*), MAX(id), SUM(LENGTH(note))) FROM shop.items";
    for (query, stored) in [
        (rows, "42/42/600204"),
        ("SELECT @@gtid_executed", "6aff7187-1e6f-4191-816a-90e003d8769f:1-46"),
        ("SHOW CREATE TABLE shop.items", "AUTO_INCREMENT=44"),
        ("SHOW BINLOG EVENTS", "xid=43"),
        ("SHOW BINLOG EVENTS", "xid=46"),
    ] {
        let found = output_of(&dev, &["sql", query]);
        assert!(found.contains(stored), "{query}: {found}");
    }
}

#[test]
fn a_large_transaction_a_rebuild_and_numbers_of_replicas_open_whole() {
    let dev = opened("sql-2.tar.gz", 2_004);
    let sql = |query: &str| output_of(&dev, &["sql", query]);
    wait::until("the rebuild to be finished", wait::READY, || {
        sql("SHOW CREATE TABLE shop.items").contains("`n` bigint NOT NULL").then_some(())
    });
    assert!(sql("SELECT SUM(n) + SUM(LENGTH(note)) FROM shop.items").contains("405050"));
    assert!(sql("SELECT @@gtid_executed").contains(":1-4"));
    assert!(output_of(&dev, &["replicas"]).contains("(cluster)   5"));
    assert_eq!(output_of(&dev, &["topic", "consume", "single"]), "tea\n");
}

#[test]
fn locks_acls_and_notifications_of_files_open_whole() {
    let dev = opened("files-2.tar.gz", 2_004);
    assert_eq!(output_of(&dev, &["fs", "cat", "s3://vault/kept"]), "tea\n");
    let info = resp::reply(dev.addresses()[0], &["INFO", "server"]).text();
    let port = info.lines().find_map(|line| line.strip_prefix("http_port:")?.parse().ok());
    let http = (dev.addresses()[0].ip(), port.unwrap()).into();
    for (query, stored) in [
        ("/kept?retention", "<Mode>COMPLIANCE</Mode><RetainUntilDate>2100-01-01T"),
        ("/kept?acl", "AllUsers"),
        ("?object-lock", "<ObjectLockEnabled>Enabled<"),
        ("?notification", "arn:aws:sns:::events"),
    ] {
        let found = http::get(http, &format!("/v1/files/s3/vault{query}")).unwrap();
        assert!(found.contains(stored), "{query}: {found}");
    }
    assert!(output_of(&dev, &["topic", "consume", "events"]).contains(r#""key":"kept""#));
}

#[test]
fn the_large_values_dropped_ranges_and_passwords_of_format_15_open_whole() {
    let dev = opened("format-15.tar.gz", 2_008);
    let value = |query: &str| output_of(&dev, &["sql", query]).lines().last().unwrap().to_owned();
    assert_eq!(value("SELECT note = REPEAT('x', 12000000) FROM shop.items WHERE id = 1"), "1");
    assert_eq!(value("SELECT GROUP_CONCAT(id) FROM shop.gone"), "7");
    output_of(&dev, &["sql", "INSERT INTO shop.items (note) VALUES ('next')"]);
    let notes = value("SELECT GROUP_CONCAT(note ORDER BY id) FROM shop.items WHERE id > 1");
    assert_eq!(notes, "0,1,2,3,4,5,6,7,8,9,next");

    let mut conn = Conn::open(dev.addresses()[0], wait::READY).unwrap();
    assert!(conn.accepted(&["GET", "large"]).text() == "x".repeat(12_000_000));
    assert_eq!(conn.accepted(&["GET", "count"]).text(), "100");
    let list = conn.accepted(&["LRANGE", "list", "0", "-1"]);
    assert!(list.items().iter().map(resp::Reply::text).eq((0..100).map(|it| it.to_string())));
    for number in 0..100 {
        let field = conn.accepted(&["HGET", "hash", &format!("f{number}")]);
        assert_eq!(field.text(), number.to_string());
    }
    let quota = output_of(&dev, &["user", "quota", "bob"]);
    assert!(quota.contains("milliseconds a statement: 30000"), "{quota}");
    for (user, password) in [("ann", "old"), ("bob", "old"), ("bob", "new")] {
        conn.accepted(&["AUTH", user, password]);
    }
}

#[test]
fn the_commits_caches_batches_and_grants_of_format_14_open_whole() {
    let dev = opened("format-14.tar.gz", 2_004);
    let run = |words: &[&str]| output_of(&dev, words);
    let value = |query: &str| run(&["sql", query]).lines().last().unwrap().to_owned();
    assert_eq!(value("SELECT SUM(id) FROM shop.late"), "55");
    assert_eq!(
        value("SELECT GROUP_CONCAT(_value) FROM underpin_topics.orders"),
        "0,1,2,3,4,5,6,7,8,9"
    );
    let indexed = "SELECT SUM(n) FROM shop.items FORCE INDEX (n) WHERE n > 0";
    assert_eq!(value(indexed), "50005000");
    run(&["sql", "XA COMMIT 'open'"]);
    assert_eq!(value(indexed), "50015000");
    assert_eq!(value("SELECT SUM(LENGTH(note)) FROM shop.items"), "1000000");
    assert!(run(&["topic", "consume", "large"]) == "x".repeat(9_000_000) + "\n");

    let mut conn = Conn::open(dev.addresses()[0], wait::READY).unwrap();
    assert!(conn.accepted(&["UNDERPIN.BUCKET", "LIMITS"]).text().contains("104857600"));
    conn.accepted(&["SELECT", "1"]);
    assert_eq!(conn.accepted(&["GET", "page"]).text(), "cached");
    conn.accepted(&["ACL", "SETUSER", "ann", "+info"]);
    let as_ann = [("UNDERPIN_USER", "ann"), ("UNDERPIN_PASSWORD", "secret")];
    let mut cat = Command::new(place::underpin());
    cat.env("UNDERPIN_ENDPOINT", dev.addresses()[0].to_string()).envs(as_ann);
    assert_eq!(underpin_e2e::files::succeed(cat.args(["fs", "cat", "s3://shared/note"])), "tea\n");
}

#[test]
fn the_journals_of_format_13_open_whole() {
    let dev = opened("format-13.tar.gz", 2_006);
    let mut conn = Conn::open(dev.addresses()[0], wait::READY).unwrap();
    let (changed, kept): (Vec<_>, Vec<_>) = (0..3_000).partition(|number| number % 50 < 20);
    let ranked = conn.accepted(&["ZRANGE", "busy-scores", "0", "-1"]);
    let members = kept.iter().chain(&changed).map(|number| format!("m{number}"));
    assert!(ranked.items().iter().map(|member| member.text()).eq(members));
    for number in (0..3_000).step_by(7) {
        let value = if number % 50 < 20 { "new".to_owned() } else { format!("{number:040}") };
        assert_eq!(conn.accepted(&["HGET", "busy-hash", &format!("f{number}")]).text(), value);
    }
}

#[test]
fn restored_records_and_versioned_settings_of_format_12_open_whole() {
    let dev = opened("format-12.tar.gz", 2_004);
    let run = |words: &[&str]| output_of(&dev, words);
    assert_eq!(run(&["topic", "consume", "orders"]), "tea\nmilk\n");
    let settings = run(&["topic", "set", "orders", "--config", "retention.bytes=2000000"]);
    assert!(settings.contains("retention.ms=-1"), "{settings}");
    assert!(settings.contains("retention.bytes=2000000"), "{settings}");
}

#[test]
fn the_meta_shard_of_format_11_finds_every_key() {
    let dev = opened("format-11.tar.gz", 2_004);
    for address in dev.addresses() {
        let mut conn = Conn::open(address, wait::READY).unwrap();
        for (bucket, prefix, digits) in [("accounts", "a", 1), ("events", "e", 2)] {
            conn.accepted(&["SELECT", bucket]);
            for number in 0..100 {
                let key = format!("{prefix}{number:0digits$}");
                assert_eq!(conn.accepted(&["GET", &key]).text(), number.to_string());
            }
        }
        let way = conn.accepted(&["UNDERPIN.SHARD", "LOCATE", "e00"]);
        let levels = way.items().iter().map(|step| step.field("level").unwrap().text());
        assert!(levels.eq(["root", "meta", "shard"]), "{way:?}");
    }
}

#[test]
fn a_merge_of_format_10_goes_on_and_loses_nothing() {
    let dev = opened("format-10.tar.gz", 2_004);
    let mut conn = Conn::open(dev.addresses()[0], wait::READY).unwrap();
    wait::until("the end of the merge", wait::READY, || {
        let shards = conn.accepted(&["UNDERPIN.SHARD", "LIST"]);
        let is_merged =
            |it: &&resp::Reply| it.field("bucket").is_some_and(|it| it.text() == "merged");
        (shards.items().iter().filter(is_merged).count() == 1).then_some(())
    });
    conn.accepted(&["SELECT", "merged"]);
    for number in 0..100 {
        assert_eq!(conn.accepted(&["GET", &format!("e{number:02}")]).text(), number.to_string());
    }
    let list = conn.accepted(&["LRANGE", "list", "0", "-1"]);
    assert!(list.items().iter().map(resp::Reply::text).eq((0..1_000).map(|it| it.to_string())));
}

#[test]
fn topics_files_schemas_and_tables_of_format_9_open_whole() {
    let dev = opened("format-9.tar.gz", 2_004);
    let run = |words: &[&str]| output_of(&dev, words);
    assert_eq!(run(&["topic", "consume", "orders"]), "tea\nmilk\n");
    assert!(run(&["message", "held", "payments"]).contains("held"));
    let numbers = String::from_iter((1..=20_000).map(|number| format!("{number}\n")));
    assert!(run(&["fs", "cat", "s3://photos/numbers"]) == numbers);
    assert!(run(&["schema", "list"]).contains("orders-value"));
    let statements = "INSERT IGNORE INTO items (name) VALUES ('pears'), ('APFEL');
        SELECT GROUP_CONCAT(SIGN(id - 1), name, IFNULL(price, '') ORDER BY name) FROM items";
    assert!(run(&["sql", "-D", "shop", statements]).ends_with("\n0Äpfel1.50,1pears\n"));
}

#[test]
fn field_expiry_service_rules_and_system_buckets_of_format_8_open_whole() {
    let dev = opened("format-8.tar.gz", 2_005);
    for address in dev.addresses() {
        let mut conn = Conn::open(address, wait::READY).unwrap();
        let expiries = conn.accepted(&["HPEXPIRETIME", "hash", "FIELDS", "2", "a", "b"]);
        assert_eq!(expiries.text(), "4102444800000\n-1");
        wait::until("the stored user", wait::READY, || {
            conn.accepted(&["ACL", "LIST"]).text().contains("%S~coordinator:*").then_some(())
        });
        let info = conn.accepted(&["INFO", "server"]).text();
        let port = info.lines().find_map(|line| line.strip_prefix("http_port:")?.parse().ok());
        let http = (address.ip(), port.unwrap()).into();
        wait::until("the stored transaction", wait::READY, || {
            let found = http::get(http, "/api/dtmsvr/query?gid=kept").ok()?;
            found.contains(r#""trans_type":"tcc""#).then_some(())
        });
    }
}

#[test]
fn a_shard_of_format_7_that_was_leaving_its_node_opens_whole() {
    let dev = opened("format-7.tar.gz", 2_004);
    for address in dev.addresses() {
        let mut conn = Conn::open(address, wait::READY).unwrap();
        conn.accepted(&["SELECT", "moved"]);
        assert_eq!(conn.accepted(&["GET", "key"]).text(), "here");
    }
}

#[test]
fn zones_split_slots_and_rules_about_buckets_of_format_6_open_whole() {
    let dev = opened("format-6.tar.gz", 2_004);
    let status = underpin_e2e::cluster::status(dev.addresses()[0]).unwrap();
    assert_eq!(status["nodes"][1]["zone"], "east");
    let mut conn = Conn::open(dev.addresses()[0], wait::READY).unwrap();
    assert_eq!(conn.accepted(&["UNDERPIN.SHARD", "LIST"]).items().len(), 2);
    conn.accepted(&["AUTH", "alice", "secret"]);
    assert!(matches!(conn.call(&["GET", "text"]).unwrap(), resp::Reply::Error(_)));
    conn.accepted(&["SELECT", "halves"]);
    for number in 0..100 {
        assert_eq!(conn.accepted(&["GET", &format!("h{number}")]).text(), number.to_string());
    }
}

#[test]
fn batches_in_parts_of_format_5_open_whole() {
    let dev = opened("format-5.tar.gz", 2_025);
    for address in dev.addresses() {
        let mut conn = Conn::open(address, wait::READY).unwrap();
        assert_eq!(conn.call(&["GET", "large:count"]).unwrap().text(), "20");
        for number in 0..20 {
            let value = conn.call(&["GET", &format!("large:{number}")]).unwrap().text();
            assert!(value == format!("{number:03}").repeat(100_001), "large:{number} at {address}");
        }
    }
}

#[test]
fn what_the_first_release_stored_opens_whole() {
    // 2,000 keys, and four more.
    let dev = opened("format-1.tar.gz", 2_004);
    // Types that the release did not know live beside what it stored.
    assert_eq!(resp::reply(dev.addresses()[0], &["HSET", "h", "f", "v"]).number(), Some(1));
}

#[test]
fn all_types_of_format_2_open_whole() {
    let dev = opened("format-2.tar.gz", 2_013);
    for address in dev.addresses() {
        let ask = |words: &[&str]| resp::reply(address, words);
        let number = |words: &[&str]| ask(words).number();
        assert_eq!(ask(&["HGET", "hash", "b"]).text(), "2");
        assert_eq!(number(&["HLEN", "hash"]), Some(2));
        assert_eq!(ask(&["LINDEX", "list", "0"]).text(), "y");
        assert_eq!(number(&["LLEN", "list"]), Some(2));
        assert_eq!(number(&["SISMEMBER", "set", "three"]), Some(1));
        assert_eq!(number(&["SCARD", "set"]), Some(3));
        assert_eq!(ask(&["ZSCORE", "zset", "one"]).text(), "1.5");
        assert_eq!(number(&["ZRANK", "zset", "two"]), Some(1));
        assert_eq!(number(&["GETBIT", "bits", "9"]), Some(1));
        assert_eq!(number(&["PFCOUNT", "hll"]), Some(3));
        assert_eq!(number(&["XLEN", "stream"]), Some(2));
        assert_eq!(ask(&["GET", "by-function"]).text(), "5");
        assert_eq!(ask(&["LINDEX", "by-script", "-1"]).text(), "3");
    }
    let first = dev.addresses()[0];
    // The group knows who has the first entry, and the function is still there.
    assert_eq!(resp::reply(first, &["XACK", "stream", "group", "1-1"]).number(), Some(1));
    assert_eq!(resp::reply(first, &["FCALL", "add", "1", "by-function", "2"]).number(), Some(7));
}

#[test]
fn buckets_without_a_leader_and_users_of_format_3_open_whole() {
    let dev = opened("format-3.tar.gz", 2_004);
    for address in dev.addresses() {
        let ask = |bucket: &str, words: &[&str]| {
            let mut conn = Conn::open(address, wait::READY).unwrap();
            assert_eq!(conn.call(&["SELECT", bucket]).unwrap().text(), "OK");
            conn.call(words).unwrap().text()
        };
        assert_eq!(ask("carts", &["SISMEMBER", "cart", "milk"]), "1");
        assert_eq!(ask("1000", &["SCARD", "cart"]), "1");
        assert_eq!(ask("carts", &["GET", "title"]), "Draft");
        assert_eq!(ask("carts", &["GET", "visits"]), "5");
        assert_eq!(ask("carts", &["EXISTS", "gone"]), "0");
        assert_eq!(ask("carts", &["HGET", "user", "name"]), "ann");
        assert_eq!(ask("seats", &["GET", "12A"]), "ann");
        assert_eq!(ask("seats", &["LINDEX", "l", "1"]), "b");
        let mut alice = Conn::open(address, wait::READY).unwrap();
        assert_eq!(alice.call(&["AUTH", "alice", "secret"]).unwrap().text(), "OK");
        assert_eq!(alice.call(&["GET", "k7"]).unwrap().text(), "7".repeat(13));
        assert!(alice.call(&["GET", "text"]).unwrap().text().starts_with("NOPERM"));
    }
    let mut first = Conn::open(dev.addresses()[0], wait::READY).unwrap();
    assert_eq!(first.call(&["SELECT", "seats"]).unwrap().text(), "OK");
    assert_eq!(first.call(&["INCR", "n"]).unwrap().number(), Some(8));
}

#[test]
fn buckets_over_many_shards_of_format_4_open_whole() {
    let dev = opened("format-4.tar.gz", 2_004);
    for address in dev.addresses() {
        let mut accounts = Conn::open(address, wait::READY).unwrap();
        let mut ask = |words: &[&str]| accounts.call(words).unwrap();
        assert_eq!(ask(&["SELECT", "accounts"]).text(), "OK");
        assert_eq!(ask(&["DBSIZE"]).number(), Some(42));
        assert_eq!(ask(&["GET", "account:1"]).text(), "70");
        assert_eq!(ask(&["GET", "account:2"]).text(), "130");
        assert_eq!(ask(&["LINDEX", "list", "2"]).text(), "c");
        assert_eq!(ask(&["HGET", "hash", "f"]).text(), "v");
        assert_eq!(ask(&["SELECT", "events"]).text(), "OK");
        assert_eq!(ask(&["DBSIZE"]).number(), Some(200));
        for event in ["100", "150", "299"] {
            let value = ask(&["GET", &format!("event:{event}")]).text();
            assert_eq!(value, format!("{}{event}", "x".repeat(100)));
        }
    }
    let mut first = Conn::open(dev.addresses()[0], wait::READY).unwrap();
    assert_eq!(first.call(&["SELECT", "accounts"]).unwrap().text(), "OK");
    assert_eq!(first.call(&["RENAME", "account:1", "account:one"]).unwrap().text(), "OK");
    assert_eq!(first.call(&["GET", "account:one"]).unwrap().text(), "70");
}

/// A cluster on what an archive holds, which is `keys` keys in bucket 0, after a look at what all have.
fn opened(archive: &str, keys: i64) -> Dev {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/stored");
    let dev = Dev::start_with(&stored.join(archive));
    for address in dev.addresses() {
        let ask = |words: &[&str]| resp::reply(address, words);
        assert_eq!(ask(&["GET", "text"]).text(), "hello");
        assert_eq!(ask(&["PEXPIRETIME", "ends"]).number(), Some(4_102_444_800_000));
        assert_eq!(ask(&["GET", "n"]).text(), "41");
        assert_eq!(ask(&["GET", "k1999"]).text(), "1999".repeat(13));
        let mut other = Conn::open(address, wait::READY).unwrap();
        assert_eq!(other.call(&["SELECT", "3"]).unwrap().text(), "OK");
        assert_eq!(other.call(&["GET", "other"]).unwrap().text(), "bucket");
        assert_eq!(other.call(&["DBSIZE"]).unwrap().number(), Some(1));
    }
    let first = dev.addresses()[0];
    // One more is the key by which the harness sees that the cluster serves.
    assert_eq!(resp::reply(first, &["DBSIZE"]).number(), Some(keys + 1));
    assert_eq!(resp::reply(first, &["INCR", "n"]).number(), Some(42));
    let id = |words: &[&str]| resp::reply(first, words).text().parse::<u64>().unwrap();
    assert!(id(&["ID.NEXT", "default"]) > id(&["GET", "last-id"]));
    dev
}

/// What a command of `underpin` prints once it succeeds on the cluster.
fn output_of(dev: &Dev, words: &[&str]) -> String {
    let endpoint = dev.addresses()[0].to_string();
    wait::until(&words.join(" "), wait::READY, || {
        let mut command = Command::new(place::underpin());
        let output = command.args(words).env("UNDERPIN_ENDPOINT", &endpoint).output().ok()?;
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    })
}
