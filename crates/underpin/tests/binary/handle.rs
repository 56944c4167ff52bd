//! What the async handle promises, in a node's process and over its sockets alike.

use crate::support::Folder;
use base::{Bytes, ClusterId, Incarnation, NodeId};
use client::handle::Settings;
use client::handle::steps::{self, Answers, Ask, Values};
use client::{Client, Cluster, Command, Error, Options, Range, Value, Watched};
use gateway::resp::{self, Resp};
use runtime::{Bind, DiskOptions, Secret, Server, ServerOptions};
use std::net::TcpListener;
use std::time::Duration;

const PASSWORD: &str = "for this test";
const PATIENCE: Duration = Duration::from_secs(30);

/// A cluster of one node, in this process.
struct Alone {
    server: Server,
    _folder: Folder,
}

impl Alone {
    fn start(name: &str) -> Alone {
        let folder = Folder::new(name);
        let listen = || TcpListener::bind("127.0.0.1:0").unwrap();
        let (peer, data, mut disk) = (listen(), folder.0.join("data"), DiskOptions::default());
        (disk.wal.segment_bytes, disk.wal.spares) = (8 << 20, 1);
        let identity = node::Identity {
            cluster: ClusterId(7),
            node: NodeId(1),
            incarnation: Incarnation(1),
            founder: true,
            members: [(NodeId(1), peer.local_addr().unwrap().to_string())].into(),
        };
        runtime::format(&data, &identity, &disk).unwrap();
        let options = ServerOptions {
            data,
            disk,
            clients: vec![Bind::Listener(listen())],
            peer: Bind::Listener(peer),
            peers: Default::default(),
            client_address: String::new(),
            secret: Secret::from_text("one node"),
            tls: None,
            clock: Default::default(),
            node: Default::default(),
            limits: Default::default(),
            traces: None,
            version: "test".into(),
        };
        let gateways = |_| -> Vec<Box<dyn runtime::Gateway>> {
            let password = Some(PASSWORD.into());
            vec![Box::new(Resp::new(resp::Options { password, ..Default::default() }))]
        };
        Alone { server: runtime::start(options, gateways).unwrap(), _folder: folder }
    }

    fn inside(&self, password: &str) -> Cluster {
        let login = Some(Command::read(["AUTH", password]));
        self.server
            .cluster()
            .handle(0, Settings { login, timeout: PATIENCE, ..Settings::default() })
    }

    fn options(&self, password: &str) -> Options {
        let options = Options::new([self.server.client_addresses()[0].to_string()]);
        Options { password: Some(password.into()), timeout: PATIENCE, ..options }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_a_nodes_process() {
    let node = Alone::start("inside");
    promises(node.inside(PASSWORD), node.inside("another"), node).await;
}

/// On one thread, so that a call that blocked would stop all others.
#[tokio::test]
async fn over_sockets() {
    let node = Alone::start("sockets");
    let connect = |password| client::connect(node.options(password));
    promises(connect(PASSWORD), connect("another"), node).await;
}

async fn promises(cluster: Cluster, stranger: Cluster, node: Alone) {
    let (clock, end) = (cluster.clone(), cluster.now() + Duration::from_secs(1));
    let trial = layer::trial::run(cluster.clone(), "1", move || clock.now() < end);
    let tally = cluster.within(4 * PATIENCE, trial).await.expect("it ends").unwrap();
    assert!(tally.served >= 4 && tally.watched == tally.served, "{tally:?}");
    ranges_are_in_order_and_show_own_writes(&cluster).await;
    what_was_read_and_changed_starts_over(&cluster).await;
    shards_are_written_together(&cluster).await;
    a_lost_fence_refuses(&cluster).await;
    a_dropped_wait_loses_nothing(&cluster).await;
    mistakes_are_told_apart(&cluster).await;
    assert!(matches!(stranger.get("k").await, Err(Error::Denied { .. })));
    assert!(matches!(stranger.range(&Range::prefix("")).await, Err(Error::Denied { .. })));
    only_what_had_left_is_unknown(&cluster, node).await;
}

async fn say(cluster: &Cluster, line: &str) -> Value {
    cluster.call(&Command::write(line.split(' '))).await.unwrap()
}

fn names(pairs: Vec<(Bytes, Bytes)>) -> Vec<Bytes> {
    pairs.into_iter().map(|(key, _)| key).collect()
}

fn code<T: std::fmt::Debug>(result: Result<T, Error>) -> String {
    match result {
        Err(Error::Refused { code, .. }) => code,
        other => panic!("not refused: {other:?}"),
    }
}

async fn ranges_are_in_order_and_show_own_writes(cluster: &Cluster) {
    say(cluster, "UNDERPIN.BUCKET CREATE sorted ORDERED").await;
    for bucket in [cluster, &cluster.bucket("sorted")] {
        say(bucket, "MSET r*4 x r*1 x r*3 x r*5 x rr x").await;
        say(bucket, "RPUSH r*2 x").await;
        let read = async |range: Range| names(bucket.range(&range).await.unwrap());
        assert_eq!(read(Range::prefix("r*").limit(2)).await, ["r*1", "r*3"]);
        assert_eq!(read(Range::prefix("r*").after("r*3")).await, ["r*4", "r*5"]);
        assert_eq!(read(Range::between("r*3", "r*5")).await, ["r*3", "r*4"]);
        assert!(read(Range::between("z", "a")).await.is_empty());
    }
    let large = &Bytes::from(vec![7; 1 << 20]);
    let seen = cluster.transact(|mut transaction| async move {
        transaction.delete("r*1");
        transaction.delete("r*3");
        transaction.set("r*0", large);
        assert_eq!(transaction.get("r*1").await?, None);
        transaction.range(&Range::prefix("r*").limit(2)).await
    });
    assert_eq!(names(seen.await.unwrap()), ["r*0", "r*4"]);
    assert!(cluster.get("r*0").await.unwrap().as_ref() == Some(large));
}

async fn what_was_read_and_changed_starts_over(cluster: &Cluster) {
    let cases =
        [("SET key 1", 2), ("SET in:new 1", 2), ("RPUSH list 1", 2), ("SET elsewhere 1", 1)];
    for ((meddling, expected), fails) in cases.into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        let mut tries = 0;
        let result = cluster.transact(|mut transaction| {
            tries += 1;
            async move {
                transaction.get("key").await?;
                transaction.range(&Range::prefix("in:")).await?;
                transaction.read("list", &Command::read(["LLEN", "list"])).await?;
                if tries == 1 {
                    say(cluster, meddling).await;
                }
                transaction.write(Command::write(["INCR", "took"]));
                if fails { Err(Error::refused("MINE no")) } else { Ok(()) }
            }
        });
        assert_eq!((result.await.is_err(), tries), (fails, expected), "{meddling}");
    }
    assert_eq!(cluster.get("took").await.unwrap().unwrap(), "4");
}

async fn shards_are_written_together(cluster: &Cluster) {
    say(cluster, "UNDERPIN.BUCKET CREATE spread SHARDS 4").await;
    let spread = cluster.bucket("spread");
    let leave = |guest: u64| {
        let spread = spread.clone();
        cluster.spawn(async move { layer::office::leave(&spread, &guest.to_string()).await })
    };
    for task in (0..8).map(leave).collect::<Vec<_>>() {
        task.await.unwrap();
    }
    assert_eq!(spread.get("served").await.unwrap().unwrap(), "8");
    assert_eq!(cluster.get("served").await, Ok(None));
}

async fn a_lost_fence_refuses(cluster: &Cluster) {
    let grant = say(cluster, "LOCK.ACQUIRE l me 600000").await;
    let fence = grant.items().unwrap()[0].integer().unwrap() as u64;
    let write = |value: &'static str| {
        cluster.transact(move |mut transaction| async move {
            transaction.fenced("l", fence);
            transaction.set("fenced", value);
            Ok(())
        })
    };
    write("held").await.unwrap();
    say(cluster, "LOCK.RELEASE l me").await;
    assert_eq!(code(write("lost").await), "FENCED");
    assert_eq!(cluster.get("fenced").await.unwrap().unwrap(), "held");
}

async fn a_dropped_wait_loses_nothing(cluster: &Cluster) {
    let mut watch = cluster.watch(Watched::key("w")).await.unwrap();
    let mut other = cluster.watch_after(Watched::key("w"), watch.version());
    assert_eq!(cluster.within(Duration::from_millis(20), watch.wait(Duration::MAX)).await, None);
    assert_eq!(say(cluster, "INCR w").await, Value::Integer(1));
    let seen = watch.wait(PATIENCE).await.unwrap();
    assert_eq!(seen.changes[0].value.as_ref().unwrap(), "1");
    assert_eq!(other.wait(PATIENCE).await, Ok(seen));
}

async fn mistakes_are_told_apart(cluster: &Cluster) {
    let beside = |line: &'static str| {
        cluster.transact(move |mut transaction| async move {
            transaction.set("beside", line);
            transaction.write(Command::write(line.split(' ')));
            Ok(())
        })
    };
    assert_eq!(code(cluster.call(&Command::read(["select", "1"])).await), "ERR");
    assert_eq!(code(beside("EXEC").await), "ERR");
    assert_eq!(code(beside("NOSUCH command").await), "ERR");
    assert_eq!(
        code(cluster.transact(|mut it| async move { it.get("list").await }).await),
        "WRONGTYPE"
    );
    let too_large = cluster.transact(|mut transaction| async move {
        transaction.set("beside", "too large");
        transaction.set("large", vec![0; 17 << 20]);
        Ok(())
    });
    assert_eq!(code(too_large.await), "ERR");
    assert_eq!(cluster.get("beside").await, Ok(None));
    assert!(matches!(beside("INCR list").await, Err(Error::Unknown { .. })));
    assert_eq!(cluster.get("beside").await.unwrap().unwrap(), "INCR list");
}

async fn only_what_had_left_is_unknown(cluster: &Cluster, node: Alone) {
    say(cluster, "LOCK.ACQUIRE l first 600000").await;
    let (other, words) = (cluster.clone(), "LOCK.ACQUIRE l second 1000 WAIT 600000".split(' '));
    let waiting = cluster.spawn(async move { other.call(&Command::write(words)).await });
    while say(cluster, "LOCK.SHOW l").await.get("waiting") == Some(&Value::Array(Vec::new())) {}
    drop(node);
    assert!(matches!(waiting.await, Err(Error::Unknown { .. })));
    let hasty = cluster.with_timeout(Duration::from_millis(50));
    let late = hasty.call(&Command::write(["INCR", "w"])).await;
    assert!(matches!(late, Err(Error::NotDone { .. })), "{late:?}");
}

/// To EXEC such a key has not changed if it is gone again by then.
#[tokio::test]
async fn a_key_that_is_made_right_after_its_watch_is_not_read() {
    struct Meddled(Client, Values);
    impl Ask for Meddled {
        async fn ask(&mut self, commands: &[Command]) -> Result<Answers, Error> {
            let mut answers = Vec::new();
            for command in commands {
                answers.push(self.0.call(command));
                if command.words()[0] == "WATCH" {
                    self.0.call(&Command::write(["SET", "k", "fleeting"]))?;
                }
            }
            Ok(answers)
        }
        fn known(&mut self) -> &mut Values {
            &mut self.1
        }
        fn overtaken(&mut self) -> Error {
            steps::conflict()
        }
    }
    let node = Alone::start("fleeting");
    let mut meddled = Meddled(Client::new(node.options(PASSWORD)), Values::new());
    assert_eq!(code(steps::get(&mut meddled, "k".into()).await), "CONFLICT");
}
