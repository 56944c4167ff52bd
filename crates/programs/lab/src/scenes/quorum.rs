//! Read and write quorums: a read sees the last write if R + W > N.

use super::{Listing, Request, Setting};
use crate::fault::Action;
use crate::net::Net;
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;
use algorithms::versions::{Dot, Versions};

const COUNTS: &[&str] = &["1", "2", "3", "4", "5"];

pub const LISTING: Listing = Listing {
    id: "quorum",
    group: "Replication",
    title: "R, W and N",
    summary: "A write succeeds when W of N replicas have it, and a read asks until R have \
        answered. If R + W > N, the two groups share a replica, so the read sees the write. The \
        writer is close to n1, and the reader is close to the last replica.",
    hint: "Set W to 1 for stale reads. Set W to 3, and one crash stops all writes.",
    shipped: Some("the version vectors of leaderless buckets"),
    model: Some("the counting of answers; `underpin levels` runs it on whole nodes"),
    settings: &[
        Setting { name: "n", label: "N", choices: &["3", "5"], default: "3" },
        Setting { name: "w", label: "W", choices: COUNTS, default: "2" },
        Setting { name: "r", label: "R", choices: COUNTS, default: "2" },
    ],
    run: |request| request.play(Quorum::new(request)?),
};

const WRITER: Node = 0;
const READER: Node = 1;
const FIRST_REPLICA: Node = 2;
const TIMEOUT: Ms = 1_000;

/// The number in each event is the version that is written, or that a read should find.
enum Event {
    Write(u64),
    Store(u64, Versions),
    Stored(u64),
    WriteTimeout(u64),
    Read(u64),
    Fetch(u64),
    Fetched(u64, Versions),
    ReadTimeout(u64),
}

#[derive(Default)]
struct Quorum {
    write_quorum: usize,
    read_quorum: usize,
    replicas: Vec<Versions>,
    /// The version and the number of answers of the operation that is under way.
    writing: Option<(u64, usize)>,
    reading: Option<(u64, usize, Versions)>,
    writes: Vec<(String, Tone)>,
    reads: Vec<(String, Tone)>,
    stale: Option<String>,
}

fn version(versions: &Versions) -> u64 {
    versions.values().next_back().map_or(0, |(dot, _)| dot.at)
}

impl Quorum {
    fn new(request: &Request) -> Result<Quorum, String> {
        let [n, write_quorum, read_quorum] = ["n", "w", "r"].map(|name| request.number(name));
        if write_quorum.max(read_quorum) > n {
            return Err(format!(
                "W is {write_quorum} and R is {read_quorum}; both must be at most N, which is {n}"
            ));
        }
        let replicas = vec![Versions::default(); n];
        Ok(Quorum { write_quorum, read_quorum, replicas, ..Quorum::default() })
    }

    fn replica_nodes(&self) -> std::ops::Range<Node> {
        FIRST_REPLICA..FIRST_REPLICA + self.replicas.len()
    }

    fn stored(&mut self, v: u64, net: &mut Net<Event>) {
        let Some((_, acks)) = self.writing.as_mut().filter(|it| it.0 == v) else { return };
        *acks += 1;
        if *acks == self.write_quorum {
            net.tell(format!("v{v} has W = {acks} acknowledgements. The writer tells the reader."));
            self.writing = None;
            self.writes.push((format!("v{v}"), Tone::Good));
            net.send(READER, format!("v{v} is written"), Tone::Plain, Event::Read(v));
        }
    }

    fn fetched(&mut self, v: u64, versions: &Versions, net: &mut Net<Event>) {
        let Some((_, answers, merged)) = self.reading.as_mut().filter(|it| it.0 == v) else {
            return;
        };
        *answers += 1;
        merged.merge(versions);
        if *answers == self.read_quorum {
            let seen = version(merged);
            net.tell(format!("The reader has R = {answers} answers, and the newest is v{seen}."));
            if seen < v {
                self.stale = Some(format!("a read returned v{seen} after v{v} was written"));
            }
            self.reads.push((format!("v{seen}"), if seen < v { Tone::Bad } else { Tone::Good }));
            self.reading = None;
        }
    }
}

impl Scene for Quorum {
    type Event = Event;
    const DURATION: Ms = 2_600;
    const STORY: &[Ms] = &[1_150];

    fn places(&self) -> Vec<Place> {
        let gap = 72 / (self.replicas.len() as u8 - 1);
        let replicas = (0..).zip(["n1", "n2", "n3", "n4", "n5"]).take(self.replicas.len());
        let clients = [Place::client("writer", 11, 16), Place::client("reader", 89, 76)];
        let place = |(at, name): (u8, _)| Place::server(name, 50, 10 + at * gap);
        clients.into_iter().chain(replicas.map(place)).collect()
    }

    fn links(&self) -> Vec<(Node, Node)> {
        self.replica_nodes().flat_map(|node| [(WRITER, node), (READER, node)]).collect()
    }

    fn delay(&self, from: Node, to: Node) -> (Ms, Ms) {
        let last = self.replica_nodes().end - 1;
        let distance = match (from, to) {
            (WRITER, FIRST_REPLICA..) => (to - FIRST_REPLICA) * 200,
            (READER, FIRST_REPLICA..) => (last - to) * 20,
            _ => 0,
        };
        (30 + distance as Ms, 38 + distance as Ms)
    }

    fn start(&mut self, net: &mut Net<Event>) {
        let (r, w, n) = (self.read_quorum, self.write_quorum, self.replicas.len());
        let consequence = match r + w > n {
            true => "is more than N, so every read meets a replica that has the last write",
            false => "is not more than N, so a read can miss the last write",
        };
        net.tell(format!("All {n} replicas hold v0. R + W = {} {consequence}.", r + w));
        net.at(50, WRITER, Event::Write(1));
        net.at(1_300, WRITER, Event::Write(2));
    }

    fn story(&self, _: Ms) -> Option<Action> {
        Some(Action::Kill(FIRST_REPLICA + 1))
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        let me = net.name(net.me);
        match event {
            Event::Write(v) => {
                net.tell(format!("The writer sends v{v} to all replicas."));
                let mut versions = Versions::default();
                versions.write(Dot { at: v, actor: 0 }, format!("v{v}").into(), |_, _| true);
                for to in self.replica_nodes() {
                    let store = Event::Store(v, versions.clone());
                    net.send(to, format!("write v{v}"), Tone::Accent, store);
                }
                self.writing = Some((v, 0));
                net.after(TIMEOUT, Event::WriteTimeout(v));
            }
            Event::Store(v, versions) => {
                net.note(format!("{me} stores v{v}."));
                self.replicas[net.me - FIRST_REPLICA].merge(&versions);
                net.send(from, "ack", Tone::Good, Event::Stored(v));
            }
            Event::Stored(v) => self.stored(v, net),
            Event::WriteTimeout(v) => {
                if let Some((_, acks)) = self.writing.take_if(|it| it.0 == v) {
                    net.tell(format!("The write of v{v} fails with {acks} acknowledgements."));
                    self.writes.push((format!("v{v}"), Tone::Warn));
                }
            }
            Event::Read(v) => {
                net.note("The reader asks all replicas.");
                for to in self.replica_nodes() {
                    net.send(to, "read", Tone::Control, Event::Fetch(v));
                }
                self.reading = Some((v, 0, Versions::default()));
                net.after(TIMEOUT / 2, Event::ReadTimeout(v));
            }
            Event::Fetch(v) => {
                let own = self.replicas[net.me - FIRST_REPLICA].clone();
                let (held, tone) = (version(&own), [Tone::Warn, Tone::Good]);
                net.note(format!("{me} answers with v{held}."));
                let tone = tone[usize::from(held >= v)];
                net.send(from, format!("v{held}"), tone, Event::Fetched(v, own));
            }
            Event::Fetched(v, versions) => self.fetched(v, &versions, net),
            Event::ReadTimeout(v) => {
                if let Some((_, answers, _)) = self.reading.take_if(|it| it.0 == v) {
                    net.tell(format!("The read fails with {answers} answers."));
                    self.reads.push(("failed".into(), Tone::Warn));
                }
            }
        }
    }

    fn state(&self, node: Node) -> State {
        let client =
            |role: String, results: &Vec<_>| State::new(role, Tone::Plain).cells(results.clone());
        match node {
            WRITER => client(format!("W = {}", self.write_quorum), &self.writes),
            READER => client(format!("R = {}", self.read_quorum), &self.reads),
            _ => {
                let held = version(&self.replicas[node - FIRST_REPLICA]);
                let tone = [Tone::Plain, Tone::Accent, Tone::Control][held as usize];
                State::new(format!("v{held}"), tone)
            }
        }
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        let done = self.writes.iter().chain(&self.reads).filter(|it| it.1 != Tone::Warn).count();
        vec![
            Check::invariant("A read sees the last successful write", self.stale.clone()),
            Check::goal("Both writes and both reads get a quorum", done == 4),
        ]
    }
}
