//! The nodes that the manager knows, their holders, and the calls that wait for a lock.

use super::granted::Owner;
use super::outlines::{Answers, Outlines, Wanted};
use super::table::LockTable;
use crate::Mode;
use crate::layout::{HolderId, fields, share_node};
use crate::lock::listing::{Listed, Lock, LockHolder, LockWait};
use crate::lock::spilled::Outline;
use crate::lock::{Locks, Target, branch};
use crate::message::nodes::{Report, Reported};
use crate::message::{
    BranchStep, Claim, Heartbeat, LockOutcome, LockRequest, NodeState, SessionId, Ticket,
};
use base::KeyRange;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The bounds of a listing.
const LISTED_HOLDERS_MAX: usize = 10_000;
const LISTED_LOCKS_MAX: usize = 1_000;
const LISTED_BLOCKERS_MAX: usize = 16;
const LISTED_BYTES_MAX: usize = 4 << 20;
/// Stored locks must fit into one value. Those on single keys are spilled long before.
const STORED_BYTES_MAX: usize = 3 << 20;

/// Names a call to the manager until it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Holders {
    epoch: u64,
    tickets_issued: u64,
    table: LockTable,
    pub outlines: Outlines,
    holders: BTreeMap<HolderId, Holder>,
    clients: BTreeMap<u64, Client>,
    /// The holders that are committing, each after its session.
    committing: BTreeSet<(SessionId, u64)>,
    /// The owners of the locks of prepared branches. They belong to no node, and never expire.
    /// Each has the time at which this manager learned of it.
    branches: BTreeMap<Bytes, (Owner, Duration)>,
    /// The calls whose wait for a lock has ended.
    woken: VecDeque<(CallId, LockOutcome)>,
}

/// What the manager knew of a holder when it committed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StoredLocks {
    pub claim: Claim,
    pub locks: Locks,
    pub outline: Option<Outline>,
}

fields!(StoredLocks: claim, locks, outline);

/// Whether a holder may commit.
pub enum Admission {
    Admitted,
    /// An earlier copy of the request has been admitted.
    UnderWay,
    /// Another commit of its session must end first, since locks do not keep them apart.
    Postponed,
    /// A lock that it requires is lost.
    Lost,
    /// An earlier copy of the request has failed for this reason, perhaps between two calls.
    Failed(Bytes),
    /// It is gone, so it has lost its locks or has committed before.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Holder {
    ticket: Ticket,
    session: u64,
    label: u64,
    /// Names it in listings.
    serial: u64,
    created_at: Duration,
    /// The number of its last request, and when that first arrived.
    request: (u64, Duration),
    /// The greatest number of a request or a spill that has arrived.
    last_number: u64,
    phase: Phase,
    /// Why its commit could not be written.
    failure: Option<Bytes>,
    /// The call that learns how its queued request ends.
    waiting: Option<CallId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Open,
    /// Its commit is being written, and only the end of that may drop it.
    Committing,
    /// Its commit has failed. It keeps its locks until its node knows that.
    Failed,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Client {
    heard_at: Duration,
    heartbeat: u64,
    /// The heartbeats up to this one know nothing of the last snapshot that it was given.
    heartbeat_before_snapshot: u64,
    oldest_snapshot: Option<u64>,
    /// It has been sent the tail up to this timestamp.
    sent_until: u64,
    /// What was applied at its last two heartbeats, unless it has nothing open. It knows of the
    /// first, so it asks for no outcome of a commit before that.
    applied: Option<(u64, u64)>,
}

impl Holders {
    pub fn new(epoch: u64) -> Holders {
        let (table, outlines, holders, clients, committing, branches, woken) = Default::default();
        Holders {
            epoch,
            tickets_issued: 0,
            table,
            outlines,
            holders,
            clients,
            committing,
            branches,
            woken,
        }
    }

    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The ticket of the claim's holder, which is created if the claim has no ticket yet. Returns
    /// `None` if the holder has been lost. The result names this manager's epoch, whichever manager
    /// has issued it.
    pub fn admit(&mut self, claim: &Claim, applied: u64, now: Duration) -> Option<Ticket> {
        let ticket = match claim.ticket {
            Some(ticket) => self.is_valid(claim).then_some(ticket)?,
            None => {
                self.note_open(claim.holder.client, applied, now);
                let holder = self.new_holder(claim, now);
                self.holders.entry(claim.holder).or_insert(holder).ticket
            }
        };
        Some(Ticket { epoch: self.epoch, ..ticket })
    }

    /// For how long a holder has existed.
    pub fn age(&self, id: HolderId, now: Duration) -> Duration {
        self.holders.get(&id).map_or(Duration::ZERO, |it| now.saturating_sub(it.created_at))
    }

    /// Takes over what a node held under earlier managers, with the same tickets.
    pub fn reclaim(&mut self, report: Report, horizon: u64, now: Duration) {
        let Report { client, holders, outlines } = report;
        self.note_open(client, horizon, now);
        for Reported { claim, age, locks, .. } in holders {
            let holder = self.new_holder(&claim, now.saturating_sub(age));
            self.holders.insert(claim.holder, holder);
            let owner = Owner { holder: claim.holder, session: claim.session };
            locks
                .into_iter()
                .for_each(|(target, mode)| self.table.granted.add(owner, target, mode));
        }
        for (number, outline) in outlines {
            let id = HolderId { client, number };
            if let Some(holder) = self.holders.get_mut(&id) {
                holder.last_number = outline.number;
                self.outlines.set(id, holder.session, outline);
            }
        }
    }

    /// The locks of a committing holder, unless they are too many for a record.
    pub fn locks_to_store(&self, claim: Claim) -> Option<StoredLocks> {
        let mut bytes_left = STORED_BYTES_MAX;
        let held = self.table.granted.of(claim.holder).into_iter().flat_map(|it| it.iter());
        let locks = held.map(|(target, mode)| {
            bytes_left = bytes_left.checked_sub(target.size())?;
            Some((target, mode))
        });
        let outline = self.outlines.get(claim.holder).cloned();
        Some(StoredLocks { claim, locks: locks.collect::<Option<_>>()?, outline })
    }

    /// Takes over a holder that has committed under an earlier manager, and is not published.
    pub fn inherit(&mut self, StoredLocks { claim, locks, outline }: StoredLocks, now: Duration) {
        // No late spill may change its locks.
        let holder = Holder { last_number: u64::MAX, ..self.new_holder(&claim, now) };
        let reclaimed = self.holders.insert(claim.holder, holder);
        assert!(reclaimed.is_none(), "{:?} has committed, and was reclaimed", claim.holder);
        self.change_phase(claim.holder, Phase::Open, Phase::Committing);
        for (target, mode) in locks {
            let owner = Owner { holder: claim.holder, session: claim.session };
            self.table.granted.add(owner, target, mode);
        }
        if let Some(outline) = outline {
            self.outlines.set(claim.holder, claim.session, outline);
        }
    }

    /// Replaces a holder's locks on keys by their outline. A late spill is ignored, since the node
    /// has locks by then that are not in its files.
    pub fn spill(&mut self, claim: &Claim, outline: Outline) {
        let is_valid = self.is_valid(claim);
        let Some(holder) = self.holders.get_mut(&claim.holder) else { return };
        if is_valid && holder.last_number < outline.number {
            holder.last_number = outline.number;
            self.outlines.set(claim.holder, claim.session, outline);
            self.table.spill(Owner { holder: claim.holder, session: claim.session });
        }
    }

    /// The same, unless another session has or awaits a lock in a range.
    pub fn lease(&mut self, claim: &Claim, outline: Outline, range: KeyRange) -> LockOutcome {
        let (owner, target) =
            (Owner { holder: claim.holder, session: claim.session }, Target::Range(range));
        let targets = std::slice::from_ref(&target).into();
        let wanted =
            Wanted { session: owner.session_id(), targets, mode: Mode::Exclusive, backward: false };
        if !self.table.is_uncontended(owner, &target) || !self.outlines.suspects(&wanted).is_empty()
        {
            return LockOutcome::Refused;
        }
        self.spill(claim, outline.clone());
        match self.outlines.get(claim.holder) == Some(&outline) {
            true => LockOutcome::Granted { skipped: Vec::new() },
            false => LockOutcome::Refused,
        }
    }

    /// Puts spilled locks back into the table, and returns the keys that are new there.
    pub fn unspill(&mut self, answers: Answers) -> Vec<(HolderId, Bytes)> {
        let (granted, mut added) = (&mut self.table.granted, Vec::new());
        for ((id, _), locks) in answers {
            let owner = Owner { holder: id, session: self.holders[&id].session };
            for (point, mode) in locks {
                let target = Target::Point(point.clone());
                let is_new = !granted.of(id).is_some_and(|held| held.overlaps(&target));
                added.extend(is_new.then_some((id, point)));
                granted.add(owner, target, mode);
            }
        }
        added
    }

    /// Takes those out again, unless the session that needed them waits now.
    pub fn respill(&mut self, session: SessionId, added: Vec<(HolderId, Bytes)>) {
        if !added.is_empty() && !self.table.has_waiter(session) {
            added.into_iter().for_each(|(id, point)| self.table.granted.release_key(id, point));
        }
    }

    /// Every ticket so far is older than this one.
    pub fn next_ticket(&self) -> Ticket {
        Ticket { epoch: self.epoch, serial: self.tickets_issued + 1 }
    }

    pub fn is_valid(&self, claim: &Claim) -> bool {
        self.holders.get(&claim.holder).is_some_and(|holder| Some(holder.ticket) == claim.ticket)
    }

    /// Whether a claim is valid, and its holder has not begun to commit.
    pub fn is_open(&self, claim: &Claim) -> bool {
        self.is_valid(claim) && self.holders[&claim.holder].phase == Phase::Open
    }

    /// Keeps a snapshot for a node until it reports it. Returns how far it has been sent the tail.
    pub fn note_snapshot(&mut self, node: NodeState, timestamp: u64, now: Duration) -> &mut u64 {
        let client = self.note_open(node.client, timestamp, now);
        client.oldest_snapshot.get_or_insert(timestamp);
        client.heartbeat_before_snapshot = client.heartbeat_before_snapshot.max(node.heartbeat);
        &mut client.sent_until
    }

    /// Grants locks of an admitted holder, up to the first that would have to wait.
    pub fn try_lock(&mut self, claim: &Claim, targets: &[Target], mode: Mode) -> bool {
        self.table.try_acquire(
            Owner { holder: claim.holder, session: claim.session },
            targets,
            mode,
        )
    }

    pub fn exists(&self, holder: HolderId) -> bool {
        self.holders.contains_key(&holder)
    }

    /// Takes the request of an admitted holder. If it has to wait, its call is woken with the outcome.
    pub fn lock(&mut self, request: LockRequest, call: CallId, now: Duration) -> LockOutcome {
        let LockRequest { claim, number, targets, mode, on_conflict, .. } = request;
        let owner = Owner { holder: claim.holder, session: claim.session };
        let outcome = self.table.acquire(owner, number, targets, mode, on_conflict);
        let holder = self.holders.get_mut(&claim.holder).expect("it is admitted");
        holder.last_number = holder.last_number.max(number);
        if outcome == LockOutcome::Waiting {
            let earlier = holder.waiting.replace(call);
            self.woken.extend(earlier.map(|earlier| (earlier, LockOutcome::Waiting)));
            if holder.request.0 < number {
                holder.request = (number, now);
            }
        }
        self.wake();
        outcome
    }

    /// The next call whose wait has ended. With `Waiting`, it must ask again.
    pub fn next_woken(&mut self) -> Option<(CallId, LockOutcome)> {
        self.woken.pop_front()
    }

    /// The number of requests that wait.
    pub fn waiting(&self) -> usize {
        self.table.waiting()
    }

    /// Whether a request waits for something that a holder has locked.
    pub fn is_awaited(&self, holder: HolderId) -> bool {
        self.table.is_awaited(holder)
    }

    /// Whether a holder's request waits for a lock of one that is committing.
    pub fn awaits_commit(&self, holder: HolderId) -> bool {
        let commits = |id| self.holders.get(&id).is_some_and(|it| it.phase == Phase::Committing);
        self.table.holders_before(holder).any(commits)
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

    /// Marks a holder as committing, if it still has its locks and the ones that it requires.
    pub fn begin_commit(
        &mut self,
        claim: &Claim,
        requires: &[Claim],
        branch: Option<&BranchStep>,
    ) -> Admission {
        let session = (claim.holder.client, claim.session);
        match self.holders.get(&claim.holder).filter(|_| self.is_valid(claim)).map(|it| it.phase) {
            None => return Admission::Unknown,
            Some(Phase::Failed) => {
                let failure = self.holders[&claim.holder].failure.clone();
                return failure.map_or(Admission::Unknown, Admission::Failed);
            }
            Some(Phase::Committing) => return Admission::UnderWay,
            Some(Phase::Open) => {}
        }
        if self.committing.range((session, 0)..=(session, u64::MAX)).next().is_some() {
            return Admission::Postponed;
        }
        self.table.cancel_any(claim.holder);
        self.wake();
        if requires.iter().all(|claim| self.is_valid(claim)) {
            self.change_phase(claim.holder, Phase::Open, Phase::Committing);
            // A branch would take those locks over, and preparing it shows no write.
            if !matches!(branch, Some(BranchStep::Prepare(_))) {
                self.keep_session_locks(claim, requires);
            }
            Admission::Admitted
        } else {
            self.change_phase(claim.holder, Phase::Open, Phase::Failed);
            Admission::Lost
        }
    }

    pub fn fail_commit(&mut self, id: HolderId, why: Bytes) {
        self.change_phase(id, Phase::Committing, Phase::Failed);
        self.holders.entry(id).and_modify(|holder| holder.failure = Some(why));
    }

    /// Releases the locks of a holder that has committed, or hands them to its prepared branch.
    pub fn complete_commit(&mut self, id: HolderId, branch: Option<BranchStep>, now: Duration) {
        self.change_phase(id, Phase::Committing, Phase::Open);
        branch.into_iter().for_each(|step| self.step_branch(id, step, now));
        self.remove(id);
    }

    /// Gives a committing holder the names that its session and the required holders have locked.
    /// Those may end with their node, and whoever gets such a lock next must see the commit.
    fn keep_session_locks(&mut self, claim: &Claim, requires: &[Claim]) {
        let owner = Owner { holder: claim.holder, session: claim.session };
        let granted = &mut self.table.granted;
        let required = requires.iter().map(|it| it.holder);
        let others = granted.of_session(owner.session_id()).filter(|id| *id != claim.holder);
        let all = others.chain(required).filter_map(|id| granted.of(id));
        let names = all.flat_map(|held| held.iter().take_while(|(target, _)| target.is_name()));
        for (name, mode) in Vec::from_iter(names) {
            granted.add(owner, name, mode);
        }
    }

    fn change_phase(&mut self, id: HolderId, from: Phase, to: Phase) {
        let holder = self.holders.get_mut(&id).expect("a committing holder is kept");
        assert!(holder.phase == from, "{id:?} is {:?}, and not {from:?}", holder.phase);
        holder.phase = to;
        let entry = ((id.client, holder.session), id.number);
        match to {
            Phase::Committing => self.committing.insert(entry),
            _ => self.committing.remove(&entry),
        };
    }

    fn remove(&mut self, id: HolderId) {
        let waiting = self.holders.remove(&id).and_then(|holder| holder.waiting);
        self.woken.extend(waiting.map(|call| (call, LockOutcome::Waiting)));
        self.outlines.remove(id);
        self.table.release(id);
        self.wake();
    }

    fn step_branch(&mut self, id: HolderId, step: BranchStep, now: Duration) {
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

    pub fn restore_branch(&mut self, name: Bytes, locks: Locks, now: Duration) {
        let owner = self.new_branch(name, now);
        locks.into_iter().for_each(|(target, mode)| self.table.granted.add(owner, target, mode));
    }

    /// Drops a holder with its locks. Returns false if it stays because it is committing.
    pub fn release(&mut self, id: HolderId) -> bool {
        let committing =
            self.holders.get(&id).is_some_and(|holder| holder.phase == Phase::Committing);
        if !committing {
            self.remove(id);
        }
        !committing
    }

    pub fn heartbeat(&mut self, heartbeat: &Heartbeat, applied: u64, now: Duration) {
        let client = self.clients.entry(heartbeat.client).or_default();
        if heartbeat.sequence <= client.heartbeat {
            return;
        }
        let Heartbeat { sequence, mut oldest_snapshot, .. } = *heartbeat;
        if sequence <= client.heartbeat_before_snapshot {
            oldest_snapshot = oldest_snapshot.or(client.oldest_snapshot);
        }
        let is_open = oldest_snapshot.is_some() || !heartbeat.holders.is_empty();
        let before = client.applied.map_or(applied, |(_, last)| last);
        let applied = is_open.then_some((before, applied));
        *client =
            Client { heard_at: now, heartbeat: sequence, oldest_snapshot, applied, ..*client };
        for (holder, number) in &heartbeat.cancelled {
            self.cancel(HolderId { client: heartbeat.client, number: *holder }, *number);
        }
        for id in self.holders_of(heartbeat.client, heartbeat.next_number) {
            if heartbeat.holders.binary_search(&id.number).is_err() {
                self.release(id);
            }
        }
    }

    /// The clients that have holders which are not committing, and were last heard of before `time`.
    pub fn silent_since(&self, time: Duration) -> Vec<u64> {
        let silent = self.clients.iter().filter(|(_, client)| client.heard_at < time);
        let can_expire = |id: &HolderId| self.holders[id].phase != Phase::Committing;
        let has_holders = |client: &u64| self.holders_of(*client, u64::MAX).iter().any(can_expire);
        silent.map(|(client, _)| *client).filter(has_holders).collect()
    }

    /// Whether another process of a client's node has been heard of since the client fell silent.
    pub fn has_successor(&self, client: u64) -> bool {
        let heard_at = self.clients[&client].heard_at;
        self.clients.iter().any(|(id, other)| share_node(client, *id) && other.heard_at > heard_at)
    }

    /// Drops the holders of a client whose tickets before `next` have been revoked.
    pub fn expire(&mut self, client: u64, next: Ticket) {
        for id in self.holders_of(client, u64::MAX) {
            if self.holders[&id].ticket < next {
                self.release(id);
            }
        }
    }

    /// Forgets the silent clients without holders. One that had something open is kept longer.
    pub fn forget_clients(&mut self, idle_before: Duration, open_before: Duration) {
        let holders = &self.holders;
        self.clients.retain(|id, client| {
            let first = holders.range(HolderId { client: *id, number: 0 }..).next();
            first.is_some_and(|(holder, _)| holder.client == *id)
                || client.heard_at
                    >= if client.applied.is_some() { open_before } else { idle_before }
        });
    }

    /// The oldest timestamp whose versions, or after which the records of commits, may be asked for.
    pub fn oldest_needed(&self) -> Option<u64> {
        let needed = |it: &Client| [it.oldest_snapshot, it.applied.map(|(first, _)| first)];
        self.clients.values().flat_map(needed).flatten().min()
    }

    /// The oldest snapshot that a node has reported, or has been given since.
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
                is_committing: holder.is_some_and(|it| it.phase == Phase::Committing),
                lock_count: held.map_or(0, |it| it.len() as u64) + self.outlines.count(*id),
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

    fn note_open(&mut self, client: u64, applied: u64, now: Duration) -> &mut Client {
        let client = self.clients.entry(client).or_default();
        client.heard_at = now;
        client.applied.get_or_insert((applied, applied));
        client
    }

    fn new_holder(&mut self, claim: &Claim, created_at: Duration) -> Holder {
        let next = self.next_ticket();
        self.tickets_issued += 1;
        Holder {
            ticket: claim.ticket.unwrap_or(next),
            session: claim.session,
            label: claim.label,
            serial: next.serial,
            created_at,
            request: (0, created_at),
            last_number: 0,
            phase: Phase::Open,
            failure: None,
            waiting: None,
        }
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
        for (id, outcome) in self.table.take_ended() {
            let waiting = self.holders.get_mut(&id).and_then(|holder| holder.waiting.take());
            // A caller that is gone learns the outcome when it sends its request again.
            self.woken.extend(waiting.map(|call| (call, outcome)));
        }
    }
}
