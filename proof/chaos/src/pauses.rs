//! Measures what each protocol's default client notices of a fault: its longest pause, and its errors.
//!
//! Each fault hits every node or link of three nodes in turn, each time in a new cluster. So the
//! table has the worst case, wherever the leaders and the roles happen to be.

use crate::net::{Net, between};
use crate::options::{Fault, Kind};
use crate::servers::{self, Place, Servers, underpin};
use crate::services::{self, Clients};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::thread::sleep;
use std::time::Duration;
use underpin_e2e::place;

/// The faults that are measured.
pub const FAULTS: [Fault; 5] =
    [Fault::Rolling, Fault::Kill, Fault::Pause, Fault::Isolate, Fault::Link];

const PROTOCOLS: [&str; 7] = ["Redis", "ZooKeeper", "MySQL", "Kafka", "RocketMQ", "S3", "gRPC"];
const NODES: usize = 3;
/// How long a fault lasts. A client that waits for a frozen node pauses about this long.
const HOLD: Duration = Duration::from_secs(10);
/// The calm before a fault and after it.
const CALM: Duration = Duration::from_secs(3);
const UP_MAX: Duration = Duration::from_secs(60);

/// What one protocol's clients have seen of one kind of fault.
#[derive(Default)]
struct Cell {
    pause: Duration,
    errors: BTreeMap<String, u64>,
}

/// Prints the table for all faults, or for one.
pub fn run(only: Option<Fault>) -> Result<(), String> {
    let mut columns = Vec::new();
    for fault in only.map_or(FAULTS.to_vec(), |fault| vec![fault]) {
        let mut cells = PROTOCOLS.map(|_| Cell::default());
        for victim in 0..if fault == Fault::Rolling { 1 } else { NODES } {
            let name = format!("pauses-{}-{}", fault.name(), victim + 1);
            let folder = place::target().join("chaos").join(name);
            let _ = fs::remove_dir_all(&folder);
            let net = Net::make(0, NODES, false)?;
            let place = Place { folder: folder.clone(), net, nodes: NODES, small_disks: false };
            measure(&place, fault, victim, &mut cells)
                .map_err(|why| format!("{why}; see {}", folder.display()))?;
            let _ = fs::remove_dir_all(&folder);
        }
        for (protocol, Cell { pause, errors }) in PROTOCOLS.iter().zip(&cells) {
            eprintln!("{}, {protocol}: {pause:.2?}, errors {errors:?}", fault.name());
        }
        columns.push((fault, cells));
    }
    print!("{}", table(&columns));
    Ok(())
}

fn measure(place: &Place, fault: Fault, victim: usize, cells: &mut [Cell]) -> Result<(), String> {
    let driver = servers::driver(Kind::Underpin);
    let mut servers = Servers::prepare(place, &*driver)?;
    underpin::use_default_storage(place)?;
    (0..NODES).for_each(|node| servers.start(node));
    servers.ready(UP_MAX)?;
    let login = underpin::create_login(place)?;
    let mut clients = PROTOCOLS.map(|name| Clients::start(place, &login, &["pauses.py", name]));
    clients.iter_mut().try_for_each(Clients::await_ready)?;
    sleep(CALM);
    let began = services::now();
    inject(&mut servers, fault, victim)?;
    place.net.cut(&BTreeSet::new())?;
    servers.mend();
    servers.ready(UP_MAX)?;
    sleep(CALM);
    clients.iter_mut().for_each(Clients::make_peace);
    for (clients, cell) in clients.into_iter().zip(cells) {
        let report = clients.report()?;
        if let Some(violation) = report.violations.first() {
            return Err(violation.clone());
        }
        cell.pause = cell.pause.max(report.longest_pause(began));
        for (error, count) in report.errors {
            *cell.errors.entry(error).or_default() += count;
        }
    }
    servers.deaths().into_iter().next().map_or(Ok(()), Err)
}

fn inject(servers: &mut Servers, fault: Fault, victim: usize) -> Result<(), String> {
    let others = [(victim + 1) % NODES, (victim + 2) % NODES];
    match fault {
        Fault::Rolling => return servers.restart_in_turn(CALM),
        Fault::Kill => servers.kill(&[victim]),
        Fault::Pause => servers.freeze(victim, true),
        Fault::Isolate => servers.place.net.cut(&between(&[victim], &others))?,
        Fault::Link => servers.place.net.cut(&between(&[victim], &others[..1]))?,
        other => return Err(format!("the pauses under {} are not measured", other.name())),
    }
    sleep(HOLD);
    Ok(())
}

/// Protocols down, faults across.
fn table(columns: &[(Fault, [Cell; PROTOCOLS.len()])]) -> String {
    let names = Vec::from_iter(columns.iter().map(|(fault, _)| fault.name())).join(" | ");
    let mut text = format!("| protocol | {names} |\n| --- |{}\n", " --- |".repeat(columns.len()));
    for (row, protocol) in PROTOCOLS.iter().enumerate() {
        let _ = write!(text, "| {protocol} |");
        for Cell { pause, errors } in columns.iter().map(|(_, cells)| &cells[row]) {
            let (seconds, errors) = (pause.as_secs_f64(), errors.values().sum::<u64>());
            let _ = write!(text, " {seconds:.2} s, errors: {errors} |");
        }
        text.push('\n');
    }
    text
}
