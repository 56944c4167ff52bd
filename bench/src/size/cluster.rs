//! Three nodes under a steady load: a disk is replaced, a node joins, and all restart in turn.

use super::keys::{Keys, PATIENCE, VALUE_BYTES, get, random_bytes};
use super::node::{MEMORY, create_database, metrics};
use super::options::Options;
use super::page::{Page, mib};
use super::watch::{self, beside, joined};
use crate::histogram::Histogram;
use crate::op::Random;
use crate::pace::Schedule;
use crate::sql::{connect, execute, expect, insert};
use std::time::{Duration, Instant};
use std::{fs, io, thread};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::resp::{self, Conn, Outcome, Reply};
use underpin_e2e::{http, place, wait};

/// Of the Redis client, and of the SQL client. Every other request writes.
const REQUESTS_PER_SECOND: f64 = 100.0;
const BUCKET: &str = "sharded";
const MOVES_PATIENCE: Duration = Duration::from_secs(1_800);

/// The servers, and what the clients may read.
struct Nodes {
    servers: Servers,
    first_mysql_port: u16,
    /// In the database 0, and again in the bucket.
    keys: u64,
    rows: u64,
}

/// What the clients have seen in one phase.
#[derive(Default)]
struct Seen {
    redis: Answers,
    sql: Answers,
}

#[derive(Default)]
struct Answers {
    latencies: Histogram,
    errors: u64,
}

/// Adds the figures of each phase to the page as soon as it is over.
pub fn measure(options: &Options, page: &mut Page) -> io::Result<()> {
    let values = options.scaled(5_000_000_000) / VALUE_BYTES;
    let (servers, first_mysql_port) = (Servers::start_of(3, 4).set(MEMORY), place::ports(4));
    // The binlog has every row a second time.
    let mut nodes = Nodes { servers, first_mysql_port, keys: values * 2 / 5, rows: values / 10 };
    // A panic on this thread would keep the nodes' folders, which are too large for that.
    thread::scope(|scope| joined(scope.spawn(|| phases(options, &mut nodes, page))))
}

fn phases(options: &Options, nodes: &mut Nodes, page: &mut Page) -> io::Result<()> {
    (0..3).for_each(|node| nodes.restart(node));
    let keys = nodes.fill()?;
    nodes.until_settled(options)?;
    let mut seen = Seen::default();
    nodes.under_load(0, &mut seen, |_| {
        thread::sleep(2 * options.quiet());
        Ok(())
    })?;
    page.cluster.add("tables of a node, MiB", "calm", Some(mib(nodes.table_bytes(0))));
    seen.report("calm", page);

    nodes.receive(options, ("a disk is replaced", 2), page, |nodes| {
        nodes.servers.kill(2);
        // Deleting it would hold up the syncs of the other nodes, which share its disk.
        let data = nodes.servers.data(2);
        fs::rename(&data, data.with_file_name("lost"))?;
        nodes.servers.bring_back(2, "replace");
        nodes.start(2);
        Ok(())
    })?;
    nodes.receive(options, ("a node joins", 3), page, |nodes| {
        nodes.servers.join_with(0, &["--set", &nodes.mysql_setting(3)]);
        Ok(())
    })?;

    let (column, mut seen) = ("all restart", Seen::default());
    let started = Instant::now();
    for node in 0..4 {
        nodes.under_load((node + 1) % 4, &mut seen, |nodes| {
            nodes.restart(node);
            nodes.rows_visited(node)?;
            // The node takes its share of the leaders back meanwhile.
            thread::sleep(options.quiet());
            Ok(())
        })?;
    }
    page.cluster.add("duration, s", column, Some(started.elapsed().as_secs_f64()));
    let most = |most: u64, node| nodes.rows_visited(node).map(|rows| rows.max(most));
    let visited = (0..4).try_fold(0, most)? as f64;
    page.cluster.add("most rows that a node's scans read", column, Some(visited));
    seen.report(column, page);

    let (mut conn, rows) = (connect(nodes.first_mysql_port + 2), nodes.rows);
    expect(&mut conn, "SELECT COUNT(*), SUM(id) FROM bench.t", &[rows, rows * (rows - 1) / 2])?;
    keys.iter().try_for_each(Keys::check)
}

impl Nodes {
    fn mysql_setting(&self, node: usize) -> String {
        format!("listen.mysql=127.0.0.1:{}", self.first_mysql_port + node as u16)
    }

    fn table_bytes(&self, node: usize) -> u64 {
        watch::disk_bytes(&self.servers.data(node).join("tables/tables"), "")
    }

    /// Scrapes a node, as its monitoring would.
    fn rows_visited(&self, node: usize) -> io::Result<u64> {
        let http = self.servers.http(node);
        let [rows] = metrics(http, ["underpin_rows_visited_total"]);
        rows.ok_or_else(|| io::Error::other(format!("{http} has no metrics")))
    }

    fn start(&mut self, node: usize) {
        self.servers.start_with_setting(node, &self.mysql_setting(node));
        wait::until("a node to be ready", MOVES_PATIENCE, || {
            thread::sleep(watch::OFTEN);
            http::get(self.servers.http(node), "/readyz").ok().filter(|it| it.contains(" 200 "))
        });
    }

    fn restart(&mut self, node: usize) {
        self.servers.process(node).expect("it runs").signal("TERM");
        self.servers.end_of(node);
        self.start(node);
    }

    fn fill(&self) -> io::Result<[Keys; 2]> {
        cluster::registered(&self.servers);
        let address = self.servers.address(0);
        resp::ask_patiently(address, &["UNDERPIN.BUCKET", "CREATE", BUCKET, "SHARDS", "16"]);
        let mut keys = [Keys::new(address, self.keys), Keys::new(address, self.keys)];
        keys[1].database = BUCKET;
        keys.iter().try_for_each(|keys| keys.load().map(drop))?;
        let mut conn = create_database(address, self.first_mysql_port)?;
        execute(&mut conn, "CREATE TABLE t (id BIGINT PRIMARY KEY, n INT, body TEXT)")?;
        let row = |id| {
            let letters = random_bytes(id, VALUE_BYTES).iter().map(|it| char::from(b'a' + it % 26));
            format!("{id}, 0, '{}'", String::from_iter(letters))
        };
        insert(&mut conn, "t", (0..self.rows).map(row)).map(|()| keys)
    }

    /// Waits until no shard has moved and no table file has been written for a while. Returns the
    /// time until the last of that.
    fn until_settled(&self, options: &Options) -> io::Result<Duration> {
        let (started, mut changed, mut before) = (Instant::now(), Instant::now(), Vec::new());
        while changed.elapsed() < options.quiet() {
            if started.elapsed() > MOVES_PATIENCE {
                return Err(io::Error::other(format!("shards move for {MOVES_PATIENCE:?}")));
            }
            thread::sleep(Duration::from_millis(500));
            let shards = resp::ask(self.servers.address(0), &["UNDERPIN.SHARD", "LIST"])?;
            let is_moving = |it: &Reply| it.field("moving").and_then(Reply::number) != Some(0);
            let nodes = 0..self.servers.addresses().len();
            let bytes = Vec::from_iter(nodes.map(|node| self.table_bytes(node)));
            if shards.items().iter().any(is_moving) || bytes != before {
                (changed, before) = (Instant::now(), bytes);
            }
        }
        Ok(changed - started)
    }

    /// Measures how an empty node is filled, which `start` has started.
    fn receive(
        &mut self,
        options: &Options,
        (column, node): (&str, usize),
        page: &mut Page,
        start: impl FnOnce(&mut Nodes) -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut seen, started) = (Seen::default(), Instant::now());
        let took = self.under_load(0, &mut seen, |nodes| {
            start(nodes)?;
            Ok(started.elapsed() + nodes.until_settled(options)?)
        })?;
        let written = watch::written_bytes(self.servers.process(node).expect("it runs").id())?;
        let held = self.table_bytes(node);
        for (row, value) in [
            ("duration, s", took.as_secs_f64()),
            ("tables of a node, MiB", mib(held)),
            ("all that this node wrote, over its tables", written as f64 / held as f64),
        ] {
            page.cluster.add(row, column, Some(value));
        }
        seen.report(column, page);
        Ok(())
    }

    /// Does `work` while a Redis client and a SQL client use another node, `through`.
    fn under_load<T>(
        &mut self,
        through: usize,
        Seen { redis, sql }: &mut Seen,
        work: impl FnOnce(&mut Nodes) -> io::Result<T>,
    ) -> io::Result<T> {
        let (address, keys, rows) = (self.servers.address(through), self.keys, self.rows);
        let mut conns = [Conn::open(address, PATIENCE)?, Conn::open(address, PATIENCE)?];
        conns[1].accepted(&["SELECT", BUCKET]);
        let command = move |number: u64, random: u64| {
            let conn = &mut conns[(number / 2 % 2) as usize];
            let outcome = match number % 2 {
                0 => conn.once(&get(random % keys)),
                _ => conn.once(&["SET", &format!("load:{}", random % 1_000), "value"]),
            };
            match outcome {
                Outcome::Done(_) => Ok(()),
                failed => Err(io::Error::other(failed.to_string())),
            }
        };
        let mut conn = connect(self.first_mysql_port + through as u16);
        let statement = move |number: u64, random: u64| {
            let verb = ["SELECT body FROM bench.t", "UPDATE bench.t SET n = n + 1"];
            let verb = verb[(number % 2) as usize];
            execute(&mut conn, &format!("{verb} WHERE id = {}", random % rows))
        };
        let with_sql = || beside(|is_over| sql.collect(is_over, statement), || work(self));
        Ok(beside(|is_over| redis.collect(is_over, command), with_sql)?.0.0)
    }
}

impl Answers {
    /// Sends requests at a fixed rate, and counts each one's latency from when it was due. `request`
    /// gets its number and a random one.
    fn collect(
        &mut self,
        is_over: &dyn Fn(Duration) -> bool,
        mut request: impl FnMut(u64, u64) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut schedule = Schedule::new(Instant::now(), None, Some(REQUESTS_PER_SECOND));
        let mut random = Random::new(self.latencies.count() + 1);
        while !is_over(schedule.pause(Instant::now()).unwrap_or_default()) {
            let Some(due) = schedule.due(Instant::now()) else { continue };
            schedule.take();
            if let Err(error) = request(self.latencies.count(), random.next()) {
                eprintln!("a client got an error: {error}");
                self.errors += 1;
            }
            self.latencies.add(due.elapsed());
        }
        Ok(())
    }
}

impl Seen {
    fn report(&self, column: &str, page: &mut Page) {
        for (client, Answers { latencies, errors }) in [("Redis", &self.redis), ("SQL", &self.sql)]
        {
            for (row, value) in [
                ("errors", *errors as f64),
                ("p99, ms", latencies.percentile(99.0) as f64 / 1e3),
                ("longest wait, ms", latencies.percentile(100.0) as f64 / 1e3),
            ] {
                page.cluster.add(&format!("{client}: {row}"), column, Some(value));
            }
        }
    }
}
