//! S3's API beside MinIO, at equal redundancy. Both sync before they acknowledge.

mod options;
pub mod s3;

pub use options::Options;

use crate::closed_loop::{self, Client, Speed};
use crate::options::Timed;
use crate::servers::minio::{self, Minio};
use crate::services::Rounds;
use crate::spread::Spread;
use crate::zones::Site;
use crate::{machine, run};
use s3::S3;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::Duration;
use std::{io, thread};
use underpin_e2e::files::FileServers;
use underpin_e2e::process::Process;
use underpin_e2e::wait;

/// The number of Underpin's nodes and of MinIO's servers, and the redundancy that both then have.
const SETUPS: [(u16, &str); 2] = [(1, "1"), (3, "2+1")];
const SMALL: Objects = Objects { name: "small", bytes: 4 << 10, stored: 2_000, clients: 16 };
const LARGE: Objects = Objects { name: "large", bytes: 64 << 20, stored: 4, clients: 4 };
const LISTERS: usize = 4;

/// A row of a table.
#[derive(Clone, Copy, Debug)]
enum Case {
    SmallGet,
    List,
    SmallPut,
    LargeGet,
    LargePut,
}

/// The objects of one bucket.
struct Objects {
    name: &'static str,
    bytes: usize,
    /// How many are stored before they are read.
    stored: usize,
    clients: usize,
}

/// Running servers of either kind.
struct Target {
    addresses: Vec<SocketAddr>,
    key: (String, String),
    processes: Vec<u32>,
    time: Duration,
}

/// Measures the cases, and writes the tables.
pub fn run(options: &Options) -> io::Result<()> {
    let Options { timed, setups, cases } = options;
    if setups.iter().any(|(count, _)| *count > 1) {
        minio::prepare_network()?;
    }
    let folder = run::folder(&timed.out, &timed.name)?;
    let mut page = format!(
        "# Files\n\nEach client waits for an answer before its next request: {} for small objects, \
         {} for large ones and {LISTERS} for listings, spread over the servers. Every PUT has a \
         new key. Requests are signed, and bodies are not. Reads come from the page cache. MinIO \
         has as many processes as Underpin has nodes, each with one drive. Cells show \
         the median [lowest–highest] of {} rounds of {} s.\n",
        SMALL.clients, LARGE.clients, timed.rounds, timed.seconds
    );
    for &(count, redundancy) in setups {
        let mut rounds = Vec::new();
        for round in 0..timed.rounds {
            let mut sides = [Vec::new(), Vec::new()];
            for side in [round % 2, 1 - round % 2] {
                sides[side] = match side {
                    0 => measure_underpin(count, redundancy, options)?,
                    _ => measure_minio(count, options)?,
                };
            }
            rounds.push(sides);
        }
        let _ = write!(
            page,
            "\n## Servers: {count}, redundancy: {redundancy}\n\n{}",
            table(cases, &rounds)
        );
    }
    page.push('\n');
    let minio = underpin_e2e::files::minio().display().to_string();
    let version = machine::said(&minio, &["--version"]);
    let _ = writeln!(page, "- MinIO: {}", version.lines().next().unwrap_or_default());
    run::publish(&folder, page)
}

/// Small uploads a second on one node, beside one MinIO.
pub fn headline(timed: &Timed) -> io::Result<Rounds> {
    let (count, redundancy) = SETUPS[0];
    let options = Options { timed: timed.clone(), setups: vec![], cases: vec![Case::SmallPut] };
    closed_loop::in_turns(timed.rounds, |ours| match ours {
        true => Ok(measure_underpin(count, redundancy, &options)?[0].rate),
        false => Ok(measure_minio(count, &options)?[0].rate),
    })
}

fn table(cases: &[Case], rounds: &[[Vec<Speed>; 2]]) -> String {
    let mut table = format!(
        "| case | Underpin | MinIO | ratio | Underpin p99, ms | MinIO p99, ms | \
         Underpin CPU, µs a request | MinIO CPU, µs a request |\n|{}\n",
        " --- |".repeat(8)
    );
    for (case, (_, name, weight)) in cases.iter().map(|it| it.describe()).enumerate() {
        let pairs = Vec::from_iter(rounds.iter().map(|[ours, theirs]| [ours[case], theirs[case]]));
        let [ours, theirs] = [0, 1]
            .map(|side| Spread::of(pairs.iter().map(|it| it[side].server_us)).unwrap_or_default());
        let cells = closed_loop::cells(&pairs, weight);
        let _ = writeln!(table, "| {name} | {cells} | {ours:.0} | {theirs:.0} |");
    }
    table
}

fn measure_underpin(count: u16, redundancy: &str, options: &Options) -> io::Result<Vec<Speed>> {
    let nodes = FileServers::start(count, &format!("redundancy = {redundancy:?}\n"));
    let (addresses, key) = (nodes.addresses(), nodes.key.clone());
    let time = Duration::from_secs(options.timed.seconds as u64);
    Target { addresses, key, processes: nodes.servers.ids(), time }.measure(&options.cases)
}

fn measure_minio(count: u16, options: &Options) -> io::Result<Vec<Speed>> {
    let servers = Minio::start(&Site::Local, count);
    let key = (minio::KEY.0.to_owned(), minio::KEY.1.to_owned());
    let processes = servers.processes.iter().map(Process::id).collect();
    let time = Duration::from_secs(options.timed.seconds as u64);
    Target { addresses: servers.addresses.clone(), key, processes, time }.measure(&options.cases)
}

impl Case {
    const ALL: [Case; 5] =
        [Case::SmallGet, Case::List, Case::SmallPut, Case::LargeGet, Case::LargePut];

    /// Its name on the command line and in the table, and what one request counts as.
    fn describe(self) -> (&'static str, &'static str, f64) {
        match self {
            Case::SmallGet => ("small-get", "GET 4 KiB, requests/s", 1.0),
            Case::List => ("list", "list pages of 1,000, keys/s", 1_000.0),
            Case::SmallPut => ("small-put", "PUT 4 KiB, requests/s", 1.0),
            Case::LargeGet => ("large-get", "GET 64 MiB, MiB/s", 64.0),
            Case::LargePut => ("large-put", "PUT 64 MiB, MiB/s", 64.0),
        }
    }

    fn objects(self) -> &'static Objects {
        match self {
            Case::SmallGet | Case::List | Case::SmallPut => &SMALL,
            Case::LargeGet | Case::LargePut => &LARGE,
        }
    }
}

impl Target {
    fn measure(&self, cases: &[Case]) -> io::Result<Vec<Speed>> {
        let (mut buckets, mut speeds) = (BTreeSet::new(), Vec::new());
        for case in cases {
            let (objects, body) = (case.objects(), content(case.objects().bytes));
            if buckets.insert(objects.name) {
                self.store(objects, &body)?;
            }
            speeds.push(match case {
                Case::SmallGet | Case::LargeGet => self.get(objects)?,
                Case::SmallPut | Case::LargePut => self.put(objects, &body)?,
                Case::List => self.list()?,
            });
        }
        Ok(speeds)
    }

    /// Creates a bucket with the objects that are read.
    fn store(&self, objects: &Objects, body: &[u8]) -> io::Result<()> {
        let Objects { name, stored, clients, .. } = *objects;
        let bucket = &format!("/{name}");
        wait::until("a bucket", wait::READY, || {
            self.connect(0).ok()?.call("PUT", bucket, &[]).ok()
        });
        for client in 0..self.addresses.len() {
            wait::until("every server to take writes", wait::READY, || {
                self.connect(client).ok()?.call("PUT", &format!("{bucket}/0"), &[]).ok()
            });
        }
        let store = |client| {
            let (mut s3, mut keys) = (self.connect(client)?, (client..stored).step_by(clients));
            keys.try_for_each(|key| s3.call("PUT", &format!("{bucket}/{key}"), body).map(drop))
        };
        thread::scope(|scope| {
            let threads = Vec::from_iter((0..clients).map(|it| scope.spawn(move || store(it))));
            threads.into_iter().try_for_each(|thread| thread.join().expect("a client's thread"))
        })
    }

    fn get(&self, objects: &Objects) -> io::Result<Speed> {
        self.run(objects.clients, &|s3, number| {
            let target = format!("/{}/{}", objects.name, number % objects.stored);
            expect(s3.call("GET", &target, &[])? == objects.bytes)
        })
    }

    fn put(&self, objects: &Objects, body: &[u8]) -> io::Result<Speed> {
        self.run(objects.clients, &|s3, number| {
            s3.call("PUT", &format!("/{}/new-{number}", objects.name), body).map(drop)
        })
    }

    /// Every page begins at another key, and is full.
    fn list(&self) -> io::Result<Speed> {
        self.run(LISTERS, &|s3, number| {
            let target = format!("/small?list-type=2&start-after={}", 1_000 + number % 500);
            expect(s3.call("GET", &target, &[])? > 1_000 * 100)
        })
    }

    /// Runs clients. Each request has a number of its own.
    fn run(
        &self,
        clients: usize,
        request: &(dyn Fn(&mut S3, usize) -> io::Result<()> + Sync),
    ) -> io::Result<Speed> {
        let client = |mut number| -> io::Result<Client> {
            let mut s3 = self.connect(number)?;
            Ok(Box::new(move || {
                number += clients;
                request(&mut s3, number)
            }))
        };
        let clients = (0..clients).map(client).collect::<io::Result<_>>()?;
        closed_loop::measure(clients, self.time, &self.processes)
    }

    fn connect(&self, client: usize) -> io::Result<S3> {
        S3::connect(self.addresses[client % self.addresses.len()], &self.key)
    }
}

/// Bytes that do not compress.
fn content(bytes: usize) -> Vec<u8> {
    let step = |it: &u64| Some(it.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    let numbers = std::iter::successors(Some(1), step).map(|it| (it >> 32) as u32);
    numbers.take(bytes / 4).flat_map(u32::to_le_bytes).collect()
}

fn expect(is_complete: bool) -> io::Result<()> {
    if is_complete { Ok(()) } else { Err(io::Error::other("an answer has the wrong length")) }
}
