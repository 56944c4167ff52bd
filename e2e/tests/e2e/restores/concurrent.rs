//! Clients that write during a restore. A proxy holds the restore while they do.

use super::{backup, call, redis, run, tell};
use client::tree::{Acl, Mode, TreeClient, TreeError, code};
use serde_json::json;
use std::process::{Command, Stdio};
use underpin_e2e::cluster::Servers;
use underpin_e2e::gate::Gate;
use underpin_e2e::resp::Conn;
use underpin_e2e::{place, wait};

/// A key of database 0. That is restored first, after all checks and comparisons.
const FIRST: &str = "the-first-key";

/// Runs a restore, and `meanwhile` just before it sends `word`. Returns its exit code and messages.
fn restore_around(
    servers: &Servers,
    (arguments, word): (&str, &'static str),
    meanwhile: impl FnOnce(),
) -> (i32, String) {
    let gate = Gate::start(servers.address(0), word);
    let mut restore = Command::new(place::underpin());
    restore.args(["restore", "--timeout", "10m"]).args(place::words(arguments));
    restore.env("UNDERPIN_ENDPOINT", gate.address().to_string());
    let mut restore = restore.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let has_stopped = || (gate.is_reached() || restore.try_wait().unwrap().is_some()).then_some(());
    wait::until(word, wait::READY * 3, has_stopped);
    assert!(gate.is_reached(), "{:?}", restore.wait_with_output());
    meanwhile();
    gate.open();
    let output = restore.wait_with_output().unwrap();
    (output.status.code().unwrap(), String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Sends commands that are separated by commas, and returns the last answer.
fn send(servers: &Servers, commands: &str) -> String {
    let mut conn = Conn::open(servers.address(0), wait::READY).unwrap();
    let each = |line: &str| conn.accepted(&Vec::from_iter(line.split(' '))).text();
    Vec::from_iter(commands.split(", ").map(each)).pop().unwrap()
}

#[test]
fn a_restore_keeps_and_names_what_clients_write_while_it_runs() {
    let (old, new) = (Servers::start(1), Servers::start(1));
    let tree = |servers: &Servers| {
        TreeClient::open(&[servers.zookeeper(0).to_string()], wait::READY).unwrap()
    };
    let write = |servers: &Servers, text: &str| {
        for place in ["1", "hashed", "paxos", "leaderless"] {
            send(servers, &format!("SELECT {place}, SET word {text}, SADD set {text}, SET same 1"));
        }
        let library = "#!lua name=own\nredis.register_function('f', function() return 'TEXT' end)";
        let mut conn = Conn::open(servers.address(0), wait::READY).unwrap();
        conn.accepted(&["FUNCTION", "LOAD", &library.replace("TEXT", text)]);
        tree(servers).create("/node", text.as_bytes(), &[Acl::open()], Mode::Persistent).unwrap();
        for line in ["topic create orders", &format!("topic produce orders {text}")] {
            tell(servers, line);
        }
        tell(servers, "fs mb s3://data");
        assert_eq!(run(servers, "fs cp - s3://data/file", text.repeat(9_000).as_bytes()).0, 0);
    };
    for line in ["hashed --shards 2", "paxos --paxos", "leaderless --leaderless"] {
        tell(&old, &format!("bucket create {line}"));
    }
    write(&old, "old");
    send(&old, &format!("SET {FIRST} 1, SELECT 1, SET rest old"));
    assert_eq!(run(&old, "fs cp - s3://data/rest", b"old").0, 0);
    let file = old.home(0).join("all").display().to_string();
    tell(&old, &format!("backup {file} --zookeeper {}", old.zookeeper(0)));

    redis(&new, "FLUSHALL");
    let arguments = format!("{file} --zookeeper {}", new.zookeeper(0));
    let (code, said) = restore_around(&new, (&arguments, FIRST), || write(&new, "new"));
    assert_eq!(code, 5, "{said}");
    for name in ["`word` in database 1", "`set` in bucket paxos", "/node", "orders", "data/file"] {
        assert!(said.contains(name), "{name}: {said}");
    }
    assert!(said.contains("Library 'own'") && !said.contains("`same` in database"), "{said}");
    for place in ["1", "hashed", "paxos", "leaderless"] {
        for read in ["GET word", "SMEMBERS set"] {
            assert_eq!(send(&new, &format!("SELECT {place}, {read}")), "new", "{place}");
        }
    }
    assert_eq!(send(&new, "FCALL f 0"), "new");
    assert_eq!(tree(&new).get("/node").unwrap().0, b"new");
    assert_eq!(tell(&new, "topic consume orders"), "new\n");
    assert_eq!(tell(&new, "fs cat s3://data/file"), "new".repeat(9_000));
    assert_eq!(send(&new, "SELECT 1, GET rest"), "old");
    assert_eq!(tell(&new, "fs cat s3://data/rest"), "old");
}

#[test]
fn a_restore_keeps_what_a_client_adds_to_a_collection_that_comes_in_pieces() {
    let old = Servers::start(1);
    tell(&old, "bucket create hashed --shards 1");
    let large = "x".repeat(600_000);
    for place in ["0", "hashed"] {
        let fill =
            |key| format!("HSET {key} a {large} b {large} {key}-{place} old {key}-{place}2 old");
        let others = format!("RPUSH list {large} {large}, ZADD ranks 1 a{large} 2 b{large}");
        send(&old, &format!("SELECT {place}, {}, {}, {others}", fill("hash"), fill("whole")));
    }
    let arguments = format!("{} --without-tree", backup(&old, "all"));
    for (place, field) in [("0", "hash-0"), ("hashed", "hash-hashed")] {
        let new = Servers::start(1);
        redis(&new, "FLUSHALL");
        let ask = |command: &str| send(&new, &format!("SELECT {place}, {command}"));
        let write = || drop(ask(&format!("HSET hash {field} new")));
        let (code, said) = restore_around(&new, (&arguments, field), write);
        assert!(code == 5 && said.contains("`hash`") && !said.contains("`whole`"), "{said}");
        assert_eq!(ask(&format!("HGET hash {field}")), "new");
        assert_eq!(["HLEN whole", "LLEN list", "ZCARD ranks"].map(ask), ["4", "2", "2"]);
    }
}

#[test]
fn a_write_to_a_leaderless_bucket_just_before_the_restores_own_is_kept() {
    let (old, new) = (Servers::start(1), Servers::start(1));
    tell(&old, "bucket create carts --leaderless");
    let keys = "SET word saved, SADD set saved, SADD kind saved, HSET hash saved 1, INCRBY sum 7";
    send(&old, &format!("SELECT carts, {keys}, SET brief saved EX 9999, HSET rest saved 1"));
    let arguments = format!("{} --without-tree", backup(&old, "all"));
    redis(&new, "FLUSHALL");
    let ask = |command: &str| send(&new, &format!("SELECT carts, {command}"));
    let write = || drop(ask("SET word new, SADD set new, SET kind new, HSET hash new 1"));
    // The restore has looked for all keys when it sends the first value.
    let (code, said) = restore_around(&new, (&arguments, "saved"), write);
    let named = ["`word`", "`set`", "`kind`", "`hash`", "`sum`", "`rest`", "`brief`"];
    assert_eq!(named.map(|it| said.contains(it)), [true, true, true, true, false, false, false]);
    assert_eq!(code, 5, "{said}");
    let reads = ["GET word", "GET kind", "SISMEMBER set new", "HGET hash new", "INCR sum"];
    assert_eq!(reads.map(ask), ["new", "new", "1", "1", "8"]);
    assert!(ask("TTL brief").parse::<i64>().unwrap() > 0 && ask("HGET rest saved") == "1");
}

#[test]
fn an_interrupted_restore_exposes_no_znode_and_a_repeat_ends_with_the_right_acls() {
    let open = |servers: &Servers, proof: &str| {
        let mut tree = TreeClient::open(&[servers.zookeeper(0).to_string()], wait::READY).unwrap();
        tree.add_auth("digest", proof).unwrap();
        tree
    };
    let (old, new) = (Servers::start(1), Servers::start(1));
    let (paths, mut owner) = (["/a", "/a/child", "/merged", "/stop"], open(&old, "owner:secret"));
    for path in paths {
        let only_owner = Acl { scheme: "auth".into(), ..Acl::open() };
        owner.create(path, b"secret", &[only_owner], Mode::Persistent).unwrap();
    }
    let file = old.home(0).join("all").display().to_string();
    tell(
        &old,
        &format!("backup {file} --zookeeper {} --auth digest:owner:secret", old.zookeeper(0)),
    );
    redis(&new, "FLUSHALL");
    let mut stranger = open(&new, "stranger:other");
    stranger.create("/merged", b"public", &[Acl::open()], Mode::Persistent).unwrap();

    let gate = Gate::start(new.zookeeper(0), "/stop");
    let mut restore = Command::new(place::underpin());
    restore.args(["restore", &file, "--merge", "--zookeeper", &gate.address().to_string()]);
    let mut restore = restore.env("UNDERPIN_ENDPOINT", new.address(0).to_string()).spawn().unwrap();
    wait::until("the last znode", wait::READY * 3, || gate.is_reached().then_some(()));
    restore.kill().and_then(|()| restore.wait()).unwrap();
    for path in &paths[..3] {
        assert_eq!(stranger.get(path), Err(TreeError::Refused(code::NO_AUTH)), "{path}");
    }

    tell(&new, &format!("restore {file} --merge --zookeeper {}", new.zookeeper(0)));
    let mut restored = open(&new, "owner:secret");
    for path in paths {
        assert_eq!(restored.acls(path), owner.acls(path), "{path}");
        assert_eq!(restored.get(path).unwrap().0, b"secret");
    }
}

#[test]
#[ignore = "deep tier"]
fn deep_a_merge_keeps_what_changes_in_topics_while_it_runs() {
    let servers = Servers::start(1);
    let send = |body: &str| {
        tell(&servers, &format!("message send later {body} --delay-ms 1"));
        let received = tell(&servers, "message receive later workers --wait-ms 30000");
        assert_eq!(received.trim(), body);
    };
    for line in ["create later --type delay", "create same", "create grown"] {
        tell(&servers, &format!("topic {line}"));
    }
    let early = backup(&servers, "early");
    tell(&servers, "topic set grown --partitions 2");
    send("first");
    redis(&servers, &format!("SET {FIRST} 1"));
    let file = backup(&servers, "all");
    redis(&servers, "FLUSHDB");
    tell(&servers, "topic delete grown");
    tell(&servers, &format!("restore {early} --without-tree --merge"));

    let arguments = format!("{file} --without-tree --merge");
    let (code, said) = restore_around(&servers, (&arguments, FIRST), || {
        for topic in ["same", "grown"] {
            tell(&servers, &format!("topic set {topic} --config retention.ms=-1"));
        }
        send("second");
    });
    assert_eq!(code, 0, "{said}");
    for (name, partitions) in [("same", 1), ("grown", 2)] {
        let topic = call(&servers, "GET", &format!("/v1/topics/{name}"), &json!({}));
        assert_eq!(topic["config"]["retention.ms"], "-1", "{topic}");
        assert_eq!(topic["partitions"], partitions, "{topic}");
    }
    send("third");
}

#[test]
fn a_merge_does_not_repeat_a_message_that_is_released_while_it_compares() {
    let servers = Servers::start(1);
    let receive = || tell(&servers, "message receive later workers --wait-ms 30000");
    tell(&servers, "topic create later --type delay");
    let id = tell(&servers, "message send later once --delay-ms 3600000");
    let commit = || tell(&servers, &format!("message commit later {}", id.trim()));
    let arguments = format!("{} --without-tree --merge", backup(&servers, "all"));
    // The comparison has listed all keys when it asks for the first topic.
    let (code, said) = restore_around(&servers, (&arguments, "name/later"), || {
        commit();
        assert_eq!(receive(), "once\n");
    });
    assert!(code == 0 && said.contains("delayed and half messages"), "{said}");
    commit();
    tell(&servers, "message send later next --delay-ms 1");
    assert_eq!(receive(), "next\n");
}

#[test]
fn a_merge_does_not_overwrite_a_queue_that_is_begun_while_it_runs() {
    let servers = Servers::start(1);
    let receive = || tell(&servers, "message receive work workers --wait-ms 1000");
    for line in ["create work", "produce work first", "produce work second", "produce work third"] {
        tell(&servers, &format!("topic {line}"));
    }
    let early = backup(&servers, "early");
    wait::until("the last message", wait::READY, || receive().contains("third").then_some(()));
    redis(&servers, &format!("SET {FIRST} 1"));
    let file = backup(&servers, "all");

    let servers = Servers::start(1);
    redis(&servers, "FLUSHALL");
    tell(&servers, &format!("restore {early} --without-tree"));
    redis(&servers, "FLUSHDB");
    let receive = || tell(&servers, "message receive work workers --wait-ms 30000");
    let arguments = format!("{file} --without-tree --merge");
    let (code, said) =
        restore_around(&servers, (&arguments, FIRST), || assert_eq!(receive(), "first\n"));
    assert!(code == 5 && said.contains("some queues"), "{said}");
    assert_eq!(receive(), "second\n");
}

#[test]
#[ignore = "deep tier"]
fn deep_delayed_messages_wait_for_an_interrupted_restore_which_names_a_clients_change() {
    const BODY: &str = "the-saved-body";
    let old = Servers::start(1);
    tell(&old, "topic create later --type delay");
    let id = tell(&old, &format!("message send later {BODY} --delay-ms 3600000"));
    let line = format!("restore {} --without-tree --timeout 10m", backup(&old, "all"));
    for is_changed in [false, true] {
        let new = Servers::start(1);
        redis(&new, "FLUSHALL");
        let gate = Gate::start(new.address(0), BODY);
        let mut restore = Command::new(place::underpin());
        restore.args(place::words(&line)).env("UNDERPIN_ENDPOINT", gate.address().to_string());
        let mut restore = restore.spawn().unwrap();
        wait::until(BODY, wait::READY * 3, || gate.is_reached().then_some(()));
        restore.kill().and_then(|()| restore.wait()).unwrap();
        if is_changed {
            let (third, partial) = (Servers::start(1), backup(&new, "partial"));
            redis(&third, "FLUSHALL");
            let (code, said) = run(&third, &format!("restore {partial} --without-tree"), b"");
            assert!(code == 5 && said.contains("taken during a restore"), "{said}");
            tell(&new, "message send later new --delay-ms 1");
            let (_, said) = run(&new, "message receive later early --wait-ms 2000", b"");
            assert_eq!(tell(&new, "topic consume later"), "", "{said}");
        }
        let (code, said) = run(&new, &line, b"");
        if is_changed {
            assert!(code == 5 && said.contains("restored only in part"), "{said}");
        } else {
            assert_eq!(code, 0, "{said}");
            tell(&new, &format!("message commit later {}", id.trim()));
        }
        let received = tell(&new, "message receive later workers --wait-ms 30000");
        assert_eq!(received.trim(), if is_changed { "new" } else { BODY });
    }
}
