//! What a message in a SQL transaction costs and how soon a consumer has it, beside MySQL with an
//! outbox table and `underpin outbox relay`.

use crate::closed_loop::{self, Client, Speed};
use crate::options::Timed as Options;
use crate::plain_http::Connection;
use crate::run;
use crate::spread::Spread;
use crate::sql::connect;
use mysql::prelude::Queryable;
use serde_json::Value;
use std::fmt::Write as _;
use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use underpin_e2e::cluster;
use underpin_e2e::files::succeed;
use underpin_e2e::mysql::MySql;
use underpin_e2e::place::{self, Folder};
use underpin_e2e::process::Process;
use underpin_e2e::sql::SqlServers;
use underpin_e2e::{resp, wait};

const WRITERS: [usize; 2] = [1, 16];
const BODY_BYTES: usize = 256;
/// The commits whose messages are timed, for each of `--seconds`.
const TIMED_COMMITS: usize = 50;
const PATIENCE: Duration = Duration::from_secs(600);

/// A database whose transactions send messages to a topic of one partition.
struct Way {
    name: &'static str,
    topic: &'static str,
    ports: Vec<u16>,
    /// An INSERT of a message up to its values, which are a key and a body.
    insert: &'static str,
    /// Where a writer wakes the relay after its commit.
    wake: Option<SocketAddr>,
    processes: Vec<u32>,
    http: SocketAddr,
    ids: AtomicU64,
    sent: AtomicU64,
}

/// Measures both ways, and writes the tables.
pub fn run(options: &Options) -> io::Result<()> {
    let (folder, logs) = (run::folder(&options.out, &options.name)?, Folder::new("one-commit"));
    let (ours, mysql) = (SqlServers::start(3), MySql::start(1));
    cluster::registered(&ours.servers);
    let (http, resp) = (ours.servers.http(0), ours.servers.address(0));
    let way = |name, topic, ports: Vec<u16>, insert| {
        ours.servers.tell(0, &["topic", "create", topic, "--partitions", "1"]);
        let schema = "CREATE DATABASE shop; CREATE TABLE shop.orders (id BIGINT KEY, body TEXT)";
        connect(ports[0]).query_drop(schema).map_err(io::Error::other)?;
        let (processes, (ids, sent)) = (ours.servers.ids(), Default::default());
        io::Result::Ok(Way { name, topic, ports, insert, wake: None, processes, http, ids, sent })
    };
    let insert = "INSERT INTO underpin_topics.direct (_key, _value) VALUES (";
    let direct = way("Underpin", "direct", ours.ports.clone().collect(), insert)?;
    let insert =
        "INSERT INTO shop.underpin_outbox (topic, message_key, payload) VALUES ('relayed', ";
    let mut relayed = way("MySQL and the relay", "relayed", vec![mysql.address.port()], insert)?;
    let outbox = |verb| {
        let mut command = Command::new(place::underpin());
        command.args(["outbox", verb, &format!("--database=mysql://root@{}/shop", mysql.address)]);
        command
    };
    succeed(&mut outbox("init"));
    let flags = [
        format!("--to=http://{http}/v1/topics/{{topic}}/outbox"),
        format!("--wake=redis://{resp}"),
    ];
    let relay = Process::start(outbox("relay").args(flags), &logs.join("relay"));
    relayed.wake = Some(resp);
    relayed.processes.extend([mysql.process.id(), relay.id()]);
    run::publish(&folder, page(&[direct, relayed], options)?)
}

fn page(ways: &[Way], options: &Options) -> io::Result<String> {
    let mut page = format!(
        "# One commit for a row and a message\n\nA transaction is BEGIN, the INSERT of a row of \
         {BODY_BYTES} bytes, perhaps that of a message of the same size, and COMMIT. Underpin has \
         three nodes. One MySQL, which syncs its commits, has the message in an outbox table; its \
         writers wake the relay, which delivers to the same three nodes. The cost is the rate of \
         plain transactions divided by that of those with a message. The backlog is how long after \
         a round its last message was readable. Cells show the median [lowest–highest] of {} \
         rounds.\n\n| way | writers | plain, commits/s | with a message, commits/s | cost | \
         plain, p99 ms | with a message, p99 ms | longest backlog, ms |\n|{}\n",
        options.rounds,
        " --- |".repeat(8),
    );
    let time = Duration::from_secs(options.seconds as u64);
    for (writers, way) in WRITERS.iter().flat_map(|count| ways.iter().map(move |it| (count, it))) {
        let mut backlog = Duration::ZERO;
        let rounds = closed_loop::in_turns(options.rounds, |is_plain| {
            let speed = way.measure(*writers, !is_plain, time)?;
            backlog = backlog.max(way.await_all(&mut Connection::open(way.http)?));
            Ok(speed)
        })?;
        let (name, cells, backlog) =
            (way.name, closed_loop::cells(&rounds, 1.0), backlog.as_millis());
        let _ = writeln!(page, "| {name} | {writers} | {cells} | {backlog} |");
    }
    let count = TIMED_COMMITS * options.seconds;
    let _ = writeln!(
        page,
        "\nThe delay runs from the answer to COMMIT until a consumer has read the message over \
         HTTP, for {count} transactions of one writer.\n\n| way | delay, ms |\n| --- | --- |"
    );
    for way in ways {
        let _ = writeln!(page, "| {} | {:.1} |", way.name, way.delay(count)?);
    }
    Ok(page)
}

impl Way {
    fn measure(&self, writers: usize, sends: bool, time: Duration) -> io::Result<Speed> {
        let clients = (0..writers).map(|number| self.writer(number, sends));
        closed_loop::measure(clients.collect::<io::Result<_>>()?, time, &self.processes)
    }

    fn writer(&self, number: usize, sends: bool) -> io::Result<Client<'_>> {
        let (mut conn, body) =
            (connect(self.ports[number % self.ports.len()]), "x".repeat(BODY_BYTES));
        let mut relay =
            self.wake.filter(|_| sends).map(|it| resp::Conn::open(it, PATIENCE)).transpose()?;
        Ok(Box::new(move || {
            let id = self.ids.fetch_add(1, Relaxed);
            let row = format!("INSERT INTO shop.orders VALUES ({id}, '{body}')");
            let message = sends.then(|| format!("{}'{id}', '{body}')", self.insert));
            for statement in ["BEGIN", &row].into_iter().chain(message.as_deref()).chain(["COMMIT"])
            {
                conn.query_drop(statement).map_err(io::Error::other)?;
            }
            if let Some(relay) = &mut relay {
                relay.call(&["PUBLISH", "underpin_outbox", ""])?;
            }
            self.sent.fetch_add(sends.into(), Relaxed);
            Ok(())
        }))
    }

    /// How long it takes until the last message that was sent has been read.
    fn await_all(&self, consumer: &mut Connection) -> Duration {
        let (began, topic) = (Instant::now(), self.topic);
        let Some(last) = self.sent.load(Relaxed).checked_sub(1) else { return Duration::ZERO };
        let path = format!("/v1/topics/{topic}/partitions/0/records?offset={last}&wait_ms=5000");
        wait::until("the last message", PATIENCE, || {
            let answer: Value = serde_json::from_str(&consumer.get(&path).ok()?).ok()?;
            answer["records"][0].is_object().then(|| began.elapsed())
        })
    }

    fn delay(&self, commits: usize) -> io::Result<Spread> {
        let (mut write, mut consumer) = (self.writer(0, true)?, Connection::open(self.http)?);
        let timed = |_| write().map(|()| self.await_all(&mut consumer).as_secs_f64() * 1e3);
        let delays = (0..commits).map(timed).collect::<io::Result<Vec<f64>>>()?;
        Ok(Spread::of(delays).unwrap_or_default())
    }
}
