//! Two-step sagas on three nodes, beside a coordinator that keeps its state in one PostgreSQL.
//!
//! That coordinator is the load generator itself. It makes the commits that DTM makes for a saga,
//! and calls the same participant in between, but it receives no request.

use crate::closed_loop::{self, Client, Speed};
use crate::options::Timed as Options;
use crate::plain_http::{self, Connection};
use crate::services::Rounds;
use crate::spread::Spread;
use crate::{machine, run};
use serde_json::json;
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use std::{io, thread};
use tokio_postgres::NoTls;
use underpin_e2e::cluster::{self, Servers};
use underpin_e2e::database::{Database, Kind};
use underpin_e2e::place;

const CLIENTS: usize = 64;
const TABLES: &str = "
    CREATE TABLE transactions (gid text PRIMARY KEY, status text, due timestamptz);
    CREATE INDEX ON transactions (status, due);
    CREATE TABLE branches (gid text, branch int, op text, url text, status text,
        PRIMARY KEY (gid, branch, op))";
const BEGIN: &str = "
    WITH begun AS (INSERT INTO transactions VALUES ($1, 'submitted', now() + interval '10 s'))
    INSERT INTO branches SELECT $1, branch, op, $2, 'prepared'
    FROM generate_series(1, 2) branch, unnest(ARRAY['action', 'compensate']) op";
const STEP: &str =
    "UPDATE branches SET status = 'succeed' WHERE gid = $1 AND branch = $2 AND op = 'action'";
const END: &str = "UPDATE transactions SET status = 'succeed' WHERE gid = $1";

static LAST_GID: AtomicU64 = AtomicU64::new(0);

/// Measures both. Then it compares a cluster in which `UNDERPIN_WAITING` transactions wait with a
/// new one.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let time = Duration::from_secs(options.seconds as u64);
    let participant = plain_http::participant()?;
    let fresh = || sagas(&coordinators(), participant, time);
    let rounds = closed_loop::in_turns(options.rounds, |ours| match ours {
        true => fresh(),
        false => in_postgres(participant, time),
    })?;
    let mut page = format!(
        "# Sagas\n\n{CLIENTS} clients each run one two-step saga after another, with a participant \
         that does nothing. Underpin has three nodes, and PostgreSQL is one server. Cells show the \
         median [lowest–highest] of {} rounds. Processor time is that of all servers.\n\n{}",
        options.rounds,
        table(["Underpin", "PostgreSQL"], &rounds),
    );
    let waiting = place::number("UNDERPIN_WAITING", 1_000_000);
    if waiting > 0 {
        let (servers, mut peaks) = (coordinators(), Vec::new());
        for _ in 0..4 {
            prepare(&servers, waiting / 4)?;
            let peak = machine::peak_memory(&servers.ids()).into_iter().max().unwrap_or(0);
            peaks.push((peak >> 20).to_string());
        }
        let rounds = closed_loop::in_turns(options.rounds, |is_full| match is_full {
            true => sagas(&servers, participant, time),
            false => fresh(),
        })?;
        let _ = write!(
            page,
            "## With {waiting} transactions waiting\n\n{}After each quarter of them was begun, the \
             highest peak memory of a node was {} MiB.\n\n",
            table(["with them", "a new cluster"], &rounds),
            peaks.join(", "),
        );
    }
    run::publish(&folder, page)
}

/// Sagas a second, beside PostgreSQL.
pub fn headline(options: &Options) -> io::Result<Rounds> {
    let time = Duration::from_secs(options.seconds as u64);
    let participant = plain_http::participant()?;
    closed_loop::in_turns(options.rounds, |ours| match ours {
        true => Ok(sagas(&coordinators(), participant, time)?.rate),
        false => Ok(in_postgres(participant, time)?.rate),
    })
}

fn table([one, other]: [&str; 2], rounds: &[[Speed; 2]]) -> String {
    let [one_us, other_us] = [0, 1]
        .map(|side| Spread::of(rounds.iter().map(|it| it[side].server_us)).unwrap_or_default());
    format!(
        "| {one}, sagas/s | {other}, sagas/s | ratio | {one}, p99 ms | {other}, p99 ms | \
         {one}, µs a saga | {other}, µs a saga |\n|{}\n| {} | {one_us:.0} | {other_us:.0} |\n\n",
        " --- |".repeat(7),
        closed_loop::cells(rounds, 1.0),
    )
}

fn coordinators() -> Servers {
    let servers = Servers::formatted(3).set("coordinator.allowed_hosts=127.0.0.1").started();
    cluster::registered(&servers);
    servers
}

/// A new id. Like the ids of real clients, it is spread over the key space.
fn gid() -> String {
    format!("{:016x}", LAST_GID.fetch_add(1, Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn sagas(servers: &Servers, participant: SocketAddr, time: Duration) -> io::Result<Speed> {
    let url = format!("http://{participant}/");
    let step = &json!({"action": url, "compensate": url});
    let client = |number: usize| {
        let mut connection = Connection::open(servers.http(number % 3))?;
        Ok(Box::new(move || {
            let saga = json!({
                "gid": gid(), "trans_type": "saga", "wait_result": true,
                "steps": [step, step], "payloads": ["{}", "{}"],
            });
            connection.post("/api/dtmsvr/submit", &saga.to_string()).map(drop)
        }) as Client)
    };
    closed_loop::measure((0..CLIENTS).map(client).collect::<io::Result<_>>()?, time, &servers.ids())
}

/// Begins TCC transactions that wait a day for their decision.
fn prepare(servers: &Servers, count: u64) -> io::Result<()> {
    let client = |address| {
        let mut connection = Connection::open(address)?;
        (0..count.div_ceil(CLIENTS as u64)).try_for_each(|_| {
            let body = json!({"gid": gid(), "trans_type": "tcc", "timeout_to_fail": 86_400});
            let mut post = || connection.post("/api/dtmsvr/prepare", &body.to_string());
            // A shard that is being split may ask for a retry.
            post().or_else(|_| post()).map(drop)
        })
    };
    thread::scope(|scope| {
        let addresses = (0..CLIENTS).map(|number| servers.http(number % 3));
        let threads: Vec<_> = addresses.map(|it| scope.spawn(move || client(it))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("a client's thread"))
    })
}

fn in_postgres(participant: SocketAddr, time: Duration) -> io::Result<Speed> {
    let (database, url) = (Database::start(Kind::Postgres), &format!("http://{participant}/"));
    let client = |number: usize| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let prepared = runtime.block_on(async {
            let (db, driver) = tokio_postgres::connect(&database.url(), NoTls).await?;
            tokio::spawn(async { drop(driver.await) });
            db.batch_execute(if number == 0 { TABLES } else { "" }).await?;
            let statements =
                (db.prepare(BEGIN).await?, db.prepare(STEP).await?, db.prepare(END).await?);
            Ok::<_, tokio_postgres::Error>((db, statements))
        });
        let (db, (begin, step, end)) = prepared.map_err(io::Error::other)?;
        let mut connection = Connection::open(participant)?;
        Ok(Box::new(move || {
            let gid = gid();
            runtime.block_on(db.execute(&begin, &[&gid, url])).map_err(io::Error::other)?;
            for branch in [1_i32, 2] {
                connection.post("/", "{}")?;
                runtime.block_on(db.execute(&step, &[&gid, &branch])).map_err(io::Error::other)?;
            }
            runtime.block_on(db.execute(&end, &[&gid])).map(drop).map_err(io::Error::other)
        }) as Client)
    };
    let clients = (0..CLIENTS).map(client).collect::<io::Result<_>>()?;
    closed_loop::measure(clients, time, &machine::family(database.process.id()))
}
