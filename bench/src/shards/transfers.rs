//! Money goes from an account on one shard or server to an account on another; many transfer at once.

use crate::closed_loop::{self, Speed};
use crate::machine;
use std::io;
use std::thread;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};
use tokio_postgres::{Client, NoTls};
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::database::{Database, Kind};
use underpin_e2e::resp::{Conn, Reply};

/// Accounts on each side, and what each has at first.
const ACCOUNTS: u64 = 10_000;
const MONEY: i64 = 1_000;
/// Who transfers at the same time.
pub const TELLERS: usize = 64;
const PATIENCE: Duration = Duration::from_secs(30);
/// The number that clients select the bucket by: the first of the ordered ones.
const BUCKET: &str = "10000";

/// Who keeps the accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bank {
    /// A cluster of one node with two shards.
    Alone,
    /// One of three nodes, each with a copy of both.
    Three,
    /// Two servers of PostgreSQL and `PREPARE TRANSACTION`.
    Postgres,
}

impl Bank {
    pub const ALL: [Bank; 3] = [Bank::Alone, Bank::Three, Bank::Postgres];

    /// On the page.
    pub fn name(self) -> &'static str {
        match self {
            Bank::Alone => "Underpin, 1 node",
            Bank::Three => "Underpin, 3 nodes",
            Bank::Postgres => "PostgreSQL, 2 servers",
        }
    }
}

/// Servers that run.
enum Running {
    Underpin(Servers),
    Postgres([Database; 2]),
}

/// One who transfers.
enum Teller {
    Underpin(Conn),
    Postgres(Box<Pair>),
}

/// A connection to each of two databases, which are asked at the same time.
struct Pair {
    runtime: Runtime,
    clients: [Client; 2],
    /// Names of prepared transactions are the server's, not the connection's.
    name: String,
    count: u64,
}

/// Fresh servers, and so many transfers as there is time for. In the end no money may be gone.
pub fn measure(bank: Bank, each: Duration) -> io::Result<Speed> {
    let running = Running::start(bank)?;
    let client = |number: usize| {
        let mut teller = running.teller(number)?;
        let mut random = number as u64 * 0x9e37_79b9 + 1;
        let mut draw = move || {
            random = random.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
            (random >> 33) % ACCOUNTS
        };
        Ok(Box::new(move || teller.transfer(draw(), draw())) as closed_loop::Client)
    };
    let clients = (0..TELLERS).map(client).collect::<io::Result<_>>()?;
    let speed = closed_loop::measure(clients, each, &running.processes())?;
    running.audit()?;
    Ok(speed)
}

impl Running {
    fn start(bank: Bank) -> io::Result<Running> {
        let nodes = match bank {
            Bank::Alone => 1,
            Bank::Three => 3,
            Bank::Postgres => return databases(),
        };
        let servers = Servers::start(nodes);
        let mut conn = Conn::open(servers.addresses()[0], PATIENCE)?;
        answered(conn.call(&["UNDERPIN.BUCKET", "CREATE", "bank", "ORDERED"])?)?;
        answered(conn.call(&["SELECT", BUCKET])?)?;
        for side in ["a", "b"] {
            for first in (0..ACCOUNTS).step_by(1_000) {
                let accounts =
                    (first..first + 1_000).flat_map(|n| [format!("{side}{n}"), MONEY.to_string()]);
                let words: Vec<String> =
                    [String::from("MSET")].into_iter().chain(accounts).collect();
                answered(conn.call(&words)?)?;
            }
        }
        let shards = conn.call(&["UNDERPIN.SHARD", "LIST"])?;
        let shard = shards.items().first().and_then(|shard| shard.field("shard")?.number());
        let shard = shard.ok_or_else(|| io::Error::other(format!("no shard: {shards:?}")))?;
        answered(conn.call(&["UNDERPIN.SHARD", "SPLIT", &shard.to_string(), "b"])?)?;
        let until = Instant::now() + PATIENCE;
        loop {
            let shards = conn.call(&["UNDERPIN.SHARD", "LIST"])?;
            let ready = |shard: &&Reply| {
                let copies = shard.field("nodes").map_or(0, |nodes| nodes.items().len());
                let led =
                    shard.field("leader").and_then(Reply::number).is_some_and(|node| node > 0);
                led && copies == usize::from(nodes)
            };
            if shards.items().iter().filter(ready).count() == 2 {
                return Ok(Running::Underpin(servers));
            }
            if Instant::now() > until {
                return Err(io::Error::other(format!("it was not split: {shards:?}")));
            }
            thread::sleep(Duration::from_millis(100));
        }
    }

    fn teller(&self, number: usize) -> io::Result<Teller> {
        match self {
            Running::Underpin(servers) => {
                let addresses = servers.addresses();
                let mut conn = Conn::open(addresses[number % addresses.len()], PATIENCE)?;
                answered(conn.call(&["SELECT", BUCKET])?)?;
                Ok(Teller::Underpin(conn))
            }
            Running::Postgres(databases) => Pair::open(databases, number).map(Teller::Postgres),
        }
    }

    fn processes(&self) -> Vec<u32> {
        match self {
            Running::Underpin(servers) => servers.ids(),
            Running::Postgres(databases) => {
                databases.iter().flat_map(|it| machine::family(it.process.id())).collect()
            }
        }
    }

    /// All accounts together have what they had at first.
    fn audit(&self) -> io::Result<()> {
        let total: i64 = match self {
            Running::Underpin(servers) => {
                let mut conn = Conn::open(servers.addresses()[0], PATIENCE)?;
                answered(conn.call(&["SELECT", BUCKET])?)?;
                let accounts = ["a", "b"]
                    .into_iter()
                    .flat_map(|side| (0..ACCOUNTS).map(move |n| format!("{side}{n}")));
                let words: Vec<String> =
                    [String::from("MGET")].into_iter().chain(accounts).collect();
                conn.call(&words)?.items().iter().filter_map(Reply::number).sum()
            }
            Running::Postgres(databases) => {
                let mut pair = Pair::open(databases, TELLERS)?;
                let total = |rows: Vec<tokio_postgres::SimpleQueryMessage>| {
                    rows.iter().find_map(|row| match row {
                        tokio_postgres::SimpleQueryMessage::Row(row) => {
                            row.get(0)?.parse::<i64>().ok()
                        }
                        _ => None,
                    })
                };
                let sums = pair.both(["SELECT sum(money) FROM accounts"; 2].map(String::from))?;
                sums.into_iter().filter_map(total).sum::<i64>()
            }
        };
        let due = 2 * ACCOUNTS as i64 * MONEY;
        let what = || io::Error::other(format!("all accounts have {total}, and had {due}"));
        (total == due).then_some(()).ok_or_else(what)
    }
}

fn databases() -> io::Result<Running> {
    let databases = [0, 1].map(|_| Database::start(Kind::Postgres));
    let setting = format!("ALTER SYSTEM SET max_prepared_transactions = {}", 2 * TELLERS);
    Pair::open(&databases, 0)?.both([setting.clone(), setting])?;
    let databases = databases.map(|mut database| {
        database.kill_and_restart();
        database
    });
    let table = format!(
        "CREATE TABLE accounts (id int PRIMARY KEY, money bigint NOT NULL) WITH (fillfactor = 50);
         INSERT INTO accounts SELECT id, {MONEY} FROM generate_series(0, {}) id;
         VACUUM ANALYZE accounts",
        ACCOUNTS - 1
    );
    let mut pair = Pair::open(&databases, 0)?;
    for statement in table.split(';') {
        pair.both([statement, statement].map(String::from))?;
    }
    Ok(Running::Postgres(databases))
}

impl Teller {
    fn transfer(&mut self, from: u64, to: u64) -> io::Result<()> {
        match self {
            Teller::Underpin(conn) => {
                let (from, to) = (format!("a{from}"), format!("b{to}"));
                let words: [&[&str]; 4] =
                    [&["MULTI"], &["DECRBY", &from, "1"], &["INCRBY", &to, "1"], &["EXEC"]];
                let asked: Vec<u8> =
                    words.into_iter().flat_map(underpin_e2e::resp::encode).collect();
                conn.send_raw(&asked)?;
                (0..4).try_for_each(|_| answered(conn.receive()?))
            }
            Teller::Postgres(pair) => pair.transfer(from, to),
        }
    }
}

impl Pair {
    fn open(databases: &[Database; 2], number: usize) -> io::Result<Box<Pair>> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let connect = |database: &Database| {
            runtime.block_on(async {
                let connected = tokio_postgres::connect(&database.url(), NoTls).await;
                let (client, driver) = connected.map_err(io::Error::other)?;
                tokio::spawn(async { drop(driver.await) });
                Ok::<Client, io::Error>(client)
            })
        };
        let clients = [connect(&databases[0])?, connect(&databases[1])?];
        Ok(Box::new(Pair { runtime, clients, name: format!("t{number}"), count: 0 }))
    }

    fn both(
        &mut self,
        [first, second]: [String; 2],
    ) -> io::Result<[Vec<tokio_postgres::SimpleQueryMessage>; 2]> {
        let [one, other] = &self.clients;
        let asked =
            async { tokio::try_join!(one.simple_query(&first), other.simple_query(&second)) };
        let (one, other) = self.runtime.block_on(asked).map_err(io::Error::other)?;
        Ok([one, other])
    }

    /// Both are prepared, and then both are committed. A coordinator that may die would have to sync its
    /// decision in between; this one does not.
    fn transfer(&mut self, from: u64, to: u64) -> io::Result<()> {
        self.count += 1;
        let name = format!("{}-{}", self.name, self.count);
        let part = |change: &str, id| {
            format!(
                "BEGIN; UPDATE accounts SET money = money {change} 1 WHERE id = {id}; \
                 PREPARE TRANSACTION '{name}'"
            )
        };
        self.both([part("-", from), part("+", to)])?;
        self.both([0, 1].map(|_| format!("COMMIT PREPARED '{name}'"))).map(drop)
    }
}

fn answered(reply: Reply) -> io::Result<()> {
    match reply {
        Reply::Error(text) => Err(io::Error::other(text)),
        Reply::Nil => Err(io::Error::other("it was not done")),
        _ => Ok(()),
    }
}
