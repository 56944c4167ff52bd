//! The calls between the keeper and all nodes. A node of the previous release answers none.
//!
//! An empty request asks for the node's disk space. Any other has the keeper's findings, so that
//! the status of every node shows them.

use super::room::Room;
use bytes::Bytes;
use futures_util::future::join_all;
use handle::locked;
use kit::usage::DiskSpace;
use kit::{Context, Problem};
use serde::{Deserialize, Serialize};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SERVICE: &str = "sql-binlog";
const CALL_MAX: Duration = Duration::from_secs(2);
/// Findings are shown for so long, unless the keeper repeats them.
const SHOWN_FOR: Duration = Duration::from_secs(60);

/// What the keeper has found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Findings {
    /// What is wrong, and what to do.
    pub problems: Vec<[String; 2]>,
    pub shortened: Option<Shortened>,
}

/// The last time that transactions were dropped for lack of space.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Shortened {
    /// Since the Unix epoch.
    pub at: Duration,
    /// The node with the fullest disk.
    pub node: u64,
}

/// The findings that this node was last told, and when.
#[derive(Default)]
pub struct Inbox(Mutex<(Findings, Duration)>);

impl Inbox {
    /// Answers the keeper, and adds its problems to the status.
    pub fn open(context: &Context) -> Arc<Inbox> {
        let inbox = Arc::new(Inbox::default());
        let (own, node) = (Arc::clone(&inbox), context.clone());
        context.peers().named(SERVICE).serve(move |_, request| {
            if let Ok(findings) = serde_json::from_slice(&request) {
                *locked(&own.0) = (findings, node.database().now());
            }
            let space = node.disk_space().map(|it| [it.free, it.size]);
            std::future::ready(serde_json::json!(space).to_string().into())
        });
        let (own, db) = (Arc::clone(&inbox), context.database().clone());
        context.report_problems(move || {
            let (findings, at) = locked(&own.0).clone();
            let current = findings.problems.into_iter().filter(|_| db.now() < at + SHOWN_FOR);
            current.map(|[what, help]| Problem { what, help }).collect()
        });
        inbox
    }

    /// A new keeper goes on from these.
    pub fn findings(&self) -> Findings {
        locked(&self.0).0.clone()
    }
}

/// The room on the disks, if any node tells its space.
pub async fn room(context: &Context) -> Option<Room> {
    let disk = |(node, answer): (u64, Bytes)| {
        let [free, size] = serde_json::from_slice(&answer).ok()?;
        Some((node, DiskSpace { free, size }))
    };
    let disks = Vec::from_iter(call_all(context, Bytes::new()).await.into_iter().filter_map(disk));
    Room::of(&disks, context.nodes().await.len())
}

/// Gives all nodes the findings.
pub async fn tell(context: &Context, findings: &Findings) {
    call_all(context, serde_json::json!(findings).to_string().into()).await;
}

/// The answers of the live nodes, this one among them.
async fn call_all(context: &Context, request: Bytes) -> Vec<(u64, Bytes)> {
    let peers = context.peers().named(SERVICE);
    let alive = Vec::from_iter(peers.nodes().await.iter().filter(|it| it.alive).map(|it| it.id));
    let calls = Vec::from_iter(alive.iter().map(|it| peers.call(*it, request.clone(), CALL_MAX)));
    let answers = alive.into_iter().zip(join_all(calls).await);
    answers.filter_map(|(node, answer)| Some((node, answer.ok()?))).collect()
}
