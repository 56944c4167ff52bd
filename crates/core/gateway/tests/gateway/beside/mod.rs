//! The same random requests to a real `redis-server` and to ours, whose answers must be the same.
//!
//! Ours is the gateway with a shard in a map behind it: no cluster, so a hundred thousand steps take
//! seconds. What a real cluster adds to it, `e2e` compares.
//!
//! Requests are made from [`forms`](forms::FORMS): every command with all of its options, on few keys
//! that hold all types, with numbers and words that are often wrong. `BESIDE_STEPS` and `BESIDE_SEED`
//! choose the run, `BESIDE_ONLY` the commands whose names begin so, and `BESIDE_ADDRESS` a cluster
//! that runs already, to be compared instead.

#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // It talks to a server that it starts.

mod forms;
mod value;

use crate::host::Host;
use base::{Bytes, ConnId, Random};
use forms::Maker;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use underpin_gateway::resp::Options;
use value::Value;

/// A `redis-server` that ends with the test.
struct Redis {
    client: Client,
    _process: Process,
}

/// A process that ends when this is dropped.
struct Process(Child);

/// A connection to a server.
struct Client {
    stream: TcpStream,
    read: Vec<u8>,
}

impl Redis {
    fn start() -> Redis {
        let free = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = free.local_addr().expect("its address").port();
        // A connection in TIME_WAIT keeps the system from giving the port to another test.
        let client = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
        drop((free.accept().expect("a client"), client, free));
        let process = Command::new("redis-server")
            .args(["--port", &port.to_string(), "--save", "", "--appendonly", "no"])
            .args(["--bind", "127.0.0.1", "--enable-debug-command", "yes"])
            .stdout(Stdio::null())
            .spawn()
            .map(Process)
            .expect("redis-server is installed");
        for _ in 0..100 {
            if let Ok(client) = Client::connect(&format!("127.0.0.1:{port}")) {
                return Redis { client, _process: process };
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        panic!("redis-server does not answer on port {port}");
    }
}

impl Client {
    fn connect(address: &str) -> std::io::Result<Client> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        Ok(Client { stream, read: Vec::new() })
    }

    fn ask(&mut self, request: &[Bytes]) -> Value {
        self.stream.write_all(&bytes_of(request)).expect("it listens");
        let mut buffer = [0; 1 << 16];
        loop {
            if let Some((value, length)) = Value::parse(&self.read) {
                self.read.drain(..length);
                return value;
            }
            let count = self.stream.read(&mut buffer).expect("it answers");
            assert!(count > 0, "the server went away at {request:?}");
            self.read.extend_from_slice(&buffer[..count]);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn bytes_of(request: &[Bytes]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", request.len()).into_bytes();
    for arg in request {
        bytes.extend(format!("${}\r\n", arg.len()).into_bytes());
        bytes.extend_from_slice(arg);
        bytes.extend(b"\r\n");
    }
    bytes
}

const CONN: ConnId = ConnId(1);

/// What is compared with Redis.
enum Ours {
    /// A shard in a map.
    Host(Box<Host>),
    /// A cluster.
    Cluster(Client),
}

impl Ours {
    fn start() -> Ours {
        if let Ok(address) = std::env::var("BESIDE_ADDRESS") {
            return Ours::Cluster(Client::connect(&address).expect("a cluster"));
        }
        let mut host = Host::new(Options::default());
        host.open(CONN);
        Ours::Host(Box::new(host))
    }

    fn ask(&mut self, request: &[Bytes]) -> Value {
        match self {
            Ours::Host(host) => ask_host(host, request),
            Ours::Cluster(client) => client.ask(request),
        }
    }
}

fn ask_host(host: &mut Host, request: &[Bytes]) -> Value {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_nanos() as u64;
    host.at(base::Time { mono: base::Mono(now), wall: base::Wall(now) });
    host.send(CONN, &bytes_of(request));
    host.work();
    let received = host.received(CONN);
    match Value::parse(&received) {
        Some((value, length)) if length == received.len() => value,
        _ => panic!("{}: {:?}", shown(request), String::from_utf8_lossy(&received)),
    }
}

fn shown(request: &[Bytes]) -> String {
    let quoted = |arg: &Bytes| match arg.iter().all(|byte| byte.is_ascii_graphic()) {
        true if !arg.is_empty() => String::from_utf8_lossy(arg).into_owned(),
        _ => format!("\"{}\"", arg.escape_ascii()),
    };
    request.iter().map(quoted).collect::<Vec<_>>().join(" ")
}

fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

fn number(name: &str, otherwise: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(otherwise)
}

#[test]
fn random_requests_have_the_same_answers() {
    let (steps, seed) = (number("BESIDE_STEPS", 20_000), number("BESIDE_SEED", 1));
    let mut redis = Redis::start();
    for three in [false, true] {
        let mut ours = Ours::start();
        ours.ask(&words("FLUSHALL"));
        let redis = &mut redis.client;
        redis.ask(&words("FLUSHALL"));
        if three {
            redis.ask(&words("HELLO 3"));
            ours.ask(&words("HELLO 3"));
        }
        compare(redis, &mut ours, seed + u64::from(three), steps / 2);
    }
}

fn compare(redis: &mut Client, us: &mut Ours, seed: u64, steps: u64) {
    let mut maker = Maker::new(Random::new(seed), seed.is_multiple_of(2));
    let mut different: BTreeMap<String, (usize, String)> = BTreeMap::new();
    let (mut right, mut wrong, mut told) = (0, 0, Vec::new());
    for step in 0..steps {
        let request = maker.next();
        let name = String::from_utf8_lossy(&request[0]).to_ascii_lowercase();
        let theirs = redis.ask(&request);
        told.push(request.clone());
        if let Some(request) = forms::follow(&name, &request, &theirs) {
            let done = us.ask(&request); // What chance took there must go here.
            assert!(!matches!(done, Value::Error(_)), "{}: {done}", shown(&request));
            if name == "dump" {
                // And what we write is read there.
                let ours = us.ask(&[b"DUMP".to_vec().into(), request[1].clone()]);
                let Value::Bulk(payload) = ours else { panic!("{}: {ours}", shown(&request)) };
                let mut back = request.clone();
                back[3] = payload.into();
                let done = redis.ask(&back);
                assert!(!matches!(done, Value::Error(_)), "{}: {done}", shown(&back));
            }
            continue;
        }
        let ours = us.ask(&request);
        match theirs {
            Value::Error(_) => wrong += 1,
            _ => right += 1,
        }
        if forms::same(&request, &name, &theirs, &ours) {
            continue;
        }
        let entry = different.entry(name).or_default();
        entry.0 += 1;
        if entry.0 == 1 {
            // What was told about its keys before.
            let about =
                |earlier: &&Vec<Bytes>| earlier[1..].iter().any(|arg| request[1..].contains(arg));
            let before = told.iter().rev().skip(1).filter(about).take(6);
            let before: Vec<String> = before.map(|earlier| shown(earlier)).collect();
            entry.1 = format!(
                "step {step}: {}\n  theirs {theirs}\n  ours   {ours}\n  after  {}",
                shown(&request),
                before.join(" < ")
            );
        }
        // Both go on from the same.
        redis.ask(&words("FLUSHALL"));
        us.ask(&words("FLUSHALL"));
        told.clear();
    }
    let all: Vec<String> =
        different.iter().map(|(name, (count, first))| format!("{name} {count}: {first}")).collect();
    assert!(all.is_empty(), "seed {seed}:\n{}", all.join("\n"));
    assert!(right > wrong, "most requests must make sense: {right} did, {wrong} did not");
}
