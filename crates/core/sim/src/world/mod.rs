//! The world itself: one queue of events in true time, and everything that events happen to.
//!
//! Nothing here is concurrent and nothing is real but the node: events come out of the queue in
//! order of time, each changes something and may put further events into the queue. So a seed
//! decides everything, and the same seed is the same run.
//!
//! `hosts` has the machines with their process, disk, tables and clocks, and `links` the network
//! between them. `sockets` has the clients' connections, and `wires` fragments and breaks them.
//! `faults` injects faults, and `observer` checks the invariants after each event.

mod damage;
mod disks;
mod fault_budget;
mod faults;
mod full_disks;
mod growth;
mod helpers;
mod hosts;
mod journals;
mod layer;
mod links;
mod observer;
mod phases;
mod plan;
mod real_tables;
mod scenarios;
mod segments;
mod sockets;
mod targeted_faults;
mod wires;

use crate::check::expiry::ExpiryCounts;
use crate::check::levels::{NO_LEADER, WEAKER};
use crate::clock::HostClock;
use crate::executor::{Executor, Program};
use crate::marks::{Mark, Marks};
use crate::mutant::Mutant;
use crate::profile::{Profile, Steady};
use crate::script::{Kind, Script};
use crate::trace::{Line, Trace};
use crate::violation::Checker;
use crate::workload::{Client, Histories, levels};
use base::time::SECOND;
use base::{Bytes, ClusterId, ConnId, Index, NodeId, Random};
use fault_budget::FaultBudget;
use faults::Faults;
use hosts::{Host, HostInput};
use journals::Journals;
use links::Links;
use node::FetchId;
use observer::Observer;
use plan::Plan;
pub use real_tables::RealTables;
use sockets::Sockets;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::rc::Rc;
use targeted_faults::Injection;
use wires::Wires;

/// The cluster that every world holds.
const CLUSTER: ClusterId = ClusterId(0x5eed);

/// What wires are drawn from is the seed with this.
const WIRES: u64 = 0x7769_7265_7300_0000;
/// The same for those who want ids.
const IDS: u64 = 0x6964_7300_0000_0000;
/// Sets the generator of scenarios apart from all others. Kept scripts are of worlds without scenarios.
const SCENARIOS: u64 = 0x6d69_6e64;
/// And these for a layer.
const LAYERS: u64 = 0x6c61_7965_7273;
/// And these for clients of the tree.
const TREES: u64 = 0x7472_6565;
/// And these for clients that go from node to node.
const TRAVELS: u64 = 0x7472_6176_656c;
/// And these for clients of a bucket without a leader.
const AGREED: u64 = 0x6167_7265_6564;
/// And these for clients whose transactions must fit into one order.
const SERIAL: u64 = 0x7365_7269_616c;
/// And these for clients of a bucket with shards of its own.
const SPREAD: u64 = 0x7370_7265_6164;
/// From this seed on, as many worlds have most of their clients in a bucket with shards of its own.
pub const SHARDED_SEEDS: u64 = 1_000_000_000;
/// From this seed on, as many worlds have busy large collections, which get journals.
pub const COLLECTION_SEEDS: u64 = 2 * SHARDED_SEEDS;

/// How many clients of the tree there are: in one of four worlds some.
fn tree_clients(draw: &mut Random) -> u64 {
    if draw.chance(1, 4) { draw.between(2, 5) } else { 0 }
}

/// Whether the world of a seed has clients of the tree.
pub fn has_trees(seed: u64) -> bool {
    tree_clients(&mut Random::new(seed ^ TREES)) > 0
}

/// Something that happens at a moment of true time. Those of a process name its life, and are void
/// once that is over.
#[derive(Debug)]
enum Event {
    /// A process starts.
    Start {
        host: usize,
    },
    /// The log's sync is over.
    Synced {
        host: usize,
        life: u64,
    },
    /// The log does its housekeeping.
    Maintain {
        host: usize,
        life: u64,
    },
    /// A frozen memtable is written.
    Flushed {
        host: usize,
        life: u64,
    },
    Segments {
        host: usize,
        life: u64,
    },
    /// A question to the tables is answered.
    Fetched {
        host: usize,
        life: u64,
        id: FetchId,
    },
    /// The tables merge.
    Compact {
        host: usize,
        life: u64,
    },
    /// A log on a disk that may be full does its work.
    LogWork {
        host: usize,
        life: u64,
    },
    /// A merge of such tables ends.
    TaskEnds {
        host: usize,
        life: u64,
    },
    /// Tables on such a disk are looked after.
    Upkeep {
        host: usize,
        life: u64,
    },
    /// Those who took the room of disks leave.
    RoomBack {
        fault: u64,
    },
    /// A process tries to connect.
    Dial {
        link: usize,
        life: u64,
    },
    /// The attempt is decided.
    Connect {
        link: usize,
        lives: (u64, u64),
    },
    /// The next message of a link arrives.
    Arrive {
        link: usize,
        epoch: u64,
    },
    /// The sender sees that a link broke.
    NoticeBreak {
        link: usize,
        life: u64,
    },
    /// A link that was blocked for so long gives up.
    GiveUp {
        link: usize,
        epoch: u64,
    },
    /// What a link has held back may go on.
    Unjam {
        link: usize,
    },
    /// A targeted fault is injected.
    Injection(Injection),
    /// A client does its next step.
    Client {
        client: usize,
        step: u64,
    },
    /// The time of one of a layer's tasks has come.
    Layer,
    /// A client's bytes reach its node.
    ToHost {
        conn: ConnId,
        bytes: Bytes,
    },
    /// A node's bytes reach their client.
    ToClient {
        conn: ConnId,
        bytes: Bytes,
    },
    /// A client sees that its connection is gone.
    Hangup {
        conn: ConnId,
    },
    /// The operator looks after a node whose disk is gone.
    Operator {
        host: usize,
    },
    /// A node is to have no votes, or may have some again.
    Drain {
        host: usize,
        draining: bool,
    },
    /// The power fails in the middle of a sync.
    PowerCut {
        host: usize,
        life: u64,
    },
    /// Something goes wrong: what stands in the plan under this number.
    Fault {
        number: usize,
    },
    /// It ends.
    Heal {
        fault: u64,
    },
    /// A leader has few friends from now on.
    Corner {
        host: usize,
    },
    /// The faults are over.
    Peace,
    /// Whatever is looked at now and then.
    Look,
}

#[derive(Debug)]
struct Queued {
    at: u64,
    number: u64,
    event: Event,
}

impl PartialEq for Queued {
    fn eq(&self, other: &Queued) -> bool {
        self.number == other.number
    }
}
impl Eq for Queued {}
impl PartialOrd for Queued {
    fn partial_cmp(&self, other: &Queued) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Queued {
    fn cmp(&self, other: &Queued) -> std::cmp::Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}

/// A generator for each subject.
struct Randoms {
    network: Random,
    disks: Random,
    crashes: Random,
    clocks: Random,
    faults: Random,
    clients: Random,
    nodes: Random,
    wires: Random,
    scenarios: Random,
}

/// What was done, in numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Events.
    pub events: u64,
    /// Turns of nodes.
    pub turns: u64,
    /// Messages between nodes that arrived.
    pub messages: u64,
    /// Starts of processes.
    pub starts: u64,
    /// Faults.
    pub faults: u64,
    /// Terms with a leader, over all shards.
    pub leaders: u64,
    /// Entries that were applied first by some replica.
    pub entries: u64,
    /// Memtables flushed.
    pub flushes: u64,
    /// Questions to tables.
    pub fetches: u64,
    /// Snapshot chunks and other bulk messages that arrived.
    pub bulk: u64,
    /// Requests by outcome: answered, not done, unknown.
    pub outcomes: [u64; 3],
    /// Histories too hard to check.
    pub unchecked: u64,
    /// Leaders who ran on with shard time, who stepped to all clocks, and to a quorum's.
    pub time_sources: [u64; 3],
    /// Pairs of events that each guarantee of sessions had something to say about: read your writes,
    /// monotonic reads, monotonic writes, writes follow reads, sequential.
    pub session_pairs: [u64; 5],
    /// Of the reads at each level, and of those without a leader: how many each level excludes.
    pub excluded: [[usize; WEAKER.len()]; NO_LEADER + 1],
    /// Looks at accounts between which money was moved.
    pub looks: u64,
    /// Transactions that fit into one order.
    pub transactions: u64,
    /// Walks over all keys.
    pub walks: u64,
    /// Ids that clients were given.
    pub ids: u64,
    /// Keys that ended.
    pub ends: ExpiryCounts,
    /// What was seen of all that should be.
    pub marks: Marks,
    /// Nanoseconds of true time.
    pub time_ns: u64,
}

impl Totals {
    /// Adds another run's.
    pub fn add(&mut self, other: &Totals) {
        self.events += other.events;
        self.turns += other.turns;
        self.messages += other.messages;
        self.starts += other.starts;
        self.faults += other.faults;
        self.leaders += other.leaders;
        self.entries += other.entries;
        self.flushes += other.flushes;
        self.fetches += other.fetches;
        self.bulk += other.bulk;
        for (outcome, more) in self.outcomes.iter_mut().zip(other.outcomes) {
            *outcome += more;
        }
        self.unchecked += other.unchecked;
        for (source, more) in self.time_sources.iter_mut().zip(other.time_sources) {
            *source += more;
        }
        for (pairs, more) in self.session_pairs.iter_mut().zip(other.session_pairs) {
            *pairs += more;
        }
        for (reads, more) in self.excluded.iter_mut().flatten().zip(other.excluded.as_flattened()) {
            *reads += more;
        }
        self.looks += other.looks;
        self.transactions += other.transactions;
        self.walks += other.walks;
        self.ids += other.ids;
        self.ends.add(other.ends);
        self.marks.add(&other.marks);
        self.time_ns += other.time_ns;
    }
}

/// What every run is about.
pub(crate) struct Setup<'a> {
    pub seed: u64,
    pub nodes: u64,
    /// How long things go wrong.
    pub fault_ns: u64,
    pub mutant: Option<Mutant>,
    /// Whether the fault budget lets everything happen.
    pub beyond: bool,
    /// Whether the observer's findings count.
    pub watched: bool,
    /// What happens, if that is not to be drawn.
    pub script: Option<&'a Script>,
    /// Real tables to be kept beside the model's.
    pub real: Option<Rc<dyn RealTables>>,
    /// What runs on the handle beside the clients.
    pub layer: Option<Program<'a>>,
    /// The times of syncs and messages, if they are not to be drawn.
    pub steady: Option<Steady>,
}

/// One simulated cluster with its clients.
pub(crate) struct World<'a> {
    now: u64,
    queue: BinaryHeap<Reverse<Queued>>,
    numbered: u64,
    pub profile: Profile,
    mutant: Option<Mutant>,
    random: Randoms,
    hosts: Vec<Host>,
    links: Links,
    sockets: Sockets,
    wires: Option<Wires>,
    real: Option<Rc<dyn RealTables>>,
    clients: Vec<Client>,
    executor: Option<Executor>,
    faults: Faults,
    fault_budget: FaultBudget,
    plan: Plan,
    observer: Observer,
    /// Only a world of large collections has them.
    journals: Option<Journals>,
    pub trace: Trace<'a>,
    pub totals: Totals,
    /// No more faults; clients must get on.
    peace: bool,
    violation: Option<String>,
    /// Who found it.
    pub checker: Checker,
    watched: bool,
    /// The answer to the world's own request.
    marked: Option<Option<Index>>,
    pub histories: Histories,
}

impl<'a> World<'a> {
    pub fn new(setup: &Setup<'_>, reader: Option<&'a mut dyn FnMut(&str)>) -> World<'a> {
        let mut root = Random::new(setup.seed);
        let mut draw = root.fork();
        let luck = setup.script.map_or(0, |script| script.luck);
        if luck > 0 {
            root = Random::new(setup.seed.rotate_left(32) ^ luck);
        }
        let mut random = Randoms {
            network: root.fork(),
            disks: root.fork(),
            crashes: root.fork(),
            clocks: root.fork(),
            faults: root.fork(),
            clients: root.fork(),
            nodes: root.fork(),
            // No fork of the root: worlds are what they were before there were wires.
            wires: Random::new(setup.seed ^ luck.rotate_left(17) ^ WIRES),
            scenarios: Random::new(setup.seed ^ luck.rotate_left(17) ^ SCENARIOS),
        };
        let mut profile = Profile::draw(&mut draw, setup.nodes);
        profile.draw_scenarios(&mut Random::new(setup.seed ^ SCENARIOS).fork());
        let is_sharded = setup.seed / SHARDED_SEEDS == 1;
        if is_sharded {
            profile.suit_shards(&mut Random::new(setup.seed ^ SPREAD).fork());
        }
        let has_collections = setup.seed / SHARDED_SEEDS == COLLECTION_SEEDS / SHARDED_SEEDS;
        if has_collections {
            profile.suit_collections(&mut Random::new(setup.seed ^ SPREAD).fork());
        }
        if let Some(mutant) = setup.mutant {
            mutant.suit(&mut profile);
        }
        if setup.beyond {
            profile.go_beyond();
        }
        if let Some(steady) = setup.steady {
            profile.suit_steady(steady);
        }
        let founders =
            setup.script.map_or_else(|| growth::founders(setup), |script| script.founders);
        if founders > 0 {
            profile.suit_growth(&mut growth::draws(setup.seed));
        }
        let hosts = (0..setup.nodes as usize)
            .map(|number| {
                let drift = random.clocks.below(2 * profile.drift_ppm + 1) as i64;
                let rate = drift - profile.drift_ppm as i64;
                let rate = setup.mutant.map_or(rate, |mutant| mutant.rate(number, rate));
                let offset = random.clocks.below(profile.wall_spread_ns + 1) as i64;
                Host::new(number, HostClock::new(rate, offset), &profile)
            })
            .collect();
        let empty = Script {
            wires: true,
            mutant: setup.mutant,
            beyond: setup.beyond,
            founders,
            until: setup.fault_ns,
            ..Script::empty(Kind::Nodes, setup.seed, setup.nodes)
        };
        let mut plans = root.fork();
        let plan = match setup.script {
            Some(script) => Plan::read(script),
            None => Plan::draw(&mut plans, &profile, empty),
        };
        profile.damages |= plan.damages();
        if plan.fills() {
            profile.suit_full_disks();
        }
        let mut clients = Client::draw_all(&profile, setup.nodes as usize, &mut random.clients);
        let usual = clients.len();
        // Last, so that those of older scripts keep their numbers.
        let mut draw = Random::new(setup.seed ^ WIRES.reverse_bits());
        profile.draw_pipelines(&mut draw);
        let mut wires = Wires::draw(&mut draw).filter(|_| plan.script.wires);
        if setup.mutant.is_some_and(Mutant::is_of_wires) {
            (profile.pipeliners, profile.pipelined) = (2, 2);
            wires = Some(Wires::rough());
        }
        let bytes_max = profile.value_bytes_max;
        let (count, keys) = (profile.pipeliners, profile.pipelined);
        clients.extend(Client::draw_pipelines(count, keys, bytes_max, &mut random.wires));
        let mut draw = Random::new(setup.seed ^ IDS);
        let makers = if draw.chance(1, 8) { draw.between(2, 4) } else { 0 };
        clients.extend(Client::draw_makers(makers, &mut draw));
        let mut draw = Random::new(setup.seed ^ TREES);
        let tree_clients = tree_clients(&mut draw);
        clients.extend(Client::draw_climbers(tree_clients, &mut draw));
        profile.linearizable = draw.chance(1, 2) && !profile.is_steady;
        let mut draw = Random::new(setup.seed ^ TRAVELS);
        let travellers = if draw.chance(1, 3) { draw.between(2, 3) } else { 0 };
        clients.extend(Client::draw_travellers(travellers, &mut draw));
        let mut draw = Random::new(setup.seed ^ AGREED);
        let agreed = if draw.chance(1, 3) { draw.between(2, 3) } else { 0 };
        clients.extend(Client::draw_agreed(agreed, &mut draw));
        let mut draw = Random::new(setup.seed ^ SERIAL);
        let serial = if draw.chance(1, 3) { draw.between(3, 6) } else { 0 };
        clients.extend(Client::draw_serial(serial, &mut draw));
        let mut draw = Random::new(setup.seed ^ SPREAD);
        let mut spread = if draw.chance(1, 3) { draw.between(4, 8) } else { 0 };
        if is_sharded {
            clients.truncate(usual);
            spread = crate::workload::spread::CROWD;
        }
        let shards = draw.between(2, 7);
        clients.extend(Client::draw_spread(spread, shards, &mut draw));
        if has_collections {
            clients.truncate(usual);
            clients.extend(Client::draw_collections(&mut draw));
        }
        if plan.script.clients.iter().any(|part| part.work == levels::NAME) {
            clients = levels::draw(&mut random.clients);
        }
        let mut fault_budget = FaultBudget::new(setup.nodes as usize, setup.beyond);
        if spread + agreed > 0 || has_collections || setup.layer.is_some() {
            fault_budget.has_small_shards();
        }
        let draw = Random::new(setup.seed ^ luck.rotate_left(17) ^ LAYERS);
        let executor = setup.layer.map(|layer| Executor::new(layer, setup.nodes as usize, draw));
        let mut world = World {
            now: 0,
            queue: BinaryHeap::new(),
            numbered: 0,
            links: Links::new(setup.nodes as usize),
            sockets: Sockets::default(),
            wires,
            real: setup.real.clone(),
            faults: Faults::new(setup.nodes as usize),
            fault_budget,
            plan,
            observer: Observer::default(),
            journals: has_collections.then(Journals::default),
            trace: Trace::new(reader),
            totals: Totals::default(),
            peace: false,
            violation: None,
            checker: Checker::Client,
            watched: setup.watched && !setup.beyond,
            marked: None,
            histories: Histories::default(),
            mutant: setup.mutant,
            random,
            hosts,
            clients,
            executor,
            profile,
        };
        world.begin(setup.fault_ns, setup.script.is_some());
        world
    }

    fn begin(&mut self, fault_ns: u64, scripted: bool) {
        for host in 0..self.hosts.len() {
            self.equip(host);
            self.at(0, Event::Start { host });
        }
        self.begin_to_grow();
        self.cast(scripted);
        for number in 0..self.plan.script.planned.len() {
            self.at(self.plan.script.planned[number].at, Event::Fault { number });
        }
        self.at(fault_ns, Event::Peace);
        self.at(0, Event::Look);
        if self.executor.is_some() {
            self.at(0, Event::Layer);
        }
    }

    fn at(&mut self, at: u64, event: Event) {
        self.numbered += 1;
        let at = at.max(self.now);
        self.queue.push(Reverse(Queued { at, number: self.numbered, event }));
    }

    fn after(&mut self, pause: u64, event: Event) {
        self.at(self.now.saturating_add(pause), event);
    }

    /// Something is not as clients were promised.
    fn violated(&mut self, what: String) {
        self.violated_for(Checker::Client, what);
    }

    fn violated_for(&mut self, checker: Checker, what: String) {
        if self.violation.is_none() && (self.watched || checker != Checker::Observer) {
            self.trace.text(self.now, format!("VIOLATED: {what}"));
            self.violation = Some(what);
            self.checker = checker;
        }
    }

    /// Runs until a moment, or something is violated, or `done`.
    fn run_until(&mut self, end: u64, mut done: impl FnMut(&World) -> bool) {
        while self.violation.is_none() && !done(self) {
            let turn = self.next_turn();
            let event = self.queue.peek().map(|Reverse(next)| (next.at, next.number));
            let Some(at) = turn.map(|(place, _)| place).into_iter().chain(event).min() else {
                break;
            };
            if at.0 > end {
                break;
            }
            self.now = at.0;
            self.totals.events += 1;
            match turn {
                Some((place, host)) if place == at => self.turn(host),
                _ => {
                    let Reverse(next) = self.queue.pop().expect("just seen");
                    self.happen(next.event);
                }
            }
        }
        if self.violation.is_none() && !done(self) {
            self.now = end;
        }
        self.totals.time_ns = self.now;
    }

    /// The next turn that a process takes, in its place among all that happens. Nearly every turn
    /// is planned again before its time, so these are not in the queue.
    fn next_turn(&self) -> Option<((u64, u64), usize)> {
        let planned = self.hosts.iter().enumerate();
        planned.filter_map(|(number, host)| Some((host.turn_at?, number))).min()
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Start { host } => self.start(host),
            Event::Synced { host, life } => self.synced(host, life),
            Event::Maintain { host, life } => self.maintain(host, life),
            Event::Segments { host, life } => self.work_on_segments(host, life),
            Event::Flushed { host, life } => self.flushed(host, life),
            Event::Fetched { host, life, id } => self.fetched(host, life, id),
            Event::Compact { host, life } => self.compact(host, life),
            Event::LogWork { host, life } => self.work_on_log(host, life),
            Event::TaskEnds { host, life } => self.end_task(host, life),
            Event::Upkeep { host, life } => self.work_on_tables(host, life),
            Event::RoomBack { fault } => self.bring_room(Some(fault)),
            Event::Dial { link, life } => self.dial(link, life),
            Event::Connect { link, lives } => self.connect(link, lives),
            Event::Arrive { link, epoch } => self.arrive(link, epoch),
            Event::NoticeBreak { link, life } => self.notice_break(link, life),
            Event::GiveUp { link, epoch } => self.give_up(link, epoch),
            Event::Unjam { link } => self.unjam(link),
            Event::Injection(injection) => self.inject(injection),
            Event::Client { client, step } => self.client_step(client, step),
            Event::Layer => self.play_layer(),
            Event::ToHost { conn, bytes } => self.reach_host(conn, bytes),
            Event::ToClient { conn, bytes } => self.reach_client(conn, bytes),
            Event::Hangup { conn } => self.hangup(conn),
            Event::Operator { host } => self.operate(host),
            Event::Drain { host, draining } => self.drain(host, draining),
            Event::PowerCut { host, life } => self.power_cut(host, life),
            Event::Fault { number } => self.fault(number),
            Event::Heal { fault } => self.heal(fault),
            Event::Corner { host } => self.corner(host),
            Event::Peace => self.make_peace(),
            Event::Look => self.look(),
        }
    }

    fn look(&mut self) {
        self.look_at_new_disks();
        self.after(SECOND / 2, Event::Look);
    }

    fn node_of(host: usize) -> NodeId {
        NodeId(host as u64 + 1)
    }

    /// Something for a process to look at in its next turn.
    fn give(&mut self, host: usize, input: HostInput) {
        if self.hosts[host].node.is_some() {
            self.hosts[host].inbox.push_back(input);
            self.wake(host, self.now);
        }
    }

    fn note(&mut self, line: Line) {
        self.trace.line(self.now, line);
    }

    /// It was seen.
    fn hit(&mut self, mark: Mark) {
        self.totals.marks.hit(mark);
    }

    fn say(&mut self, text: String) {
        self.plan.tell(&text);
        self.trace.text(self.now, text);
    }
}
