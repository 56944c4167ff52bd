//! One node with ten times as much data as its caches hold, with and without compression.
//!
//! The tables stay in the system's page cache, so this measures the processor time of a cache miss,
//! and not the disk's latency.

use crate::options::Timed as Options;
use crate::redis::cases::{Case, Length, Needs};
use crate::spread::Spread;
use crate::{machine, run};
use std::fmt::Write;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use underpin_e2e::cluster::Servers;
use underpin_e2e::resp::{Conn, Reply};

/// Gives caches of 32 and 16 MiB.
const MEMORY: &str = "storage.memory_bytes=256 MiB";
const KEYS: usize = 1_000_000;
const VALUE_BYTES: usize = 500;

const fn case(name: &'static str, words: &'static str) -> Case {
    Case { name, words, range: KEYS, needs: Needs::Nothing }
}

const CASES: [Case; 3] = [
    case("GET", "GET key:#"),
    case("SETRANGE, which reads the old value", "SETRANGE key:# 0 VALUE"),
    case("SET", "SET key:# VALUE"),
];

/// Loads the data, then reads and writes random keys.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let time = Duration::from_secs(options.seconds as u64);
    let mut page = format!(
        "# Data that exceeds the caches\n\nOne node with 48 MiB of caches holds {KEYS} keys with \
         values of {VALUE_BYTES} bytes, which are generated JSON records. 64 connections use random \
         keys, without pipelines. The tables are in the page cache.\n\n"
    );
    for compression in ["none", "lz4"] {
        let setting = format!("storage.compression={compression}");
        let servers = Servers::formatted(1).set(MEMORY).set(&setting).started();
        let (address, started) = (servers.address(0), Instant::now());
        load(address)?;
        let loaded = KEYS as f64 / started.elapsed().as_secs_f64();
        let tables = servers.data(0).join("tables/tables");
        let sizes = tables.read_dir()?.filter_map(|file| Some(file.ok()?.metadata().ok()?.len()));
        let _ = write!(
            page,
            "## Compression: {compression}\n\nLoading took {loaded:.0} keys a second, and left {} MB \
             of tables.\n\n| | a second | p99, ms | CPU µs |\n| --- | --- | --- | --- |\n",
            sizes.sum::<u64>() / 1_000_000,
        );
        for case in CASES {
            let round = |_| case.run_for(Length::AtLeast(time), address, 1, &servers.ids());
            let rounds = (0..options.rounds).map(round).collect::<io::Result<Vec<_>>>()?;
            let figures = rounds.iter().map(|(it, cpu_us)| [it.rate, it.p99_ms, *cpu_us]);
            let [rate, p99, cpu] = [0, 1, 2]
                .map(|at| Spread::of(figures.clone().map(|it| it[at])).unwrap_or_default());
            let _ = writeln!(page, "| {} | {rate:.0} | {p99:.1} | {cpu:.0} |", case.name);
        }
        let peak = machine::peak_memory(&servers.ids())[0] >> 20;
        let _ = write!(page, "\nThe node's memory peaked at {peak} MiB.\n\n");
    }
    run::publish(&folder, page)
}

fn load(address: SocketAddr) -> io::Result<()> {
    let mut conn = Conn::open(address, Duration::from_secs(60))?;
    for first in (0..KEYS).step_by(200) {
        let pairs = (first..first + 200).flat_map(|key| [format!("key:{key:012}"), record(key)]);
        let words: Vec<String> = ["MSET".to_owned()].into_iter().chain(pairs).collect();
        // A node whose flushes are behind asks for a retry.
        if let Reply::Error(error) = conn.repeated(&words) {
            return Err(io::Error::other(error));
        }
    }
    Ok(())
}

/// Field names that repeat, and contents that do not.
fn record(key: usize) -> String {
    let (mut text, mut number) = (String::from("["), key as u64);
    while text.len() < VALUE_BYTES {
        number = number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let (quantity, price) = (number >> 60, number >> 48);
        let _ =
            write!(text, r#"{{"item":"{number:016x}","quantity":{quantity},"price":{price}}},"#);
    }
    text.truncate(VALUE_BYTES);
    text
}
