//! The state of a process's helper threads in runs with full disks; `full_disks` drives it.

use api::{Call, FromConn};
use base::{ConnId, Mono};
use node::{Room, RoomCounts};
use state::kv::Op;
use std::collections::{BTreeMap, VecDeque};
use storage::engine::FlushJob;
use storage::tables::upkeep::{Task, Upkeep};

/// How many disks are full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FullDisks {
    None,
    Some,
    Most,
}

/// What is done for a process beside its node's thread.
pub struct Helpers {
    pub upkeep: Upkeep,
    /// What runs on the upkeep's other threads. Each does all of its work when it ends.
    pub tasks: Vec<Task>,
    /// Flushes that wait until a ticket is durable.
    pub waiting: VecDeque<(u64, FlushJob)>,
    pub log_room: Room,
    pub tables_room: Room,
    /// When each does something next.
    pub log_at: Option<u64>,
    pub upkeep_at: Option<u64>,
    /// As its node last counted, and whether it is handing over for want of room.
    pub counts: RoomCounts,
    pub leaving: bool,
    /// Writes of clients that were not answered yet; whether they only delete, and were asked for
    /// while most disks were full.
    pub writes: BTreeMap<(ConnId, u64), bool>,
}

impl Helpers {
    pub fn new(now: u64) -> Helpers {
        Helpers {
            upkeep: Upkeep::new(Mono(now), 2),
            tasks: Vec::new(),
            waiting: VecDeque::new(),
            log_room: Room::Ample,
            tables_room: Room::Ample,
            log_at: None,
            upkeep_at: None,
            counts: RoomCounts::default(),
            leaving: false,
            writes: BTreeMap::new(),
        }
    }

    /// A request goes into the node.
    pub fn asked(&mut self, from: &FromConn, full: FullDisks) {
        if let FromConn::Request(request) = from
            && let Call::Kv(batch) = &request.call
            && batch.writes()
            && full != FullDisks::None
        {
            let deletes = batch
                .ops
                .iter()
                .all(|(_, op)| matches!(op, Op::Delete(_) | Op::Flush | Op::FlushAll));
            let deletes = deletes && full == FullDisks::Most;
            self.writes.insert((request.conn, request.seq), deletes);
        }
    }

    pub fn room(&self) -> Room {
        self.log_room.max(self.tables_room)
    }
}
