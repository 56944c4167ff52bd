//! Checks the guarantees of leaderless buckets on five servers during a network partition.
//!
//! ```text
//! n1 n2 | n3 n4 n5      both sides write; strong requests are carried out on the right alone
//! n1 x  | n3 n4 n5      with W copies each, W - 1 of the disks that have them are lost meanwhile
//! n1      n3 n4 n5      whole again: nothing acknowledged is missing, and all nodes say the same
//! ```

use crate::connection::Connection;
use crate::net::{Net, between};
use crate::options::Kind;
use crate::servers::{self, Driver, Place, Servers};
use sim::workload::{Outcome, command};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::thread;
use std::time::{Duration, Instant};
use underpin_e2e::place;
use wire::resp::Value;

const NODES: usize = 5;
const LEFT: [usize; 2] = [0, 1];
const RIGHT: [usize; 3] = [2, 3, 4];
/// Sets that members are added to.
const SETS: usize = 8;
/// How long both sides write.
const APART: Duration = Duration::from_secs(8);
const PATIENCE: Duration = Duration::from_secs(2);
/// How long anything may take that must happen.
const LIMIT: Duration = Duration::from_secs(60);

/// With two copies of each write one disk is lost, with three two.
pub fn run() -> Result<(), String> {
    for (write, lost) in [(2, &[1][..]), (3, &[3, 4])] {
        let folder = place::target().join("chaos").join(format!("cut-{write}"));
        let _ = fs::remove_dir_all(&folder);
        let told = Story::new(write, &folder)?.tell(lost);
        println!(
            "W = {write}: {}",
            told.map_err(|why| format!("{why}; see {}", folder.display()))?
        );
        let _ = fs::remove_dir_all(&folder);
    }
    Ok(())
}

struct Story {
    place: Place,
    driver: Box<dyn Driver>,
    write: usize,
}

/// Members that were acknowledged, by set.
type Added = BTreeMap<usize, BTreeSet<String>>;

impl Story {
    fn new(write: usize, folder: &std::path::Path) -> Result<Story, String> {
        let net = Net::make(0, NODES, false)?;
        let place = Place { folder: folder.into(), net, nodes: NODES, small_disks: false };
        Ok(Story { place, driver: servers::driver(Kind::Underpin), write })
    }

    fn tell(&self, lost: &[usize]) -> Result<String, String> {
        let mut servers = Servers::prepare(&self.place, &*self.driver)?;
        (0..NODES).for_each(|node| servers.start(node));
        servers.ready(LIMIT)?;
        let write = self.write.to_string();
        let create = ["UNDERPIN.BUCKET", "CREATE", "carts", "COPIES", "3", "WRITE", &write];
        self.until("the bucket", || self.strong(0, &create).map(drop))?;
        for node in 0..NODES {
            self.until("writes before the cut", || self.ask(node, &["SADD", "set0", "first"]))?;
        }

        self.place.net.cut(&between(&LEFT, &RIGHT))?;
        let added = self.write_apart()?;
        let (left, right) = (of(&added, &LEFT), of(&added, &RIGHT));
        let concurrent = self.write_titles()?;
        servers.kill(lost);
        for node in lost {
            let disk = self.place.disk(*node);
            fs::remove_dir_all(&disk).map_err(|error| format!("{}: {error}", disk.display()))?;
        }
        self.place.net.cut(&BTreeSet::new())?;

        let healed = Instant::now();
        let there: Vec<usize> = (0..NODES).filter(|node| !lost.contains(node)).collect();
        let mut expected = Added::new();
        for (set, member) in added.into_iter().flatten() {
            expected.entry(set).or_default().insert(member);
        }
        for (set, members) in &expected {
            self.until(&format!("set{set} to be whole everywhere"), || {
                self.is_whole(&there, *set, members)
            })?;
        }
        for node in &there {
            self.until("both titles everywhere", || self.has_titles(*node, &concurrent))?;
        }
        if let Some(death) = servers.deaths().into_iter().next() {
            return Err(death);
        }
        Ok(format!(
            "{left} and {right} writes on the two sides of a cut network, {} of 5 disks lost, none of them \
             missing; the same on all nodes {:.1} s after, {} concurrent values kept",
            lost.len(),
            healed.elapsed().as_secs_f64(),
            concurrent.len(),
        ))
    }

    /// Each node is written to for a while; what it acknowledged, by node.
    fn write_apart(&self) -> Result<Vec<Vec<(usize, String)>>, String> {
        // A side that has never heard of the cut still waits for the other.
        let strong = |node| self.strong(node, &["SET", "strong", "x"]);
        self.until("the majority to go on", || strong(RIGHT[0]).map(drop))?;
        let until = Instant::now() + APART;
        let (added, refused) = thread::scope(|scope| {
            let writers: Vec<_> =
                (0..NODES).map(|node| scope.spawn(move || self.write_at(node, until))).collect();
            let mut refused = 0;
            while Instant::now() < until {
                if LEFT.iter().any(|node| strong(*node).is_ok()) {
                    return (Err("a minority carried out a strong write".to_owned()), refused);
                }
                refused += 1;
            }
            let added = writers.into_iter().map(|writer| writer.join().expect("a writer"));
            (Ok(added.collect::<Vec<_>>()), refused)
        });
        let added = added?;
        strong(RIGHT[0])?;
        for (node, added) in added.iter().enumerate() {
            let enough = if LEFT.contains(&node) { LEFT.len() } else { RIGHT.len() };
            if added.is_empty() == (enough >= self.write) {
                let (number, count) = (node + 1, added.len());
                return Err(format!(
                    "n{number} took {count} writes, where {enough} nodes hear each other"
                ));
            }
        }
        if refused == 0 {
            return Err("no strong write was tried on the smaller side".into());
        }
        Ok(added)
    }

    fn write_at(&self, node: usize, until: Instant) -> Vec<(usize, String)> {
        let (mut added, mut conn) = (Vec::new(), None);
        for number in 0.. {
            if Instant::now() >= until {
                break;
            }
            conn = conn.or_else(|| self.open(node).ok());
            let Some(open) = &mut conn else { continue };
            let (set, member) = (number % SETS, format!("n{}-{number}", node + 1));
            match say(&mut **open, &["SADD", &format!("set{set}"), &member]) {
                Ok(_) => added.push((set, member)),
                Err(_) => conn = None,
            }
            thread::sleep(Duration::from_millis(5));
        }
        added
    }

    /// Both sides write the same key, if both can write.
    fn write_titles(&self) -> Result<Vec<String>, String> {
        let sides = [&LEFT[..], &RIGHT].into_iter().filter(|side| side.len() >= self.write);
        let write = |side: &[usize]| {
            let title = format!("of n{}", side[0] + 1);
            self.until("a title", || self.ask(side[0], &["SET", "title", &title]))?;
            Ok(title)
        };
        sides.map(write).collect()
    }

    fn is_whole(
        &self,
        nodes: &[usize],
        set: usize,
        members: &BTreeSet<String>,
    ) -> Result<(), String> {
        let mut seen = BTreeSet::new();
        for node in nodes {
            let Value::Array(there) = self.ask(*node, &["SMEMBERS", &format!("set{set}")])? else {
                return Err("no set".into());
            };
            let there: BTreeSet<String> = there.iter().filter_map(text).collect();
            if let Some(lost) = members.iter().find(|member| !there.contains(*member)) {
                return Err(format!("n{} lacks {lost}", node + 1));
            }
            seen.insert(there);
        }
        if seen.len() == 1 { Ok(()) } else { Err("they differ".into()) }
    }

    fn has_titles(&self, node: usize, titles: &[String]) -> Result<(), String> {
        let shown = self.ask(node, &["UNDERPIN.VERSIONS", "title"])?;
        let Value::Array(parts) = &shown else { return Err(format!("{shown:?}")) };
        let Some(Value::Array(values)) = parts.get(1) else { return Err(format!("{shown:?}")) };
        let mut values: Vec<String> = values.iter().filter_map(text).collect();
        values.sort();
        if values == titles { Ok(()) } else { Err(format!("{values:?}, not {titles:?}")) }
    }

    fn open(&self, node: usize) -> Result<Box<dyn Connection>, String> {
        let conn = self.driver.dial(&self.place, node, PATIENCE);
        let mut conn = conn.map_err(|error| error.to_string())?;
        say(&mut *conn, &["SELECT", "carts"])?;
        Ok(conn)
    }

    /// In the bucket without a leader.
    fn ask(&self, node: usize, words: &[&str]) -> Result<Value, String> {
        say(&mut *self.open(node)?, words)
    }

    /// In the first of the sixteen databases, which have one.
    fn strong(&self, node: usize, words: &[&str]) -> Result<Value, String> {
        let conn = self.driver.dial(&self.place, node, PATIENCE);
        say(&mut *conn.map_err(|error| error.to_string())?, words)
    }

    /// Tries until it is done.
    fn until<T>(
        &self,
        what: &str,
        mut ask: impl FnMut() -> Result<T, String>,
    ) -> Result<T, String> {
        let until = Instant::now() + LIMIT;
        loop {
            match ask() {
                Ok(done) => return Ok(done),
                Err(why) if Instant::now() > until => {
                    let nodes = self.driver.describe(&self.place);
                    return Err(format!("{what}: not within {LIMIT:?}: {why}\n{nodes}"));
                }
                Err(_) => thread::sleep(Duration::from_millis(50)),
            }
        }
    }
}

fn of(added: &[Vec<(usize, String)>], side: &[usize]) -> usize {
    side.iter().map(|node| added[*node].len()).sum()
}

fn text(value: &Value) -> Option<String> {
    value.text().map(str::to_owned)
}

/// Only what was done is fine.
fn say(conn: &mut dyn Connection, words: &[&str]) -> Result<Value, String> {
    let reply = conn.call(&command(words)).map_err(|error| error.to_string())?;
    match Outcome::of(reply) {
        Outcome::Reply(Value::Error(text)) => Err(text.to_string()),
        Outcome::Reply(reply) => Ok(reply),
        Outcome::NotDone => Err("not done".into()),
        Outcome::Unknown => Err("nobody knows whether it was done".into()),
    }
}
