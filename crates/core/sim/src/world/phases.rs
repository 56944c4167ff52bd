//! The phases of a run: faults, recovery, and the final checks of replicas and client histories.

use super::World;
use crate::check::{self, bank, counter, expiry, invented, linear, serial, tree};
use crate::marks::Mark;
use crate::workload::ids::NAMES;
use crate::workload::{Client, FinalReader, Histories};
use algorithms::raft;
use api::{Answer, Call, Reply};
use base::time::{MILLISECOND, SECOND};
use base::{Failure, Index};
use node::KV;
use std::collections::BTreeMap;

/// Faults being over, every node must serve writes after this long.
const RECOVERY_NS: u64 = 20 * SECOND;
/// How far shard time may lag behind, by messages that waited for a process that stood still or a link
/// that was cut, and by clocks that drift.
const LAG_NS_MAX: u64 = 8 * SECOND;
/// And whatever is under way must come to an end after this long.
const SETTLING_NS: u64 = 40 * SECOND;

impl World<'_> {
    /// Runs to the end; what was violated, if anything.
    pub fn run(&mut self, fault_ns: u64) -> Option<String> {
        self.run_until(fault_ns, |_| false);
        match self.fault_budget.is_beyond() {
            true => self.check_invented_values(),
            false => self.come_right(fault_ns),
        }
        self.count();
        self.violation.take()
    }

    fn come_right(&mut self, fault_ns: u64) {
        self.run_until(fault_ns + MILLISECOND, |_| false);
        let until = self.now + RECOVERY_NS;
        self.run_until(until, |world| world.clients.iter().all(Client::served));
        self.expect_all("still without service since peace", Client::served);
        let until = self.now + SETTLING_NS;
        self.run_until(until, |world| world.clients.iter().all(Client::finished));
        self.expect_all("still unfinished since peace", Client::finished);
        self.finish_layer(until);
        self.close();
        self.expect_room();
        self.compare_states();
        self.check_histories();
    }

    fn count(&mut self) {
        self.totals.leaders = self.observer.leaders();
        self.totals.time_sources = self.observer.source_counts();
        self.totals.entries = self.observer.entries();
        self.totals.marks.add(&self.observer.marks);
        self.totals.marks.hits(Mark::TimeByAllClocks, self.totals.time_sources[1]);
        self.totals.marks.hits(Mark::TimeByQuorum, self.totals.time_sources[2]);
        self.totals.marks.add(&self.histories.marks);
    }

    fn expect_all(&mut self, what: &str, fine: impl Fn(&Client) -> bool) {
        let late: Vec<usize> =
            (0..self.clients.len()).filter(|number| !fine(&self.clients[*number])).collect();
        if !late.is_empty() {
            let statuses = self.statuses();
            self.violated(format!("clients {late:?} are {what}; {statuses}"));
        }
    }

    /// Every shard on every node, for reports.
    fn statuses(&self) -> String {
        let mut text = String::new();
        for host in &self.hosts {
            let Some(node) = &host.node else {
                text.push_str(&format!("\n    n{} is down", host.number + 1));
                continue;
            };
            for shard in node.status(host.clock.at(self.now)).shards {
                text.push_str(&format!(
                    "\n    n{} {}: {} of term {}, leader {:?}, log from {} to {}, commit {}, applied {}, hash {:x?}",
                    host.number + 1,
                    shard.kind,
                    shard.role,
                    shard.term,
                    shard.leader.map(|leader| leader.0),
                    shard.first,
                    shard.last,
                    shard.commit,
                    shard.applied,
                    shard.hash
                ));
            }
        }
        text
    }

    /// Reads everything once more.
    fn close(&mut self) {
        let random = self.random.clients.fork();
        let closer = Box::new(FinalReader::new(self.profile.registers));
        let closer = Client::new("closer", closer, None, random);
        self.clients.push(closer);
        let number = self.clients.len() - 1;
        self.at(self.now, super::Event::Client { client: number, step: 0 });
        let until = self.now + RECOVERY_NS;
        // Who had no bucket until now begins late.
        self.run_until(until, |world| world.clients.iter().all(Client::finished));
        self.expect_all("still reading what is left", Client::finished);
    }

    /// All replicas hold the same rows at one index. One that was behind may jump over the mark by a
    /// snapshot; then there is another one.
    fn compare_states(&mut self) {
        for _ in 0..10 {
            let Some(index) = self.mark() else { break };
            let until = self.now + 2 * SECOND;
            self.run_until(until, |world| world.hashes_at(index).len() == world.hosts.len());
            let hashes = self.hashes_at(index);
            let first = hashes.values().next();
            if hashes.values().any(|hash| Some(hash) != first) {
                return self.violated(format!("states differ at {index}: {hashes:?}"));
            }
            if hashes.len() == self.hosts.len() {
                return;
            }
        }
        let statuses = self.statuses();
        self.violated(format!("not all replicas reach a hash mark: {statuses}"));
    }

    /// Logs a hash mark; its index.
    fn mark(&mut self) -> Option<Index> {
        for _ in 0..8 {
            self.marked = None;
            let host = self.random.faults.below(self.hosts.len() as u64) as usize;
            self.ask_own(host, Call::HashMark);
            self.run_until(self.now + 3 * SECOND, |world| world.marked.is_some());
            if self.violation.is_some() {
                return None;
            }
            if let Some(index) = self.marked.take().flatten() {
                return Some(index);
            }
        }
        None
    }

    fn hashes_at(&self, index: Index) -> BTreeMap<usize, u64> {
        let at_index = |(host, (at, hash))| (at == index).then_some((host, hash));
        self.hashes().into_iter().filter_map(at_index).collect()
    }

    fn hashes(&self) -> BTreeMap<usize, (Index, u64)> {
        let mut hashes = BTreeMap::new();
        for host in &self.hosts {
            let Some(node) = &host.node else { continue };
            let status = node.status(host.clock.at(self.now));
            let kv = status.shards.iter().find(|shard| shard.shard == KV);
            if let Some(hash) = kv.and_then(|shard| shard.hash) {
                hashes.insert(host.number, hash);
            }
        }
        hashes
    }

    /// An answer to a request of the world itself.
    pub(super) fn own_answer(&mut self, answer: Answer) {
        if let Some(host) = self.faults.replacing.remove(&answer.seq) {
            match answer.result {
                Ok(Reply::Done) => self.replaced(host),
                Ok(Reply::Node(node)) => self.joined(host, node),
                _ => {}
            }
            return;
        }
        self.marked = Some(match answer.result {
            Ok(Reply::Index(index)) => Some(index),
            Err(Failure::Refused(_)) => {
                self.hit(Mark::TransferRefused);
                None
            }
            _ => None,
        });
    }

    fn told(&mut self) -> Histories {
        let mut histories = Histories::default();
        for client in &mut self.clients {
            client.work.report(&mut histories);
        }
        histories
    }

    /// Where nothing is promised, nothing may be made up all the same.
    fn check_invented_values(&mut self) {
        let histories = self.told();
        for (key, ops) in &histories.registers {
            if let Err(wrong) = invented::check(ops, &histories.values) {
                self.violated(format!("register {key}: {wrong}"));
            }
        }
        for (key, ops) in &histories.pipelined {
            let ops: Vec<linear::Op> = ops.iter().map(|(op, _)| *op).collect();
            if let Err(wrong) = invented::check(&ops, &histories.values) {
                self.violated(format!("pipelined {key}: {wrong}"));
            }
        }
        self.histories = histories;
    }

    /// What was asked for without waiting is linearizable too, and in the order of each connection.
    fn check_pipelines(&mut self, histories: &Histories) {
        for (key, ops) in &histories.pipelined {
            match linear::check_in_lines(ops) {
                linear::Verdict::Fine => {}
                linear::Verdict::TooHard => self.totals.unchecked += 1,
                linear::Verdict::Impossible(near) => {
                    let near: Vec<String> = near.iter().map(|op| format!("\n    {op}")).collect();
                    let near = near.concat();
                    self.violated(format!(
                        "pipelined {key} is not linearizable in order near{near}"
                    ));
                }
            }
        }
    }

    fn check_histories(&mut self) {
        if self.violation.is_some() {
            return;
        }
        let mut histories = self.told();
        for (key, ops) in &histories.registers {
            match linear::check(ops) {
                linear::Verdict::Fine => {}
                linear::Verdict::TooHard => self.totals.unchecked += 1,
                linear::Verdict::Impossible(near) => {
                    let near: Vec<String> = near.iter().map(|op| format!("\n    {op}")).collect();
                    let near = near.concat();
                    self.violated(format!("register {key} is not linearizable near{near}"));
                }
            }
        }
        self.check_pipelines(&histories);
        match tree::check(&histories.trees, self.profile.linearizable) {
            Ok(counts) => {
                self.totals.marks.hits(Mark::TreeRead, counts.reads);
                self.totals.marks.hits(Mark::TreePair, counts.pairs);
            }
            Err(wrong) => self.violated(format!("tree: {wrong}")),
        }
        let counters = histories.counters.iter().map(|of| ("counter", of));
        let exact = histories.exact.iter().map(|of| ("counter with sessions", of));
        for (what, (key, (increments, last))) in counters.chain(exact) {
            let Some(last) = last else { continue };
            if let Err(wrong) = counter::check(increments, *last) {
                self.violated(format!("{what} {key}: {wrong}"));
            }
        }
        self.check_expiries(&mut histories);
        self.check_sessions(&histories);
        self.check_levels(&histories);
        match bank::check(&histories.looks) {
            Ok(looks) => self.totals.looks += looks,
            Err(wrong) => self.violated(wrong),
        }
        match serial::check(&histories.transactions) {
            Ok(some) => self.totals.transactions += some,
            Err(wrong) => self.violated(wrong),
        }
        for (kind, history) in &histories.collections {
            match check::collections::check(*kind, history) {
                Ok(some) => self.totals.transactions += some,
                Err(wrong) => self.violated(format!("large collections ({kind:?}): {wrong}")),
            }
        }
        self.totals.walks += histories.walks;
        for ((name, _, strict), taken) in NAMES.into_iter().zip(&histories.ids) {
            match check::ids::check(taken, strict) {
                Ok(ids) => self.totals.ids += ids,
                Err(wrong) => self.violated(format!("ids of {name}: {wrong}")),
            }
        }
        self.histories = histories;
    }

    /// Sessions whose reads are all as strong as can be, and ones that read the nearest replica: these
    /// may be late, but never go back nor see things out of order.
    fn check_sessions(&mut self, histories: &Histories) {
        let verdicts = check::of_sessions(&histories.sessions);
        for (number, (name, verdict)) in verdicts.into_iter().enumerate() {
            match verdict {
                Ok(pairs) => self.totals.session_pairs[number] += pairs,
                Err(wrong) => self.violated(format!("{name}: {wrong}")),
            }
        }
    }

    /// No level's clients have read what it excludes, and strong ones nothing that any does.
    fn check_levels(&mut self, histories: &Histories) {
        let drift_ppm = self.profile.drift_ppm;
        let excluded =
            histories.levels.each_ref().map(|stories| check::levels::excluded(stories, drift_ppm));
        self.totals.excluded = excluded;
        for (level, strong) in excluded[0].into_iter().enumerate() {
            let (name, own) = (check::levels::LEVELS[level].0[0], excluded[level][level]);
            if own + strong > 0 {
                self.violated(format!(
                    "{name} excludes {own} reads at that level and {strong} strong ones"
                ));
            }
        }
    }

    /// Keys that end. A step makes up for a lag; one that no delay explains must come from slow clocks
    /// that a leader had to go by. Where most clocks are set at will it may go anywhere.
    fn check_expiries(&mut self, histories: &mut Histories) {
        let (few, right) = (self.observer.went_by_few_clocks(KV), self.most_clocks_are_right());
        for lifetime in histories.lifetimes.iter_mut().flatten() {
            let until = lifetime.returned.unwrap_or(self.now);
            let lag = self.observer.lag(KV, lifetime.invoked, until);
            let known = right && (lag <= LAG_NS_MAX || !few);
            lifetime.lag_ns = known.then_some(lag.min(LAG_NS_MAX));
        }
        let time = expiry::ShardTime {
            fast_ppm: raft::Options::default().clock_slew_ppm + self.profile.drift_ppm * 101 / 100,
            steps: self.observer.steps(KV),
            ahead_ns: 2 * self.profile.wall_spread_ns,
        };
        for lifetimes in &histories.lifetimes {
            match expiry::check(lifetimes, &time) {
                Ok(checked) => self.totals.ends.add(checked),
                Err(wrong) => self.violated(format!("a key that ends: {wrong}")),
            }
        }
    }
}
