//! From a Redis to Underpin and back, while programs write.

use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};
use underpin_e2e::busy::{self, Writer};
use underpin_e2e::cluster::Dev;
use underpin_e2e::place::{self, Folder, number};
use underpin_e2e::process::Process;
use underpin_e2e::redis::Redis;
use underpin_e2e::{resp, same, wait};

const PATIENCE: Duration = Duration::from_secs(600);

fn underpin(dev: SocketAddr, words: &[&str]) -> Command {
    let mut command = Command::new(place::underpin());
    command.args(words).args(["--endpoint", &dev.to_string()]);
    command
}

type Compare = fn(SocketAddr, SocketAddr, u8) -> std::io::Result<(usize, Vec<String>)>;

fn expect_same(compare: Compare, one: SocketAddr, other: SocketAddr) {
    for database in [0, 3] {
        let (keys, different) = compare(one, other, database).expect("both answer");
        println!("database {database}: {keys} keys, {} differ", different.len());
        let first: Vec<_> = different.iter().take(20).cloned().collect();
        assert!(different.is_empty() && keys > 0, "{}", first.join("\n"));
    }
    let function = |address| resp::reply(address, &["FCALL", "one", "0"]).number();
    assert_eq!((function(one), function(other)), (Some(1), Some(1)));
}

#[test]
#[ignore = "deep tier"]
fn deep_a_redis_moves_while_it_is_written_to() {
    move_there_and_back(4_000);
}

#[test]
#[ignore = "deep tier"]
fn deep_a_larger_redis_moves_while_it_is_written_to() {
    move_there_and_back(20_000);
}

/// UNDERPIN_MOVE_KEYS chooses another number of keys.
fn move_there_and_back(keys: u64) {
    let (keys, folder) = (number("UNDERPIN_MOVE_KEYS", keys), Folder::new("moving"));
    let redis = Redis::start(&["--repl-diskless-sync-delay", "0"]);
    busy::fill(redis.address, keys, (keys / 2).min(50_000)).expect("it takes them");
    let dev = Dev::start();
    let ours = dev.addresses()[0];
    resp::reply(ours, &["FLUSHALL"]);

    let writer = Writer::start(redis.address, keys);
    let from = format!("redis://{}", redis.address);
    let begun = Instant::now();
    let mut import = underpin(ours, &["import", &from, "--follow"]);
    let mut import = Process::start(&mut import, &folder.join("log"));
    // It need not outrun the writer: it only has to reach a fixed place among the changes.
    let mut reach = |what: &str, words: &[&str]| {
        wait::until(what, PATIENCE, || {
            assert!(import.ended().is_none(), "{}", import.log());
            resp::ask(ours, words).ok()?.number().filter(|count| *count > 0)
        })
    };
    reach("the first keys", &["DBSIZE"]);
    resp::reply(redis.address, &["SET", "followed", "1"]);
    reach("a change", &["EXISTS", "followed"]);
    // Longer than the sessions live.
    std::thread::sleep(Duration::from_secs(1));
    let written = writer.stop();
    wait::until("the copy to catch up", PATIENCE, || {
        assert!(import.ended().is_none(), "{}", import.log());
        import.log().contains("caught up").then_some(())
    });
    println!("caught up after {:?}", begun.elapsed());
    // Pending entries whose messages were trimmed or deleted.
    let mut source = resp::Conn::open(redis.address, PATIENCE).unwrap();
    (1..=4).for_each(|id| drop(source.accepted(&["XADD", "gaps", &id.to_string(), "f", "v"])));
    for command in [
        "XGROUP CREATE gaps readers 0",
        "XREADGROUP GROUP readers ann STREAMS gaps >",
        "XTRIM gaps MAXLEN 3",
        "XDEL gaps 3",
    ] {
        source.accepted(&command.split(' ').collect::<Vec<_>>());
    }
    let stopped = Instant::now();
    import.signal("INT");
    let status = import.wait(PATIENCE);
    println!(
        "{written} commands meanwhile; switched in {:?}: {}",
        stopped.elapsed(),
        import.said()
    );
    assert!(status.success(), "{}", import.log());
    expect_same(same::compare_followed, redis.address, ours);

    // And back: as a file that a Redis starts with, and as commands.
    let file = folder.join("back.rdb");
    let exported = underpin(ours, &["export", "--rdb", &file.to_string_lossy()]).status();
    assert!(exported.expect("it runs").success());
    let home = folder.path().to_string_lossy().into_owned();
    let back = Redis::start(&["--dir", &home, "--dbfilename", "back.rdb"]);
    expect_same(same::compare, back.address, ours);
    let commands = folder.join("back.resp");
    let exported = underpin(ours, &["export", "--resp", &commands.to_string_lossy()]).status();
    assert!(exported.expect("it runs").success());
    let back = Redis::start(&[]);
    let mut pipe = Command::new("redis-cli");
    pipe.args(["--pipe", "-p", &back.address.port().to_string()]);
    pipe.stdin(std::fs::File::open(&commands).expect("it was written"));
    let piped = pipe.output().expect("redis-cli runs");
    let said = String::from_utf8_lossy(&piped.stdout);
    assert!(said.contains("errors: 0"), "{said}");
    expect_same(same::compare, back.address, ours);
}

#[test]
#[ignore = "deep tier"]
fn deep_one_database_of_a_replica_moves_and_outlives_it() {
    let (folder, dev) = (Folder::new("moving"), Dev::start());
    let ours = dev.addresses()[0];
    let [primary, replica] = [(); 2].map(|()| Redis::start(&["--repl-diskless-sync-delay", "0"]));
    let [mut there, mut here] =
        [primary.address, ours].map(|at| resp::Conn::open(at, PATIENCE).unwrap());
    resp::reply(replica.address, &["REPLICAOF", "127.0.0.1", &primary.address.port().to_string()]);
    for words in [&["FLUSHALL"][..], &["SELECT", "3"]] {
        here.accepted(words);
        there.accepted(words);
    }
    there.accepted(&["WAIT", "1", "0"]);
    there.accepted(&["MSET", "large", &"x".repeat(1 << 20), "leaves", "1"]);
    there.accepted(&["WAIT", "1", "0"]);
    let from = format!("redis://{}/3", replica.address);
    let mut import =
        Process::start(&mut underpin(ours, &["import", &from, "--follow"]), &folder.join("log"));
    wait::until("the copy", wait::READY, || import.log().contains("caught up").then_some(()));

    // Together they cost more than one script may.
    there.accepted(&["EVAL", "for n = 1, 100 do redis.call('APPEND', 'large', 'x') end", "0"]);
    there.accepted(&["MOVE", "leaves", "1"]);
    there.accepted(&["SET", "last", "1", "EX", "1000"]);
    wait::until("the changes", wait::READY, || {
        here.accepted(&["EXISTS", "last"]).number().filter(|it| *it == 1)
    });
    let mut away = resp::Conn::open(replica.address, PATIENCE).unwrap();
    for words in
        [&["CONFIG", "SET", "requirepass", "other"][..], &["CLIENT", "KILL", "TYPE", "replica"]]
    {
        away.accepted(words);
    }
    assert!(
        !import.wait(wait::READY).success() && import.log().contains("was lost"),
        "{}",
        import.log()
    );
    assert_eq!(same::compare(primary.address, ours, 3).unwrap(), (2, Vec::new()));
    here.accepted(&["SELECT", "1"]);
    assert_eq!(here.accepted(&["DBSIZE"]).number(), Some(0));
}
