//! Measures the parts of a turn, so that a slow turn can be explained.
//!
//! A turn's processor time is read only once, because that takes a system call. Its parts are timed
//! with the monotonic clock, so their sum also includes time in which other threads had the
//! processor. Only the current turn's figures are kept. A slow turn is logged with its parts and
//! the work that the node did:
//!
//! ```text
//! a turn took long ms=7 cpu_ms=6 parts="sockets 812 us, peers 1003 us, node 3120 us, answers 1402 us"
//!     did="messages 3, requests 512, entries 2, applied 517, answers 511" times=1
//! ```

use super::log_throttle::LogThrottle;
use crate::clock::thread_cpu;
use base::NodeId;
use node::Work;
use std::fmt;
use std::time::{Duration, Instant};

/// A turn that takes longer than this of the processor's time is told of.
const CPU_LONG: Duration = Duration::from_millis(5);
/// The same by the wall's clock, which counts what other processes do. Worse: it is a warning.
const WALL_LONG: Duration = Duration::from_millis(100);
/// How often, at most.
const REPEAT_AFTER: Duration = Duration::from_secs(1);

/// A part of a turn, in the order in which they come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// What sockets brought and took since the last turn.
    Sockets,
    /// Inputs of this node's own threads and links.
    Own,
    /// Messages of other nodes.
    Peers,
    /// Requests of clients, put in line.
    Clients,
    /// The node's turn.
    Node,
    /// Its effects, with answers put into words.
    Effects,
    /// Writes to other nodes.
    Links,
    /// Writes to clients.
    Answers,
}

const PARTS: [(Part, &str); 8] = [
    (Part::Sockets, "sockets"),
    (Part::Own, "own"),
    (Part::Peers, "peers"),
    (Part::Clients, "clients"),
    (Part::Node, "node"),
    (Part::Effects, "effects"),
    (Part::Links, "links"),
    (Part::Answers, "answers"),
];

/// The turn under way.
#[derive(Debug)]
pub(super) struct TurnTimer {
    parts: Parts,
    /// When the last part was over.
    seen: Instant,
    /// The thread's processor time when the last turn was over.
    cpu_seen: Duration,
    throttle: LogThrottle,
}

/// Time by part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Parts([Duration; PARTS.len()]);

impl Default for TurnTimer {
    fn default() -> TurnTimer {
        TurnTimer {
            parts: Parts::default(),
            seen: Instant::now(),
            cpu_seen: thread_cpu(),
            throttle: LogThrottle::every(REPEAT_AFTER),
        }
    }
}

impl TurnTimer {
    /// What the thread did so far was no turn.
    pub fn start(&mut self) {
        (self.seen, self.cpu_seen) = (Instant::now(), thread_cpu());
    }

    /// A turn begins at `now`; before it, sockets were worked on for so long.
    pub fn begin(&mut self, now: Instant, sockets: Duration) {
        self.seen = now;
        self.parts.0[Part::Sockets as usize] = sockets;
    }

    /// A part is over: the time since the last one was its.
    pub fn over(&mut self, part: Part) {
        let now = Instant::now();
        self.parts.0[part as usize] += now - self.seen;
        self.seen = now;
    }

    /// The turn is over. Returns the processor's time that it took, with what sockets had of it.
    pub fn turn_over(&mut self, node: NodeId, wall: Duration, work: Work) -> Duration {
        let (parts, seen) = (std::mem::take(&mut self.parts), thread_cpu());
        let cpu = seen.saturating_sub(std::mem::replace(&mut self.cpu_seen, seen));
        if cpu > CPU_LONG || wall > WALL_LONG {
            self.tell(node, wall, cpu, parts, work);
        }
        cpu
    }

    fn tell(&mut self, node: NodeId, wall: Duration, cpu: Duration, parts: Parts, work: Work) {
        let Some(times) = self.throttle.due() else { return };
        let (ms, cpu_ms) = (wall.as_millis() as u64, cpu.as_millis() as u64);
        if wall > WALL_LONG {
            tracing::warn!(%node, ms, cpu_ms, %parts, did = %work, times, "one iteration of the event loop was slow");
        } else {
            tracing::info!(%node, ms, cpu_ms, %parts, did = %work, times, "one iteration of the event loop was slow");
        }
    }
}

impl fmt::Display for Parts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut between = "";
        for (part, name) in PARTS {
            let us = self.0[part as usize].as_micros();
            if us > 0 {
                write!(f, "{between}{name} {us} us")?;
                between = ", ";
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_told_in_their_order() {
        let mut parts = Parts::default();
        parts.0[Part::Node as usize] = Duration::from_micros(3_120);
        parts.0[Part::Sockets as usize] = Duration::from_micros(812);
        assert_eq!(parts.to_string(), "sockets 812 us, node 3120 us");
        for (at, (part, _)) in PARTS.into_iter().enumerate() {
            assert_eq!(part as usize, at);
        }
    }

    #[test]
    fn a_turn_is_the_sum_of_its_parts_and_leaves_nothing_behind() {
        let mut turn_timer = TurnTimer::default();
        let (spin, had, long) = (Instant::now(), thread_cpu(), Duration::from_millis(2));
        turn_timer.begin(spin, Duration::from_millis(1));
        // By both clocks: on a busy machine the thread has the processor for only a part of the time.
        while spin.elapsed() < long || thread_cpu() < had + long {}
        turn_timer.over(Part::Node);
        assert!(turn_timer.parts.0[Part::Node as usize] >= Duration::from_millis(2));
        let cpu = turn_timer.turn_over(NodeId(1), Duration::ZERO, Work::default());
        assert!(cpu > Duration::from_millis(1), "{cpu:?}");
        assert_eq!(turn_timer.parts, Parts::default());
        assert!(turn_timer.turn_over(NodeId(1), Duration::ZERO, Work::default()) < cpu);
    }
}
