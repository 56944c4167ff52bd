//! A [`Transport`] without sockets, for unit tests and the simulator.

use super::{CallError, Handler, MESSAGE_BYTES_MAX, Node, Transport};
use crate::db::Database;
use crate::task::locked;
use crate::world::Later;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Nodes that call each other in memory. Time, tasks and randomness are those of their handles, so
/// a run in the simulator repeats under its seed.
#[derive(Clone, Default)]
pub struct Network(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    members: BTreeMap<u64, Member>,
    joins: u64,
    delay: Duration,
    delay_max: Duration,
    lost_percent: u64,
}

struct Member {
    node: Node,
    db: Database,
    /// Tells this process of the node from earlier ones.
    process: u64,
    handlers: BTreeMap<&'static str, Handler>,
}

#[derive(Clone)]
struct Endpoint {
    network: Network,
    node: u64,
    process: u64,
    db: Database,
}

impl Network {
    /// Adds a node, or restarts it without its handlers. Its calls and handlers run on `db`.
    pub fn join(&self, node: Node, db: &Database) -> Arc<dyn Transport> {
        let mut state = locked(&self.0);
        state.joins += 1;
        let (id, process) = (node.id, state.joins);
        let member = Member { node, db: db.clone(), process, handlers: BTreeMap::new() };
        let previous = state.members.insert(id, member);
        drop((state, previous));
        Arc::new(Endpoint { network: self.clone(), node: id, process, db: db.clone() })
    }

    /// Changes what is known of a node. One that is not alive neither makes nor answers calls.
    pub fn update(&self, node: u64, change: impl FnOnce(&mut Node)) {
        change(&mut locked(&self.0).members.get_mut(&node).expect("the node has joined").node);
    }

    /// Removes a node from the cluster.
    pub fn remove(&self, node: u64) {
        let removed = locked(&self.0).members.remove(&node);
        drop(removed);
    }

    /// From now on, each message between two nodes takes so long.
    pub fn set_delay(&self, delay: Duration) {
        locked(&self.0).delay = delay;
    }

    /// From now on, each message between two nodes is delayed by up to `delay_max` more, and
    /// `lost_percent` of them never arrive.
    pub fn set_faults(&self, delay_max: Duration, lost_percent: u64) {
        let mut state = locked(&self.0);
        (state.delay_max, state.lost_percent) = (delay_max, lost_percent);
    }

    fn runs(&self, node: u64, process: u64) -> bool {
        locked(&self.0).members.get(&node).is_some_and(|it| it.node.alive && it.process == process)
    }
}

impl Endpoint {
    async fn exchange(&self, to: u64, service: &str, request: Bytes) -> Result<Bytes, CallError> {
        self.travel(to).await;
        let target = locked(&self.network.0).members.get(&to).and_then(|member| {
            Some((Arc::clone(member.handlers.get(service)?), member.db.clone(), member.process))
        });
        let connected =
            |process| self.network.runs(to, process) && self.network.runs(self.node, self.process);
        let Some((handler, db, process)) = target.filter(|(.., process)| connected(*process))
        else {
            return Err(CallError::NotDone(format!("{service} on node {to} is unreachable")));
        };
        let mut task = db.spawn(handler(self.node, request));
        let answer = task.finished().await;
        self.travel(to).await;
        match answer.filter(|_| connected(process)) {
            Some(answer) if answer.len() <= MESSAGE_BYTES_MAX => Ok(answer),
            Some(_) => Err(CallError::Unknown("the answer is too large".into())),
            None => Err(CallError::Unknown(format!("the connection to node {to} was lost"))),
        }
    }

    async fn travel(&self, to: u64) {
        let (delay, delay_max, lost_percent) = {
            let state = locked(&self.network.0);
            (state.delay, state.delay_max, state.lost_percent)
        };
        if to == self.node {
            return;
        }
        if self.db.random() % 100 < lost_percent {
            std::future::pending::<()>().await;
        }
        let delay_us = self.db.random() % (delay_max.as_micros() as u64 + 1);
        self.db.sleep(delay + Duration::from_micros(delay_us)).await;
    }
}

impl Transport for Endpoint {
    fn node(&self) -> u64 {
        self.node
    }

    fn nodes(&self) -> Later<Arc<[Node]>> {
        let state = locked(&self.network.0);
        let seen = |it: &Member| Node {
            alive: it.node.alive || it.node.id == self.node,
            ..it.node.clone()
        };
        Box::pin(std::future::ready(state.members.values().map(seen).collect()))
    }

    fn serve(&self, service: &'static str, handler: Handler) {
        let mut state = locked(&self.network.0);
        let member = state.members.get_mut(&self.node).filter(|it| it.process == self.process);
        let previous = member.and_then(|member| member.handlers.insert(service, handler));
        drop((state, previous));
    }

    fn call(
        &self,
        node: u64,
        service: &'static str,
        request: Bytes,
        timeout: Duration,
    ) -> Later<Result<Bytes, CallError>> {
        let this = self.clone();
        Box::pin(async move {
            let late = || CallError::Unknown(format!("node {node} did not answer in {timeout:?}"));
            let answer = this.db.within(timeout, this.exchange(node, service, request)).await;
            answer.unwrap_or_else(|| Err(late()))
        })
    }
}

impl std::fmt::Debug for Network {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Network").field(&locked(&self.0).members.keys()).finish()
    }
}
