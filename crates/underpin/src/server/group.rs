//! The nodes of one server process: they start together, and they stop together.
//!
//! A node that fails ends the process, after the others have stopped in order. The supervisor then
//! restarts all of them, as it does a single node. A node that was removed from the cluster stops
//! alone.

use crate::cli::Done;
use crate::report::{Exit, Failed};
use base::NodeId;
use host::local::{self, Local, Setup};
use runtime::{Cluster, Exit as End, Server};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

/// How long a leader waits at most until it has noticed that other nodes of its process have stopped.
const NOTICE_MAX: Duration = Duration::from_secs(1);
const NOTICE_POLL: Duration = Duration::from_millis(20);

/// Why the main thread wakes.
pub enum Event {
    /// The process is asked to stop.
    Signal,
    /// A node has ended by itself.
    Ended(NodeId, End),
}

/// The running nodes.
pub struct Group {
    nodes: Vec<Local>,
}

impl Group {
    /// Starts the nodes in parallel, since each has a log to replay. If one cannot start, none runs.
    pub fn start(setups: Vec<Setup>, events: &Sender<Event>) -> Result<Group, Failed> {
        let started: Vec<Result<Local, Failed>> = thread::scope(|scope| {
            let start = |setup| scope.spawn(move || local::start(setup));
            let threads: Vec<_> = setups.into_iter().map(start).collect();
            let joined = threads.into_iter().map(|thread| thread.join());
            joined.map(|it| it.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
        });
        let nodes = started.into_iter().collect::<Result<Vec<Local>, Failed>>()?;
        for node in &nodes {
            let (server, events) = (Arc::clone(&node.server), events.clone());
            thread::spawn(move || drop(events.send(Event::Ended(server.node(), server.wait()))));
        }
        Ok(Group { nodes })
    }

    /// A handle on each node, in the order of their setups.
    pub fn clusters(&self) -> Vec<Cluster> {
        self.nodes.iter().map(|node| node.server.cluster()).collect()
    }

    /// Waits until a signal or a failure has stopped all nodes.
    pub fn run(mut self, events: &Receiver<Event>) -> Done {
        let is_shared = self.nodes.len() > 1;
        while let Ok(Event::Ended(node, End::Stopped)) = events.recv() {
            self.nodes.retain(|local| local.server.node() != node);
            if self.nodes.is_empty() {
                return Ok(());
            }
            tracing::warn!(%node, "the other nodes go on; remove this one's file from --config");
        }
        let failure = self.stop().into_iter().find_map(|(node, end)| match end {
            End::Stopped => None,
            End::Killed => Some((node, "the node was killed".to_owned())),
            End::Fatal(text) => Some((node, text)),
        });
        match failure {
            None => Ok(()),
            Some((node, text)) if is_shared => {
                Err(Failed::new(Exit::No, format!("{node}: {text}")))
            }
            Some((_, text)) => Err(Failed::new(Exit::No, text)),
        }
    }

    /// Stops one node after the other. If they stopped at once, they could hand their leaderships to
    /// each other, and leave those shards without a leader.
    fn stop(&self) -> Vec<(NodeId, End)> {
        let servers = || self.nodes.iter().map(|node| &node.server);
        let ended = |server: &Arc<Server>| Some((server.node(), server.wait_for(Duration::ZERO)?));
        let mut ends: Vec<(NodeId, End)> = servers().filter_map(ended).collect();
        for Local { server, services, .. } in &self.nodes {
            let node = server.node();
            if ends.iter().all(|(ended, _)| *ended != node) {
                await_absence(server, &ends);
                tracing::info!(%node, "asked to stop: transferring leaderships");
                services.prepare_stop();
                ends.push((node, server.stop()));
            }
        }
        ends
    }
}

/// Waits until `server` would no longer choose one of the ended nodes as its successor.
fn await_absence(server: &Server, ended: &[(NodeId, End)]) {
    let may_choose_one = |status: api::Status| {
        let seems_live = |id| status.nodes.iter().any(|node| node.node == id && node.live);
        let mut led = status.shards.iter().filter(|shard| shard.role == "leader");
        led.any(|shard| ended.iter().any(|(id, _)| shard.voters.contains(id) && seems_live(*id)))
    };
    let started = Instant::now();
    while !ended.is_empty()
        && started.elapsed() < NOTICE_MAX
        && server.status().is_some_and(may_choose_one)
    {
        thread::sleep(NOTICE_POLL);
    }
}
