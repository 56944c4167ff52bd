//! Producing to one partition beside one stream of NATS JetStream. Both have three replicas, and
//! sync before they acknowledge.

pub mod producers;

use crate::closed_loop::{self, Client, Speed};
use crate::options::Timed as Options;
use crate::run;
use crate::servers::nats::Nats;
use crate::services::Rounds;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};
use underpin_e2e::cluster::{self, Cluster, Servers};
use underpin_e2e::place::{self, Folder};
use underpin_e2e::resp::Conn;
use underpin_e2e::wait;

const PRODUCERS: usize = 16;
/// The bytes of a message, and how many messages a producer sends at once.
const CASES: [(usize, usize); 4] = [(100, 1), (100, 64), (1024, 1), (1024, 64)];

/// Measures all cases, and writes the table.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let time = Duration::from_secs(options.seconds as u64);
    let mut page = format!(
        "# Topics\n\n{PRODUCERS} producers each send some messages and wait until all are \
         acknowledged. Kafka's protocol carries them as one batch, and that of NATS one by one \
         without waiting. Cells show the median [lowest–highest] of {} rounds.\n\n\
         | bytes | at once | Underpin, messages/s | NATS, messages/s | ratio | Underpin p99, ms | \
         NATS p99, ms | Underpin, MB/s |\n|{}\n",
        options.rounds,
        " --- |".repeat(8)
    );
    let mut peak = 0.0;
    for (bytes, count) in CASES {
        let value = vec![b'x'; bytes];
        let rounds = closed_loop::in_turns(options.rounds, |ours| match ours {
            true => ours_at_peak(count, &value, time),
            false => nats_at_peak(count, &value, time),
        })?;
        peak = rounds.iter().map(|[ours, _]| ours.rate).sum::<f64>() / rounds.len() as f64;
        let (cells, megabytes) =
            (closed_loop::cells(&rounds, count as f64), peak * (count * bytes) as f64 / 1e6);
        let _ = writeln!(page, "| {bytes} | {count} | {cells} | {megabytes:.1} |");
    }
    let [quiet, loaded] = set_latencies(peak / 2.0, time)?;
    let _ = writeln!(
        page,
        "\nThe disk takes {:.0} MB/s when one writer syncs each MiB. The three nodes share it, and \
         each writes a message twice.\n\nThe p99 of `SET` is {quiet:.2} ms in a quiet cluster, and \
         {loaded:.2} ms at half the peak load of the last row.\n",
        synced_megabytes(time)?
    );
    run::publish(&folder, page)
}

/// Small messages a second in batches, beside NATS.
pub fn headline(options: &Options) -> io::Result<Rounds> {
    let ((bytes, count), time) = (CASES[1], Duration::from_secs(options.seconds as u64));
    closed_loop::in_turns(options.rounds, |ours| {
        let at_peak = if ours { ours_at_peak } else { nats_at_peak };
        Ok(at_peak(count, &vec![b'x'; bytes], time)?.rate * count as f64)
    })
}

/// Three nodes with a topic, and the address of the broker that leads it.
fn brokers() -> (Servers, SocketAddr) {
    let (mut servers, first) = (Servers::formatted(3), place::ports(3));
    let address = |node: usize| SocketAddr::from(([127, 0, 0, 1], first + node as u16));
    for node in 0..3 {
        servers = servers.set(&format!("listen.kafka={}", address(node)));
        servers.start(node);
    }
    cluster::ready(&servers);
    cluster::registered(&servers);
    producers::kafka_leader(address(0));
    // By then the partition has elected its leader.
    thread::sleep(Duration::from_secs(2));
    let leader = producers::kafka_leader(address(0));
    (servers, leader)
}

fn ours_at_peak(count: usize, value: &[u8], time: Duration) -> io::Result<Speed> {
    let (servers, leader) = brokers();
    let clients = (0..PRODUCERS).map(|_| producers::kafka(leader, count, value));
    closed_loop::measure(clients.collect::<io::Result<_>>()?, time, &servers.ids())
}

fn nats_at_peak(count: usize, value: &[u8], time: Duration) -> io::Result<Speed> {
    let nats = Nats::start(true);
    let leader = nats.addresses()[nats.leader()];
    let clients = (0..PRODUCERS).map(|_| producers::nats(leader, count, value));
    closed_loop::measure(clients.collect::<io::Result<_>>()?, time, &nats.processes())
}

/// The p99 of one client's `SET`s, without producers and with so many large batches a second.
fn set_latencies(rate: f64, time: Duration) -> io::Result<[f64; 2]> {
    let ((servers, leader), (bytes, count)) = (brokers(), CASES[CASES.len() - 1]);
    let set = || {
        let mut conn = Conn::open(servers.address(cluster::leader(&servers)), wait::READY)?;
        let client: Client = Box::new(move || conn.call(&["SET", "key", "value"]).map(drop));
        Ok::<_, io::Error>(closed_loop::measure(vec![client], time, &[])?.p99_ms)
    };
    let (quiet, is_over) = (set()?, AtomicBool::new(false));
    let produce = || -> io::Result<()> {
        let mut producer = producers::kafka(leader, count, &vec![b'x'; bytes])?;
        let mut due = Instant::now();
        while !is_over.load(Relaxed) {
            producer()?;
            due += Duration::from_secs_f64(PRODUCERS as f64 / rate);
            thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        Ok(())
    };
    thread::scope(|scope| {
        let producers: Vec<_> = (0..PRODUCERS).map(|_| scope.spawn(produce)).collect();
        let loaded = set();
        is_over.store(true, Relaxed);
        producers.into_iter().try_for_each(|it| it.join().expect("a producer's thread"))?;
        Ok([quiet, loaded?])
    })
}

fn synced_megabytes(time: Duration) -> io::Result<f64> {
    let (folder, block) = (Folder::new("disk"), vec![b'x'; 1 << 20]);
    let (mut file, began, mut bytes) = (File::create(folder.join("file"))?, Instant::now(), 0);
    while began.elapsed() < time && bytes < 1 << 30 {
        file.write_all(&block)?;
        file.sync_data()?;
        bytes += block.len();
    }
    Ok(bytes as f64 / 1e6 / began.elapsed().as_secs_f64())
}
