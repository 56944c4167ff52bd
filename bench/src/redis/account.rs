//! Where the processor time of a request goes, in Underpin and in Redis.
//!
//! `perf` samples all threads of a server. A sample is assigned by its thread, and by the kernel's
//! functions on its stack or else by the function in which it was taken.

use super::cases::{Case, Length};
use super::{PIPELINES, Server, Subject};
use crate::options::Redis as Options;
use crate::run;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use std::process::{Command, Stdio};
use underpin_e2e::cluster::use_all_memory;
use underpin_e2e::place::Folder;

const HEAD: &str = "# Where the time goes

Microseconds of processor time for a request, on one node with 64 connections. Each column divides \
the measured time by the shares of perf's samples. Redis' rewrite of its log is another process, and \
is not counted.
";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Item {
    Sending,
    Receiving,
    Waking,
    Log,
    Tables,
    Kernel,
    Allocating,
    Parsing,
    Program,
}

const ITEMS: [(Item, &str); 9] = [
    (Item::Sending, "system calls that send replies"),
    (Item::Receiving, "system calls that receive requests"),
    (Item::Waking, "polling, sleeping and waking threads"),
    (Item::Log, "writing and syncing the log"),
    (Item::Tables, "flushes and compaction"),
    (Item::Kernel, "page faults, interrupts and other system calls"),
    (Item::Allocating, "allocating and freeing"),
    (Item::Parsing, "parsing and encoding, in Underpin"),
    (Item::Program, "the rest of the program"),
];

/// Parts of the names of functions. The first line that matches any on a kernel's stack decides.
const IN_KERNEL: [(Item, &[&str]); 4] = [
    (Item::Sending, &["tcp_sendmsg", "sys_sendto", "sock_write_iter"]),
    (Item::Receiving, &["tcp_recvmsg", "sys_recvfrom", "sock_read_iter"]),
    (Item::Waking, &["epoll", "futex", "eventfd", "sched_yield"]),
    (Item::Log, &["fsync", "fdatasync", "file_write_iter"]),
];
const IN_PROGRAM: [(Item, &[&str]); 2] = [
    (Item::Allocating, &["mi_", "__rust_", "memory::reuse", "malloc", "zfree"]),
    (Item::Parsing, &["wire::resp", "resp::reply"]),
];

/// Profiles each case once, and writes the tables.
pub fn run(options: &Options) -> io::Result<()> {
    use_all_memory();
    let folder = run::folder(&options.out, &format!("{}-account", options.name))?;
    let mut page = HEAD.to_owned();
    for case in &options.cases {
        let (mut titles, mut columns) = (String::new(), Vec::new());
        for pipeline in PIPELINES {
            for subject in [Subject::Underpin, Subject::Redis] {
                let _ = write!(titles, " {subject:?}, {pipeline} in flight |");
                columns.push(profile(&Server::start(subject), case, options.length, pipeline)?);
            }
        }
        let _ = writeln!(page, "\n| {} |{titles}\n|{}", case.name, " --- |".repeat(5));
        let mut row = |name: &str, time: &dyn Fn(&BTreeMap<Item, f64>) -> f64| {
            let cells: Vec<String> = columns.iter().map(|it| format!("{:.2}", time(it))).collect();
            let _ = writeln!(page, "| {name} | {} |", cells.join(" | "));
        };
        for (item, name) in ITEMS {
            row(name, &|times| times.get(&item).copied().unwrap_or(0.0));
        }
        row("all", &|times| times.values().sum());
    }
    run::publish(&folder, page + "\n")
}

/// The microseconds of each item for one request.
fn profile(
    server: &Server,
    case: &Case,
    length: Length,
    pipeline: usize,
) -> io::Result<BTreeMap<Item, f64>> {
    let (folder, processes) = (Folder::new("perf"), server.processes());
    let file = folder.join("samples");
    case.fill(server.address(), 0)?;
    // It records for as long as `cat` runs, which is until its input is closed.
    let mut perf = Command::new("perf")
        .args(["record", "-q", "-g", "-i", "-N", "-F", "999", "-e", "cpu-clock", "-p"])
        .args([&processes[0].to_string(), "-o"])
        .arg(&file)
        .arg("cat")
        .stdin(Stdio::piped())
        .spawn()
        .map_err(|error| io::Error::other(format!("perf: {error}; install linux-perf")))?;
    let measured = case.run_for(length, server.address(), pipeline, &processes);
    perf.wait()?;
    let (_, cpu_us) = measured?;
    let script = ["script", "--no-inline", "-F", "comm,ip,sym,dso", "-i"];
    let output = Command::new("perf").args(script).arg(&file).output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let items: Vec<Item> = text.split("\n\n").filter_map(item_of).collect();
    if !items.contains(&Item::Sending) || !items.contains(&Item::Allocating) {
        return Err(io::Error::other(
            "perf has no names of functions; run as root, with CARGO_PROFILE_RELEASE_STRIP=false",
        ));
    }
    let mut times = BTreeMap::new();
    items.iter().for_each(|item| *times.entry(*item).or_default() += cpu_us / items.len() as f64);
    Ok(times)
}

/// Assigns a sample: a line with its thread, and one for each function from the innermost on.
fn item_of(sample: &str) -> Option<Item> {
    let mut lines = sample.trim().lines();
    let (thread, innermost) = (lines.next()?, lines.next()?);
    let find = |table: &[(Item, &[&str])], text: &str| {
        table.iter().find(|(_, names)| names.iter().any(|it| text.contains(it))).map(|it| it.0)
    };
    let item = match innermost.contains("[kernel") {
        true => find(&IN_KERNEL, sample).unwrap_or(Item::Kernel),
        false => find(&IN_PROGRAM, innermost).unwrap_or(Item::Program),
    };
    Some(match thread.trim().split('-').next()? {
        "upkeep" | "compact" => Item::Tables,
        "log" if item != Item::Waking => Item::Log,
        _ => item,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_belongs_to_its_system_call_or_its_thread() {
        let stack = |call| format!("\n\tf1 schedule ([kernel.kallsyms])\n\tf2 {call} ([kernel])");
        for (sample, item) in [
            (format!("log-n1{}", stack("do_futex")), Item::Waking),
            (format!("redis-server{}", stack("do_fsync")), Item::Log),
            (format!("upkeep-n1{}", stack("do_fsync")), Item::Tables),
            (format!("node-n1{}", stack("exc_page_fault")), Item::Kernel),
            ("node-n1\n\t1a mi_free (underpin)".to_owned(), Item::Allocating),
        ] {
            assert_eq!(item_of(&sample), Some(item), "{sample}");
        }
    }
}
