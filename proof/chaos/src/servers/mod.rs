//! Servers of some kind, each a process in its node's namespace.

pub mod etcd;
pub mod redis;
pub mod underpin;

use crate::connection::Connection;
use crate::net::Net;
use crate::options::Kind;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use underpin_e2e::process::Process;

/// Where a cluster is: its network and its files. Nodes are counted from 0.
#[derive(Debug)]
pub struct Place {
    /// Everything that is kept of a run.
    pub folder: PathBuf,
    /// Its network.
    pub net: Net,
    /// How many nodes.
    pub nodes: usize,
    /// Whether each node's data lie on a small disk of their own.
    pub small_disks: bool,
}

impl Place {
    /// A node's folder: its configuration, its data, its log.
    pub fn home(&self, node: usize) -> PathBuf {
        self.folder.join(format!("node{}", node + 1))
    }

    /// What is on a node's disk.
    pub fn disk(&self, node: usize) -> PathBuf {
        self.home(node).join("disk")
    }

    fn make(&self) -> Result<(), String> {
        for node in 0..self.nodes {
            let disk = self.disk(node);
            fs::create_dir_all(&disk).map_err(|error| format!("{}: {error}", disk.display()))?;
            if self.small_disks {
                let tmpfs = ["-t", "tmpfs", "-o", SMALL, "underpin-chaos"];
                crate::sandbox::run(Command::new("mount").args(tmpfs).arg(&disk))?;
            }
        }
        Ok(())
    }

    /// Fills a node's disk to the last byte.
    pub fn fill(&self, node: usize) {
        let filler = File::create(filler(&self.disk(node)));
        let Ok(mut filler) = filler else { return };
        while filler.write_all(&[1; 4096]).is_ok() {}
    }

    /// Gives the room back.
    pub fn empty(&self, node: usize) {
        let _ = fs::remove_file(filler(&self.disk(node)));
    }

    /// What is on the disks, a line a file; they are gone with the servers.
    pub fn files(&self) -> String {
        let mut text = String::new();
        (0..self.nodes).for_each(|node| list(&self.disk(node), &mut text));
        text
    }
}

fn list(folder: &Path, text: &mut String) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(about) if about.is_dir() => list(&entry.path(), text),
            Ok(about) => {
                let _ = writeln!(text, "{:>10} {}", about.len(), entry.path().display());
            }
            Err(_) => {} // It has just been removed.
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        for node in 0..self.nodes {
            if self.small_disks {
                let mut unmount = Command::new("umount");
                let _ = crate::sandbox::run(unmount.arg("--lazy").arg(self.disk(node)));
            }
        }
    }
}

/// A node that is restarted must serve within this.
const RESTART_MAX: Duration = Duration::from_secs(60);

/// A disk of this size fills in a moment.
const SMALL: &str = "size=96m";

fn filler(disk: &Path) -> PathBuf {
    disk.join("filler")
}

/// How the clocks of one node are bent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// The wall clock is ahead by so much.
    pub offset_ms: i64,
    /// The wall clock runs too fast by so many millionths.
    pub rate_ppm: i64,
    /// The monotonic clock runs too fast by so many millionths.
    pub mono_ppm: i64,
}

/// What is special of a kind of server.
pub trait Driver: Send + Sync {
    /// Writes configurations and makes data directories.
    fn prepare(&self, place: &Place) -> Result<(), String>;

    /// What starts a node.
    fn command(&self, place: &Place, node: usize, clock: Clock) -> Command;

    /// Connects to a node.
    fn dial(
        &self,
        place: &Place,
        node: usize,
        patience: Duration,
    ) -> io::Result<Box<dyn Connection>>;

    /// Who leads, as far as can be told.
    fn leader(&self, place: &Place) -> Option<usize>;

    /// Whether a node that serves has also caught up, so that the next may be stopped.
    fn is_ready(&self, _: &Place, _: usize) -> bool {
        true
    }

    /// How each node says that it is, for whoever looks into a violation.
    fn describe(&self, _: &Place) -> String {
        String::new()
    }

    /// Whether all replicas come to hold the same within `limit`; nothing, where that can't be seen.
    fn agree(&self, _: &Place, _: Duration) -> Result<(), String> {
        Ok(())
    }
}

/// What is special of a kind of server.
pub fn driver(kind: Kind) -> Box<dyn Driver> {
    match kind {
        Kind::Underpin => Box::new(underpin::Underpin),
        Kind::Etcd => Box::new(etcd::Etcd),
        Kind::Redis => Box::new(redis::Redis),
    }
}

/// The processes of one cluster.
pub struct Servers<'a> {
    /// Where they are.
    pub place: &'a Place,
    driver: &'a dyn Driver,
    processes: Vec<Option<Process>>,
    frozen: Vec<bool>,
    full: Vec<bool>,
    /// The clocks that nodes are started with.
    pub clocks: Vec<Clock>,
    /// Nodes that ended by themselves, and what they said last.
    deaths: Vec<String>,
}

impl<'a> Servers<'a> {
    /// Makes data directories and starts nothing.
    pub fn prepare(place: &'a Place, driver: &'a dyn Driver) -> Result<Servers<'a>, String> {
        place.make()?;
        driver.prepare(place)?;
        Ok(Servers {
            place,
            driver,
            processes: (0..place.nodes).map(|_| None).collect(),
            frozen: vec![false; place.nodes],
            full: vec![false; place.nodes],
            clocks: vec![Clock::default(); place.nodes],
            deaths: Vec::new(),
        })
    }

    /// Who leads.
    pub fn leader(&self) -> Option<usize> {
        self.driver.leader(self.place)
    }

    /// Starts a node that does not run.
    pub fn start(&mut self, node: usize) {
        if self.processes[node].is_none() {
            let mut command = self.driver.command(self.place, node, self.clocks[node]);
            let log = self.place.home(node).join("log");
            self.processes[node] = Some(Process::start(&mut command, &log));
        }
    }

    /// `kill -9` of these at one moment.
    pub fn kill(&mut self, nodes: &[usize]) {
        self.notice_deaths();
        for node in nodes {
            if let Some(process) = &mut self.processes[*node] {
                process.kill_without_waiting();
            }
        }
        for node in nodes {
            drop(self.processes[*node].take());
            self.frozen[*node] = false;
        }
    }

    /// SIGSTOP, or SIGCONT.
    pub fn freeze(&mut self, node: usize, frozen: bool) {
        if let Some(process) = &self.processes[node]
            && self.frozen[node] != frozen
        {
            process.signal(if frozen { "STOP" } else { "CONT" });
            self.frozen[node] = frozen;
        }
    }

    /// Asks a node to stop in good order, and waits until it has.
    pub fn stop(&mut self, node: usize) {
        if let Some(mut process) = self.processes[node].take() {
            process.signal("TERM");
            process.wait(Duration::from_secs(20));
        }
    }

    /// Stops and starts each node, the next one `calm` after the last has become ready.
    pub fn restart_in_turn(&mut self, calm: Duration) -> Result<(), String> {
        for node in 0..self.place.nodes {
            self.stop(node);
            self.start(node);
            self.ready(RESTART_MAX)?;
            let is_ready = || self.driver.is_ready(self.place, node).then_some(());
            let late = || format!("node {} is not ready {RESTART_MAX:?} after a restart", node + 1);
            underpin_e2e::wait::within(RESTART_MAX, is_ready).ok_or_else(late)?;
            std::thread::sleep(calm);
        }
        Ok(())
    }

    /// Fills a node's disk, or gives the room back.
    pub fn fill(&mut self, node: usize, full: bool) {
        match full {
            true => self.place.fill(node),
            false => self.place.empty(node),
        }
        self.full[node] = full;
    }

    /// Starts and thaws whatever is down or frozen, and gives room back.
    pub fn mend(&mut self) {
        self.notice_deaths();
        for node in 0..self.place.nodes {
            if self.full[node] {
                self.fill(node, false);
            }
            self.freeze(node, false);
            self.start(node);
        }
    }

    /// Waits until every node carries out writes.
    pub fn ready(&mut self, limit: Duration) -> Result<(), String> {
        let until = Instant::now() + limit;
        for node in 0..self.place.nodes {
            while !self.serves(node) {
                self.notice_deaths();
                if let Some(death) = self.deaths.first() {
                    return Err(death.clone());
                }
                if Instant::now() > until {
                    return Err(format!("node {} serves nothing in {limit:?}", node + 1));
                }
                std::thread::sleep(Duration::from_millis(20));
            }
        }
        Ok(())
    }

    fn serves(&self, node: usize) -> bool {
        let patience = Duration::from_secs(2);
        let Ok(mut conn) = self.driver.dial(self.place, node, patience) else { return false };
        let reply = conn.call(&sim::workload::command(&["GET", "chaos:ready"]));
        reply.is_ok_and(|reply| !matches!(reply, wire::resp::Value::Error(_)))
    }

    /// Nodes that ended though nobody ended them.
    pub fn notice_deaths(&mut self) {
        for node in 0..self.place.nodes {
            let ended = self.processes[node].as_mut().and_then(Process::ended);
            if let Some(status) = ended {
                let said = self.processes[node].take().map(|it| it.said()).unwrap_or_default();
                let last: Vec<&str> = said.lines().rev().take(12).collect();
                let last: Vec<&str> = last.into_iter().rev().collect();
                let number = node + 1;
                self.deaths.push(format!(
                    "node {number} ended by itself ({status}):\n    {}",
                    last.join("\n    ")
                ));
            }
        }
    }

    /// What they said when they ended by themselves.
    pub fn deaths(&mut self) -> Vec<String> {
        self.notice_deaths();
        std::mem::take(&mut self.deaths)
    }
}
