//! One leader for a name, among the instances of a service.
//!
//! ```
//! use underpin_handle::db::{Bucket, Database, Error, election::Election};
//!
//! const REPORTS: Bucket = Bucket::system("_reports");
//!
//! async fn report(db: &Database, node: u64) -> Result<(), Error> {
//!     let election = Election::new(db, "reporter", node);
//!     let lease = &election.lead().await;
//!     db.transact(|txn| async move {
//!         lease.fence(&txn).await?;
//!         txn.set(&REPORTS, "last", "written by the only leader");
//!         Ok(())
//!     })
//!     .await
//! }
//! ```
//!
//! The leader rewrites its *lease row* four times in each lease period. Another instance takes over
//! once it has seen the same version of that row for a whole period on its own monotonic clock. The
//! leader counts on nine tenths of the period, from before it sent the write. So two instances
//! never believe in their leases at once, unless their clocks' rates differ by more than a tenth.
//!
//! A takeover also writes the *epoch row*, which [`Lease::fence`] reads. Renewals leave that row
//! alone, so they never conflict with the leader's transactions. Fencing needs no clock at all.
//!
//! Nothing is read or written before the first call, and only the leader has a background task. A
//! dead leader is therefore replaced only while some instance keeps calling [`Election::leader`]
//! or waits in [`Election::lead`].
//!
//! Services use `kit::Role`, which builds on this. It hands the lead over at a planned stop, and
//! [replaces](Election::replace) a dead leader before its lease has run out.

use super::{Bucket, Database, Error, Transaction, Version, Versioned, Write};
use crate::task::locked;
use crate::world::Pending;
use bytes::{Buf, BufMut, Bytes};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

const ELECTIONS: Bucket = Bucket::system("_elections");
/// Long enough to outlast a change of leader in the shard that holds the rows.
const PERIOD: Duration = Duration::from_secs(4);
const FORMAT: u8 = 1;

/// One instance's part in an election. Clones are the same instance. When the last clone is
/// dropped, its lease runs out.
#[derive(Clone, Debug)]
pub struct Election(Arc<Candidate>);

/// Who leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The leader's node.
    pub node: u64,
    /// It is greater for each new leader.
    pub epoch: u64,
}

/// This instance's leadership in one epoch.
#[derive(Clone, Debug)]
pub struct Lease {
    election: Election,
    epoch: u64,
}

#[derive(Debug)]
struct Candidate {
    db: Database,
    bucket: Bucket,
    name: String,
    node: u64,
    /// Tells this instance from earlier ones on the same node.
    instance: u64,
    period: Duration,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The epoch that this instance leads, and until when it is sure of that.
    held: Option<(u64, Duration)>,
    /// Another leader, and until when it is reported without a read.
    other: Option<(Leader, Duration)>,
    /// The version of the lease row, and when it was first seen.
    observed: Option<(Version, Duration)>,
    /// Epochs up to this one were resigned or lost, and are never held again.
    ended: u64,
    /// The latest epoch for which a task renews the lease.
    renewed: u64,
    /// Whether the lease is left to run out.
    is_paused: bool,
}

/// The value of both rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Row {
    leader: Leader,
    instance: u64,
    /// Zero after the leader has resigned.
    period: Duration,
}

impl Election {
    /// A candidate on `node`, with a lease of four seconds in the system bucket `_elections`.
    pub fn new(db: &Database, name: &str, node: u64) -> Election {
        Election::with(db, ELECTIONS, name, node, PERIOD)
    }

    /// A candidate whose rows lie in `bucket`, below `election/NAME/`. A fenced transaction stays
    /// on one shard if its other keys are near them.
    pub fn with(db: &Database, bucket: Bucket, name: &str, node: u64, period: Duration) -> Self {
        assert!(period >= Duration::from_millis(10), "a lease of {period:?} is too short");
        let (name, instance, state) = (name.to_owned(), db.random(), Mutex::default());
        let db = db.essential();
        Election(Arc::new(Candidate { db, bucket, name, node, instance, period, state }))
    }

    /// Who leads. If nobody does, this instance takes the lead. The answer is cached, so call this
    /// for each request. Another node's leadership is a hint: it may have died a moment ago.
    pub async fn leader(&self) -> Result<Leader, Error> {
        loop {
            if let Some(leader) = self.0.cached() {
                return Ok(leader);
            }
            if let Some(leader) = self.campaign().await? {
                return Ok(leader);
            }
        }
    }

    /// Who leads, if anybody has taken the lead and not resigned. It never writes, so the leader
    /// may be long dead.
    pub fn observe(&self) -> Pending<'_, Result<Option<Leader>, Error>> {
        Box::pin(async move {
            let row = self.0.read().await?.map(|(row, _)| row);
            Ok(row.filter(|row| !row.period.is_zero()).map(|row| row.leader))
        })
    }

    /// Begins a new epoch at once if `leader` still leads and is another instance. Call
    /// [`leader`](Election::leader) afterwards. The predecessor is fenced, but it may believe in its
    /// lease for the rest of its period, so [`Lease::is_valid`] proves nothing in such an election.
    pub fn replace(&self, leader: Leader) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move {
            let this = &*self.0;
            if let Some((row, version)) = this.read().await?
                && row.leader == leader
                && row.instance != this.instance
            {
                this.take_over(leader.epoch, version).await?;
            }
            self.forget_leader();
            Ok(())
        })
    }

    /// Stops or resumes the renewals. Without them another instance takes over after a period.
    pub fn pause_renewals(&self, is_paused: bool) {
        locked(&self.0.state).is_paused = is_paused;
    }

    /// This instance's lease, if it is valid now. It sends no request.
    pub fn lease(&self) -> Option<Lease> {
        Some(Lease { election: self.clone(), epoch: self.0.valid_epoch()? })
    }

    /// Waits until this instance leads.
    pub async fn lead(&self) -> Lease {
        loop {
            // An error means that the cluster is unavailable, which only makes the wait longer.
            let _ = self.leader().await;
            if let Some(lease) = self.lease() {
                return lease;
            }
            self.0.db.sleep(self.0.period / 4).await;
        }
    }

    /// Drops the cached leader. Call it when that node did not answer or says that it does not lead.
    pub fn forget_leader(&self) {
        locked(&self.0.state).other = None;
    }

    /// Gives up the lead, so that the next instance that asks need not wait for the lease.
    pub fn resign(&self) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move {
            let this = &*self.0;
            let Some((epoch, _)) = locked(&this.state).held else { return Ok(()) };
            this.end(epoch);
            let own = this.row(epoch);
            let resigned = Row { period: Duration::ZERO, ..own };
            let work = |txn: Transaction| async move {
                if txn.get(&this.bucket, this.key("lease")).await? == Some(own.encode()) {
                    this.write_both(&txn, resigned);
                }
                Ok(())
            };
            this.db.transact(work).await
        })
    }

    /// Reads the lease row and acts on it. Returns `None` if the caller must look again.
    fn campaign(&self) -> Pending<'_, Result<Option<Leader>, Error>> {
        Box::pin(async move {
            let this = &*self.0;
            let Some((row, version)) = this.read().await? else {
                return this.take_over(0, Version::ABSENT).await.map(|()| None);
            };
            let (epoch, now) = (row.leader.epoch, this.db.now());
            let (since, ended) = {
                let mut state = locked(&this.state);
                let same = state.observed.filter(|(seen, _)| *seen == version);
                (state.observed.insert(same.unwrap_or((version, now))).1, state.ended)
            };
            let own = row.instance == this.instance && row.leader.node == this.node;
            if own && epoch > ended {
                if locked(&this.state).is_paused {
                    return Ok(Some(row.leader));
                }
                if this.valid_epoch() != Some(epoch) {
                    this.renew(epoch, version).await?;
                }
                self.keep_renewing(epoch);
            } else if own || now.saturating_sub(since) >= row.period {
                this.take_over(epoch, version).await?;
            } else if row.leader.node == this.node {
                // The lease of this node's previous process must run out first.
                this.db.sleep(row.period / 8).await;
            } else {
                locked(&this.state).other = Some((row.leader, now + row.period / 8));
                return Ok(Some(row.leader));
            }
            Ok(None)
        })
    }

    fn keep_renewing(&self, epoch: u64) {
        let mut state = locked(&self.0.state);
        if state.renewed < epoch {
            state.renewed = epoch;
            drop(state);
            let db = self.0.db.clone();
            self.0.db.spawn(renew_while_leading(Arc::downgrade(&self.0), db, self.0.period, epoch));
        }
    }
}

impl Lease {
    /// The epoch. State in memory that was built in an earlier epoch is outdated.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Whether it is certain that no other instance leads now, unless one has called
    /// [`Election::replace`]. A lease that could not be renewed in time becomes valid again if no
    /// other instance has led meanwhile.
    pub fn is_valid(&self) -> bool {
        self.election.0.valid_epoch() == Some(self.epoch)
    }

    /// Whether it is known that this lease will never be valid again.
    pub fn has_ended(&self) -> bool {
        locked(&self.election.0.state).ended >= self.epoch
    }

    /// Lets the transaction commit only while this epoch lasts.
    ///
    /// # Errors
    ///
    /// [`Error::Conflict`] if the epoch is over.
    pub async fn fence(&self, txn: &Transaction) -> Result<(), Error> {
        let this = &*self.election.0;
        if txn.get(&this.bucket, this.key("epoch")).await? == Some(this.row(self.epoch).encode()) {
            return Ok(());
        }
        this.end(self.epoch);
        Err(Error::Conflict)
    }
}

async fn renew_while_leading(of: Weak<Candidate>, db: Database, period: Duration, epoch: u64) {
    loop {
        db.sleep(period / 4).await;
        let Some(this) = of.upgrade().filter(|this| locked(&this.state).ended < epoch) else {
            return;
        };
        match this.read().await {
            // After a failure the lease runs out, unless a later renewal succeeds.
            Ok(Some((row, version))) if row == this.row(epoch) => {
                if !locked(&this.state).is_paused {
                    drop(this.renew(epoch, version).await);
                }
            }
            Ok(_) => return this.end(epoch),
            Err(_) => {}
        }
    }
}

impl Candidate {
    fn key(&self, row: &str) -> String {
        format!("election/{}/{row}", self.name)
    }

    fn row(&self, epoch: u64) -> Row {
        let leader = Leader { node: self.node, epoch };
        // The stored period has whole milliseconds, and must not be shorter than the real one.
        let period = Duration::from_millis(self.period.as_micros().div_ceil(1000) as u64);
        Row { leader, instance: self.instance, period }
    }

    fn valid_epoch(&self) -> Option<u64> {
        let (epoch, until) = locked(&self.state).held?;
        (self.db.now() < until).then_some(epoch)
    }

    fn cached(&self) -> Option<Leader> {
        let own = self.valid_epoch().map(|epoch| Leader { node: self.node, epoch });
        let other = locked(&self.state).other;
        own.or_else(|| other.filter(|(_, until)| self.db.now() < *until).map(|(leader, _)| leader))
    }

    fn end(&self, epoch: u64) {
        let mut state = locked(&self.state);
        state.ended = state.ended.max(epoch);
        state.held = state.held.filter(|(held, _)| *held > epoch);
        state.is_paused = false;
    }

    async fn read(&self) -> Result<Option<(Row, Version)>, Error> {
        let found = self.db.get(&self.bucket, self.key("lease")).await?;
        let Some(Versioned { value, version }) = found else { return Ok(None) };
        let unreadable = || {
            let name = &self.name;
            Error::Refused(format!(
                "the lease of `{name}` has an unknown format; upgrade this node"
            ))
        };
        Ok(Some((Row::decode(value).ok_or_else(unreadable)?, version)))
    }

    async fn renew(&self, epoch: u64, version: Version) -> Result<(), Error> {
        let (sent, write) = (self.db.now(), Write::set(self.row(epoch).encode()));
        match self.db.compare_and_set(&self.bucket, self.key("lease"), version, write).await {
            Ok(_) => {
                let mut state = locked(&self.state);
                if epoch > state.ended {
                    state.held = state.held.max(Some((epoch, sent + self.period * 9 / 10)));
                }
                Ok(())
            }
            Err(Error::Conflict) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Begins the epoch after `previous`, unless the lease row has changed. The lease becomes valid
    /// with its first renewal.
    async fn take_over(&self, previous: u64, version: Version) -> Result<(), Error> {
        // A restored backup may hold an epoch that this instance has already used.
        let used = {
            let state = locked(&self.state);
            state.ended.max(state.renewed)
        };
        let row = self.row(previous.max(used) + 1);
        let work = |txn: Transaction| async move {
            txn.require(&self.bucket, self.key("lease"), version).await?;
            self.write_both(&txn, row);
            Ok(())
        };
        match self.db.transact(work).await {
            Err(Error::Conflict) => Ok(()),
            result => result,
        }
    }

    fn write_both(&self, txn: &Transaction, row: Row) {
        txn.set(&self.bucket, self.key("lease"), row.encode());
        txn.set(&self.bucket, self.key("epoch"), row.encode());
    }
}

impl Row {
    fn encode(self) -> Bytes {
        let mut bytes = vec![FORMAT];
        let period_ms = self.period.as_millis() as u64;
        for number in [self.leader.epoch, self.leader.node, self.instance, period_ms] {
            bytes.put_u64(number);
        }
        bytes.into()
    }

    fn decode(mut bytes: Bytes) -> Option<Row> {
        if bytes.len() != 33 || bytes.get_u8() != FORMAT {
            return None;
        }
        let [epoch, node, instance, period_ms] = [(); 4].map(|()| bytes.get_u64());
        let period = Duration::from_millis(period_ms);
        Some(Row { leader: Leader { node, epoch }, instance, period })
    }
}
