//! The nodes that the manager knows, their holders, and the calls that wait for a lock.

use super::granted::Owner;
use super::locks::LockTable;
use crate::branch;
use crate::layout::HolderId;
use crate::listing::{Listed, Lock, LockHolder, LockWait};
use crate::message::{BranchStep, Claim, Heartbeat, LockOutcome, LockRequest, SessionId, Ticket};
use base::KeyRange;
use bytes::Bytes;
use kit::metrics::Gauge;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::oneshot;

/// The bounds of a listing.
const LISTED_HOLDERS_MAX: usize = 10_000;
const LISTED_LOCKS_MAX: usize = 1_000;
const LISTED_BLOCKERS_MAX: usize = 16;
const LISTED_BYTES_MAX: usize = 4 << 20;

pub struct Holders {
    epoch: u64,
    tickets_issued: u64,
    table: LockTable,
    holders: BTreeMap<HolderId, Holder>,
    clients: BTreeMap<u64, Client>,
    /// The owners of the locks of prepared branches. They belong to no node, and never expire.
    /// Each has the time at which this manager learned of it.
    branches: BTreeMap<Bytes, (Owner, Duration)>,
    waiting: Gauge,
}

struct Holder {
    ticket: Ticket,
    label: u64,
    /// Names it in listings.
    serial: u64,
    created_at: Duration,
    /// The number of its last request, and when that first arrived.
    request: (u64, Duration),
    /// While its commit is being written, only the writer may drop it.
    committing: bool,
    waiting: Option<oneshot::Sender<LockOutcome>>,
}

#[derive(Default)]
struct Client {
    heard_at: Duration,
    heartbeat: u64,
    oldest_snapshot: Option<u64>,
}

impl Holders {
    pub fn new(epoch: u64, waiting: Gauge) -> Holders {
        let (table, holders, clients, branches) = Default::default();
        Holders { epoch, tickets_issued: 0, table, holders, clients, branches, waiting }
    }

    /// The ticket of the claim's holder, which is created if the claim has no ticket yet. Returns
    /// `None` if the holder has been lost.
    pub fn admit(&mut self, claim: &Claim, now: Duration) -> Option<Ticket> {
        if claim.ticket.is_some() {
            return claim.ticket.filter(|_| self.is_valid(claim));
        }
        self.clients.entry(claim.holder.client).or_default().heard_at = now;
        self.tickets_issued += 1;
        let ticket = Ticket { epoch: self.epoch, serial: self.tickets_issued };
        let holder = Holder {
            ticket,
            label: claim.label,
            serial: ticket.serial,
            created_at: now,
            request: (0, now),
            committing: false,
            waiting: None,
        };
        Some(self.holders.entry(claim.holder).or_insert(holder).ticket)
    }

    pub fn is_valid(&self, claim: &Claim) -> bool {
        self.holders.get(&claim.holder).is_some_and(|holder| Some(holder.ticket) == claim.ticket)
    }

    pub fn exists(&self, holder: HolderId) -> bool {
        self.holders.contains_key(&holder)
    }

    /// Takes the request of an admitted holder. If it has to wait, the receiver gets its outcome.
    pub fn lock(
        &mut self,
        request: LockRequest,
        now: Duration,
    ) -> (LockOutcome, oneshot::Receiver<LockOutcome>) {
        let LockRequest { claim, number, targets, mode, on_conflict, .. } = request;
        let owner = Owner { holder: claim.holder, session: claim.session };
        let outcome = self.table.acquire(owner, number, targets, mode, on_conflict);
        let (sender, receiver) = oneshot::channel();
        if let (LockOutcome::Waiting, Some(holder)) =
            (&outcome, self.holders.get_mut(&claim.holder))
        {
            holder.waiting = Some(sender);
            if holder.request.0 < number {
                holder.request = (number, now);
            }
        }
        self.wake();
        (outcome, receiver)
    }

    /// Takes a request out of the queue, and returns whether it was there.
    pub fn cancel(&mut self, holder: HolderId, number: u64) -> bool {
        let found = self.table.cancel(holder, number);
        self.wake();
        found
    }

    pub fn label_of_holder(&self, point: Bytes) -> Option<u64> {
        Some(self.holders.get(&self.table.granted.holder_of(point)?)?.label)
    }

    /// The position of the first range in which another session may be writing, and where.
    pub fn find_writer(
        &self,
        session: SessionId,
        ranges: &[KeyRange],
        backward: bool,
    ) -> Option<(u64, KeyRange)> {
        let search =
            |(at, range)| Some((at, self.table.granted.find_writer(session, range, backward)?));
        (0..).zip(ranges).find_map(search)
    }

    /// Marks a holder as committing. Returns false if it already is.
    pub fn begin_commit(&mut self, id: HolderId) -> bool {
        self.table.cancel_any(id);
        self.wake();
        self.holders.get_mut(&id).is_some_and(|it| !std::mem::replace(&mut it.committing, true))
    }

    pub fn end_commit(&mut self, id: HolderId) {
        self.holders.remove(&id);
        self.table.release(id);
        self.wake();
    }

    /// Call this between a holder's commit and its end.
    pub fn step_branch(&mut self, id: HolderId, step: BranchStep, now: Duration) {
        match step {
            BranchStep::Prepare(name) => {
                let (kept, owner) = (branch::name_lock(&name), self.new_branch(name, now));
                self.table.share_with(id, owner, &kept);
            }
            BranchStep::Finish(name) => {
                if let Some((owner, _)) = self.branches.remove(&name) {
                    self.table.release(owner.holder);
                }
            }
        }
    }

    pub fn restore_branch(&mut self, name: Bytes, locks: branch::Locks, now: Duration) {
        let owner = self.new_branch(name, now);
        locks.into_iter().for_each(|(target, mode)| self.table.granted.add(owner, target, mode));
    }

    /// Drops a holder with its locks. Returns false if it stays because it is committing.
    pub fn release(&mut self, id: HolderId) -> bool {
        let committing = self.holders.get(&id).is_some_and(|holder| holder.committing);
        if !committing {
            self.end_commit(id);
        }
        !committing
    }

    pub fn heartbeat(&mut self, heartbeat: &Heartbeat, now: Duration) {
        let client = self.clients.entry(heartbeat.client).or_default();
        if heartbeat.sequence <= client.heartbeat {
            return;
        }
        let Heartbeat { sequence, oldest_snapshot, .. } = *heartbeat;
        *client = Client { heard_at: now, heartbeat: sequence, oldest_snapshot };
        for (holder, number) in &heartbeat.cancelled {
            self.cancel(HolderId { client: heartbeat.client, number: *holder }, *number);
        }
        for id in self.holders_of(heartbeat.client, heartbeat.next_number) {
            if heartbeat.holders.binary_search(&id.number).is_err() {
                self.release(id);
            }
        }
    }

    /// Drops the nodes that were last heard of before `time`, with their locks and snapshots.
    pub fn expire(&mut self, time: Duration) {
        let silent = self.clients.iter().filter(|(_, client)| client.heard_at < time);
        for client in silent.map(|(client, _)| *client).collect::<Vec<_>>() {
            self.clients.remove(&client);
            for id in self.holders_of(client, u64::MAX) {
                self.release(id);
            }
        }
    }

    pub fn oldest_snapshot(&self) -> Option<u64> {
        self.clients.values().filter_map(|client| client.oldest_snapshot).min()
    }

    /// Frees the memory of some released locks, and returns whether any are left.
    pub fn sweep(&mut self) -> bool {
        self.table.granted.sweep()
    }

    pub fn list(&self, now: Duration) -> Listed {
        let waits = self.table.waits();
        let branches: BTreeMap<HolderId, (&Bytes, Duration)> =
            self.branches.iter().map(|(name, (owner, at))| (owner.holder, (name, *at))).collect();
        let blockers = waits.values().flat_map(|(.., blockers)| blockers);
        let involved: BTreeSet<&HolderId> = waits.keys().chain(blockers).collect();
        let others = self.holders.keys().chain(branches.keys()).filter(|id| !involved.contains(id));
        let serial = |id: &HolderId| self.holders.get(id).map_or(id.number, |it| it.serial);
        let (mut holders, mut bytes) = (Vec::new(), 0);
        for id in involved.iter().copied().chain(others).take(LISTED_HOLDERS_MAX) {
            let (holder, branch, held) =
                (self.holders.get(id), branches.get(id), self.table.granted.of(*id));
            let waiting = waits.get(id).zip(holder).map(|((target, mode, blockers), holder)| {
                bytes += target.size();
                LockWait {
                    lock: Lock::new(target.clone(), *mode),
                    age: now.saturating_sub(holder.request.1),
                    blockers: blockers.iter().take(LISTED_BLOCKERS_MAX).map(serial).collect(),
                }
            });
            let locks = held.into_iter().flat_map(|it| it.iter()).take(LISTED_LOCKS_MAX);
            let locks = locks.take_while(|(target, _)| {
                bytes += target.size();
                bytes <= LISTED_BYTES_MAX
            });
            let created_at = holder.map(|it| it.created_at).or(branch.map(|(_, at)| *at));
            let listed = LockHolder {
                id: serial(id),
                node: None,
                label: holder.map_or(0, |it| it.label),
                age: now.saturating_sub(created_at.unwrap_or(now)),
                branch: branch.map(|(name, _)| (*name).clone()),
                is_committing: holder.is_some_and(|it| it.committing),
                lock_count: held.map_or(0, |it| it.len() as u64),
                locks: locks.map(|(target, mode)| Lock::new(target, mode)).collect(),
                waiting,
            };
            holders.push((*id, listed));
            if bytes > 4 * LISTED_BYTES_MAX {
                break;
            }
        }
        let is_partial = holders.len() < self.holders.len() + branches.len()
            || holders.iter().any(|(_, it)| (it.locks.len() as u64) < it.lock_count);
        Listed { holders, is_partial }
    }

    fn new_branch(&mut self, name: Bytes, now: Duration) -> Owner {
        self.tickets_issued += 1;
        let holder = HolderId { client: 0, number: self.tickets_issued };
        self.branches.entry(name).or_insert((Owner { holder, session: holder.number }, now)).0
    }

    fn holders_of(&self, client: u64, below: u64) -> Vec<HolderId> {
        let range = HolderId { client, number: 0 }..HolderId { client, number: below };
        self.holders.range(range).map(|(id, _)| *id).collect()
    }

    fn wake(&mut self) {
        self.waiting.set(self.table.waiting() as u64);
        for (id, outcome) in self.table.take_ended() {
            let waiting = self.holders.get_mut(&id).and_then(|holder| holder.waiting.take());
            // A caller that is gone learns the outcome when it sends its request again.
            let _ = waiting.map(|waiting| waiting.send(outcome));
        }
    }
}
