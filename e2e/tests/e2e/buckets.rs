//! Buckets are made, shown and dropped over HTTP, and serve Redis' clients meanwhile.

use std::time::Duration;
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::resp::Conn;
use underpin_e2e::{http, wait};

#[test]
fn buckets_come_and_go_over_http() {
    let servers = Servers::start(1);
    let ask = |method: &str, name: &str, body: &str| {
        let path = format!("/v1/buckets{name}");
        let page = http::send(servers.http(0), method, &path, body).expect("an answer");
        let code: u16 = page.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a code");
        let body = page.split_once("\r\n\r\n").expect("a body").1;
        (code, serde_json::from_str::<serde_json::Value>(body).unwrap_or_default(), page)
    };
    let (code, made, page) = ask("PUT", "/orders", r#"{"shards": 3}"#);
    assert_eq!(code, 201, "{page}");
    let mut conn = Conn::open(servers.addresses()[0], wait::READY).expect("a node");
    conn.accepted(&["SELECT", &made["number"].to_string()]);
    conn.accepted(&["MSET", "a", "1", "b", "2", "c", "3"]);
    let (_, one, page) = ask("GET", "/orders", "");
    assert_eq!((&one["name"], &one["shards"]), (&"orders".into(), &3.into()), "{page}");
    assert_eq!(ask("GET", "", "").1.as_array().map(Vec::len), Some(1));
    assert_eq!(ask("PUT", "/orders", r#"{"shards": 4}"#).0, 409, "it has three");
    assert_eq!(ask("PUT", "/others", r#"{"shards": "many"}"#).0, 400);
    assert_eq!(ask("DELETE", "/orders", "").0, 204);
    assert_eq!((ask("GET", "/orders", "").0, ask("DELETE", "/orders", "").0), (404, 404));
}

#[test]
fn a_bucket_that_was_made_is_there_at_once_at_every_node() {
    let servers = Servers::start(3);
    cluster::registered(&servers);
    let open = |address| Conn::open(address, wait::READY).expect("a node");
    let mut conns: Vec<Conn> = servers.addresses().into_iter().map(open).collect();
    for round in 0..9 {
        let name = format!("orders{round}");
        conns[round / 3].accepted(&["UNDERPIN.BUCKET", "CREATE", &name, "ORDERED"]);
        let selected = conns[round % 3].call(&["SELECT", &name]).expect("an answer");
        assert_eq!(selected.text(), "OK", "{name}");
    }
    for conn in &mut conns {
        let refused = conn.call(&["SELECT", "others"]).expect("an answer").text();
        assert!(refused.contains("no such bucket"), "{refused}");
    }
}

#[test]
fn a_copy_from_a_bucket_reaches_its_database_and_sends_the_expired_event() {
    let servers = Servers::start(1);
    servers.tell(0, &["bucket", "create", "accounts", "--shards", "2"]);
    let open = || Conn::open(servers.address(0), Duration::from_secs(60)).unwrap();
    let (mut bucket, mut database, mut subscriber) = (open(), open(), open());
    bucket.accepted(&["CONFIG", "SET", "notify-keyspace-events", "Ex"]);
    bucket.accepted(&["SELECT", "accounts"]);
    subscriber.accepted(&["SUBSCRIBE", "__keyevent@0__:expired"]);
    for key in ["a", "b", "c", "d"] {
        bucket.accepted(&["SET", key, "new"]);
        database.accepted(&["SET", key, "old", "PX", "1"]);
        while database.call(&["EXISTS", key]).unwrap().text() != "0" {}
        assert_eq!(bucket.call(&["COPY", key, key, "DB", "0"]).unwrap().text(), "1");
        assert_eq!(database.call(&["GET", key]).unwrap().text(), "new");
        assert!(subscriber.receive().unwrap().text().ends_with(key));
    }
}

#[test]
fn tracking_is_refused_in_a_bucket_and_every_class_of_events_is_accepted() {
    let servers = Servers::start(1);
    servers.tell(0, &["bucket", "create", "accounts", "--shards", "1"]);
    let mut conn = Conn::open(servers.address(0), Duration::from_secs(60)).unwrap();
    let mut ask = |line: &str| conn.call(&Vec::from_iter(line.split(' '))).unwrap().text();
    assert_eq!(ask("CONFIG SET notify-keyspace-events KEAmn"), "OK");
    for line in ["CLIENT TRACKING ON", "SELECT accounts", "SET a 1"] {
        assert_eq!(ask(line), "OK", "{line}");
    }
    assert!(ask("GET a").contains("without CLIENT TRACKING"));
    assert_eq!([ask("CLIENT TRACKING OFF"), ask("GET a")], ["OK", "1"]);
}
