//! What a seed decides before anything happens. A bug that needs many transfers and no crashes, or a
//! follower that is away until the log it needs is gone, hides from an average world; so each seed
//! draws what happens often, what seldom and what not at all ("swarm testing", Groce et al., 2012).

pub use crate::action::{ACTIONS, Action};
use algorithms::liveness;
use algorithms::raft::Options;
use base::Random;
use base::time::{MILLISECOND, SECOND};

/// Each with how often they happen in an average world, and how a seed may change that.
const WEIGHTS: [(Action, u64, [u64; 4]); 10] = [
    (Action::Crash, 4, [0, 1, 1, 3]),
    (Action::CrashAll, 1, [0, 0, 1, 2]),
    (Action::Pause, 3, [0, 1, 1, 3]),
    (Action::Cut, 2, [0, 1, 1, 4]),
    (Action::Mend, 3, [1, 1, 1, 2]),
    (Action::Transfer, 5, [0, 1, 1, 3]),
    (Action::Change, 7, [0, 0, 1, 3]),
    (Action::Compact, 6, [0, 1, 1, 3]),
    (Action::Read, 20, [1, 1, 1, 2]),
    (Action::Append, 50, [1, 1, 1, 2]),
];

/// One seed's world.
#[derive(Clone, Debug)]
pub struct Profile {
    /// Of every replica.
    pub raft: Options,
    /// Of every node. Their clocks drift as far as this allows.
    pub liveness: liveness::Options,
    /// Voters at the beginning.
    pub voters: u64,
    /// Nodes; replicas move among them.
    pub nodes: u64,
    /// How often each action is done.
    pub weights: Vec<(Action, u64)>,
    /// Longest pause between two actions.
    pub action_ns_max: u64,
    /// Longest time that a process stays down, or stands still.
    pub down_ns_max: u64,
    /// A sync takes up to this; on one node in three up to ten times as long.
    pub sync_ns_max: u64,
    /// Messages lost, and messages that come twice, of a hundred.
    pub loss: u64,
    /// Of forty messages so many take up to `tail_ns` instead of a millisecond.
    pub tails: u64,
    /// See `tails`.
    pub tail_ns: u64,
    /// What else is unusual about it.
    pub scenarios: Scenarios,
}

fn log_between(random: &mut Random, low: u64, high: u64) -> u64 {
    let octaves = u64::from((high / low).max(1).ilog2());
    let scaled = low << random.below(octaves + 1);
    random.between(scaled, (scaled * 2).min(high).max(scaled))
}

/// What scenarios add; an average world has none of it.
#[derive(Clone, Debug)]
pub struct Scenarios {
    /// Of a hundred messages so many are delivered again, up to `repeat_ns` later.
    pub repeats: u64,
    /// See `repeats`.
    pub repeat_ns: u64,
    /// And so many times, if it carries no entries.
    pub echoes: u64,
    /// What is delivered again tells no time. No link brings a process what was said before it was
    /// started, and a replica that was started takes the first time that it hears for the present.
    pub timeless: bool,
    /// Of a hundred messages between replicas so many more are lost, while their nodes hear each other.
    pub muffled: u64,
    /// Of a hundred new leaders so many die within `fragile_ns`.
    pub fragile: u64,
    /// See `fragile`.
    pub fragile_ns: u64,
    /// One commit in four is applied up to this later.
    pub apply_ns_max: u64,
    /// A snapshot is on its way for up to this.
    pub stream_ns_max: u64,
    /// Its sender takes it for lost after this.
    pub stream_patience_ns: u64,
    /// Half of the cuts of the network are between pairs of nodes, whomever else they hear.
    pub frayed: bool,
}

impl Default for Scenarios {
    fn default() -> Scenarios {
        Scenarios {
            repeats: 0,
            repeat_ns: 0,
            echoes: 1,
            timeless: false,
            muffled: 0,
            fragile: 0,
            fragile_ns: 0,
            apply_ns_max: 50 * MILLISECOND,
            stream_ns_max: 200 * MILLISECOND,
            stream_patience_ns: SECOND,
            frayed: false,
        }
    }
}

impl Profile {
    /// What `random` makes of it.
    pub fn draw(random: &mut Random) -> Profile {
        let weigh = |(action, usual, factors): (Action, u64, [u64; 4])| {
            (action, usual * factors[random.below(4) as usize])
        };
        let weights = WEIGHTS.into_iter().map(weigh).collect();
        let voters = [1, 3, 3, 3, 4, 5, 5][random.below(7) as usize];
        let mut profile = Profile {
            weights,
            nodes: voters + random.below(4),
            raft: draw_raft(random),
            liveness: draw_liveness(random),
            voters,
            action_ns_max: log_between(random, 10 * MILLISECOND, 120 * MILLISECOND),
            down_ns_max: log_between(random, 200 * MILLISECOND, 3 * SECOND),
            sync_ns_max: log_between(random, MILLISECOND / 2, 20 * MILLISECOND),
            loss: random.below(10),
            tails: random.below(8),
            tail_ns: log_between(random, 20 * MILLISECOND, SECOND),
            scenarios: Scenarios::default(),
        };
        profile.draw_scenarios(random);
        profile
    }

    /// An action by its weight.
    pub fn action(&self, random: &mut Random) -> Action {
        let all: u64 = self.weights.iter().map(|(_, weight)| weight).sum();
        let mut left = random.below(all);
        for (action, weight) in &self.weights {
            match left.checked_sub(*weight) {
                Some(rest) => left = rest,
                None => return *action,
            }
        }
        unreachable!("the draw lies below the sum of the weights")
    }
}

fn draw_raft(random: &mut Random) -> Options {
    let election = log_between(random, 60 * MILLISECOND, 300 * MILLISECOND);
    Options {
        election_ns_min: election,
        election_ns_max: election * random.between(2, 3),
        inflight_messages_max: random.between(1, 8) as usize,
        inflight_bytes_max: random.between(64, 4096) as usize,
        append_bytes_max: random.between(64, 1024) as usize,
        uncommitted_bytes_max: random.between(200, 8192) as usize,
        retain_bytes_max: random.between(0, 2048) as usize,
        resend_ns: random.between(20, 300) * MILLISECOND,
        commit_ns: random.between(0, 20) * MILLISECOND,
        ..Options::default()
    }
}

fn draw_liveness(random: &mut Random) -> liveness::Options {
    let heartbeat_ns = log_between(random, 30 * MILLISECOND, 150 * MILLISECOND);
    liveness::Options {
        heartbeat_ns,
        support_ns: heartbeat_ns * random.between(3, 8),
        drift_ppm: log_between(random, 10, 20_000),
    }
}
