//! Keeps this node's groups in memory, runs their timers, and stores their changes.
//!
//! Heartbeats touch only memory. Every change that a member may act on is written to the group's
//! row before anybody is answered, by a compare-and-set on the version that was loaded. Offset
//! commits depend on that version too. So if two nodes both believe that they coordinate a group,
//! only one of them can start a generation, and the other can no longer commit for an older one.
//! A node that loses a compare-and-set drops the group, and its members look for the coordinator.
//! It also checks the version before it tells a member that it is fenced, which may be fatal to it.
//!
//! The row names its *owner*. A node writes its own name there before it first writes an offset,
//! which changes the version and so fences the commits that its predecessor has under way.
//!
//! That leaves the requests in the sockets of a paused node. When it resumes, it is rightly the
//! coordinator again, but its clients have long repeated those requests elsewhere and gone on. So a
//! node that takes a group back from one of lower rank also stores a fence, and refuses the commits
//! of connections that were opened before. A node that steps in for one of higher rank may have been
//! paused too, and have missed the other's return. It stores a fence if an offset was committed
//! after it last saw that node, so most failovers close no further connection.

use super::presence::Presence;
use super::{Effects, Group, Reply, Ticket};
use crate::brokers;
use crate::transactions::channel;
use crate::wire::Code;
use futures_util::future::{FutureExt, OptionFuture};
use handle::db::{Database, Version};
use kit::resources::tasks::supervise;
use kit::{Live, Peers};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use topics::{Owner, Topics};

/// How often a group's timer checks that this node still coordinates it, and that its row is ours.
const RECHECK: Duration = Duration::from_secs(2);

/// The errors after which a member gives up its partitions or a commit, or stops.
const FENCING: [Code; 6] = [
    Code::UNKNOWN_MEMBER_ID,
    Code::ILLEGAL_GENERATION,
    Code::FENCED_MEMBER_EPOCH,
    Code::STALE_MEMBER_EPOCH,
    Code::FENCED_INSTANCE_ID,
    Code::UNRELEASED_INSTANCE_ID,
];

/// The groups that this node coordinates. It is cheap to clone.
#[derive(Clone)]
pub struct Coordinator {
    topics: Topics,
    peers: Peers,
    presence: Presence,
    session_timeout: Live<Duration>,
    slots: Arc<Mutex<BTreeMap<String, Arc<Slot>>>>,
}

/// A group's place in memory. It has a timer task for as long as it is in the map.
#[derive(Default)]
struct Slot {
    /// A step takes the group out and puts it back when its changes are stored. If the step fails
    /// or is dropped, the group is gone and the next step loads it again.
    group: tokio::sync::Mutex<Option<Loaded>>,
    changed: Notify,
}

struct Loaded {
    group: Group,
    version: Version,
    /// The generation in that version of the row.
    generation: i32,
    owner: Option<Owner>,
    /// The topics in its row.
    topics: Vec<String>,
    /// Whether the row is from a release that did not store them.
    lacks_topics: bool,
    waiting: BTreeMap<Ticket, oneshot::Sender<Reply>>,
    tickets: u64,
}

/// What a request can do with its group.
pub struct Step<'a> {
    pub group: &'a mut Group,
    pub now: Duration,
    pub effects: &'a mut Effects,
    /// The version of the row from which the group came.
    pub version: Version,
}

/// This node's right to write a group's offsets.
#[derive(Clone, Copy, Debug)]
pub struct Claim {
    /// The version of the group's row on which the write must depend.
    pub version: Version,
    /// The requests of connections that precede this may be late.
    pub fence: i64,
}

impl Coordinator {
    pub fn new(topics: Topics, peers: Peers, session_timeout: Live<Duration>) -> Coordinator {
        let presence = Presence::start(topics.database(), peers.clone());
        Coordinator { topics, peers, presence, session_timeout, slots: Arc::default() }
    }

    /// Whether this node believes that it coordinates a group.
    pub async fn coordinates(&self, name: &str) -> bool {
        brokers::coordinator(&self.peers.nodes().await, name) == Some(self.peers.node())
    }

    /// Applies a request to a group, and returns its result when the group's changes are stored.
    pub async fn step<T>(
        &self,
        name: &str,
        work: impl FnOnce(Step) -> Result<T, Code>,
    ) -> Result<T, Code> {
        self.run(name, |loaded, now, effects| {
            work(Step { group: &mut loaded.group, now, effects, version: loaded.version })
        })
        .await
    }

    /// Like [`step`](Coordinator::step), for a request whose answer may depend on other members.
    pub async fn wait(
        &self,
        name: &str,
        work: impl FnOnce(Step, Ticket) -> Result<(), Code>,
    ) -> Reply {
        let (sender, receiver) = oneshot::channel();
        let begun = self.run(name, |loaded, now, effects| {
            loaded.tickets += 1;
            let (ticket, version) = (Ticket(loaded.tickets), loaded.version);
            work(Step { group: &mut loaded.group, now, effects, version }, ticket)?;
            loaded.waiting.insert(ticket, sender);
            Ok(())
        });
        match begun.await {
            Ok(()) => receiver.await.unwrap_or(Reply::Refused(Code::NOT_COORDINATOR)),
            Err(error) => Reply::Refused(error),
        }
    }

    /// Checks a request that will write offsets, and makes this node the group's owner.
    pub async fn claim<T>(
        &self,
        name: &str,
        check: impl FnOnce(&Group, Version) -> Result<T, Code>,
    ) -> Result<(T, Claim), Code> {
        let slot = self.enter(name).await?;
        let mut place = slot.group.lock().await;
        let mut loaded = self.take(name, &mut place).await?;
        let result = match check(&loaded.group, loaded.version) {
            Ok(checked) => Ok((checked, self.own(name, &mut loaded).await?)),
            Err(error) => {
                self.confirm(name, &loaded, [error]).await?;
                Err(error)
            }
        };
        *place = Some(loaded).filter(|own| own.group.deadline(self.db().now()).is_some());
        result
    }

    /// Drops a group from memory if another node has written its row.
    pub async fn refresh(&self, name: &str) -> Result<(), Code> {
        let slot = self.slot(name);
        let Some(own) = slot.group.lock().await.as_ref().map(|loaded| loaded.version) else {
            return Ok(());
        };
        if self.stored_version(name).await? != own {
            // If the version has moved on meanwhile, that write was ours.
            slot.group.lock().await.take_if(|loaded| loaded.version == own);
        }
        Ok(())
    }

    async fn run<T>(
        &self,
        name: &str,
        work: impl FnOnce(&mut Loaded, Duration, &mut Effects) -> Result<T, Code>,
    ) -> Result<T, Code> {
        let slot = self.enter(name).await?;
        let mut place = slot.group.lock().await;
        let mut loaded = self.take(name, &mut place).await?;
        let (now, mut effects) = (self.db().now(), Effects::default());
        let due_before = loaded.group.deadline(now);
        let result = work(&mut loaded, now, &mut effects);
        let replies = effects.replies.iter().map(|(_, reply)| reply.error());
        let errors = Vec::from_iter(replies.chain(result.as_ref().err().copied()));
        self.confirm(name, &loaded, errors).await?;
        self.settle(name, &mut loaded, effects).await?;
        if let Some(due) = loaded.group.deadline(now) {
            *place = Some(loaded);
            if due_before.is_none_or(|before| due < before) {
                slot.changed.notify_one();
            }
        }
        result
    }

    /// Fails if one of these errors would fence a member, and another node has written the row.
    async fn confirm(
        &self,
        name: &str,
        loaded: &Loaded,
        errors: impl IntoIterator<Item = Code>,
    ) -> Result<(), Code> {
        let fences = errors.into_iter().any(|error| FENCING.contains(&error));
        let is_outdated = fences && self.stored_version(name).await? != loaded.version;
        if is_outdated { Err(Code::NOT_COORDINATOR) } else { Ok(()) }
    }

    async fn stored_version(&self, name: &str) -> Result<Version, Code> {
        Ok(self.topics.groups().get(name).await?.map_or(Version::ABSENT, |(_, version)| version))
    }

    /// The slot of a group that this node coordinates.
    async fn enter(&self, name: &str) -> Result<Arc<Slot>, Code> {
        topics::Group::check_name(name)?;
        if self.coordinates(name).await { Ok(self.slot(name)) } else { Err(Code::NOT_COORDINATOR) }
    }

    /// Takes a group out of its slot, or loads it.
    async fn take(&self, name: &str, place: &mut Option<Loaded>) -> Result<Loaded, Code> {
        if let Some(loaded) = place.take() {
            return Ok(loaded);
        }
        let (row, version) = self.topics.groups().get(name).await?.unwrap_or_default();
        let group = Group::restore(&row, self.db().now(), self.session_timeout.get())?;
        let (generation, waiting) = (group.generation(), BTreeMap::new());
        let topics::Group { owner, topics, .. } = row;
        let lacks_topics = group.topics().is_some_and(|current| current != topics);
        Ok(Loaded { group, version, generation, owner, topics, lacks_topics, waiting, tickets: 0 })
    }

    /// Writes this node into the group's row unless it is there, and changes nothing else.
    async fn own(&self, name: &str, loaded: &mut Loaded) -> Result<Claim, Code> {
        let owner = self.successor(name, loaded.owner).await?;
        if loaded.owner != Some(owner) {
            let (row, _) = self.topics.groups().get(name).await?.unwrap_or_default();
            self.store(name, loaded, topics::Group { owner: Some(owner), ..row }).await?;
        }
        Ok(Claim { version: loaded.version, fence: owner.fence })
    }

    /// This node as the owner of a group that had this one.
    async fn successor(&self, name: &str, last: Option<Owner>) -> Result<Owner, Code> {
        let node = self.peers.node();
        let fence = match last {
            Some(last) if last.node != node && self.may_have_missed(name, last.node).await? => {
                channel::next_fence(&self.db().essential()).await?
            }
            Some(last) => last.fence,
            None => 0,
        };
        Ok(Owner { node, fence })
    }

    /// Whether requests may have waited in this node while another one committed offsets.
    async fn may_have_missed(&self, name: &str, other: u64) -> Result<bool, Code> {
        if brokers::rank(name, other) < brokers::rank(name, self.peers.node()) {
            return Ok(true);
        }
        let offsets = self.topics.groups().offsets(name).await?;
        let newest_ms = offsets.values().map(|offset| offset.committed_ms).max();
        let Some(newest_ms) = newest_ms else { return Ok(false) };
        let idle = Duration::from_millis(self.topics.now_ms().await?.saturating_sub(newest_ms));
        Ok(self.presence.absent_for(other).await.is_none_or(|absent| idle < absent))
    }

    async fn store(&self, name: &str, loaded: &mut Loaded, row: topics::Group) -> Result<(), Code> {
        loaded.version = self.topics.groups().store(name, &row, loaded.version).await?;
        (loaded.owner, loaded.topics) = (row.owner, row.topics);
        Ok(())
    }

    /// Stores the group if it has changed, and then sends the answers.
    async fn settle(
        &self,
        name: &str,
        loaded: &mut Loaded,
        mut effects: Effects,
    ) -> Result<(), Code> {
        loaded.group.settle(self.db().now(), &mut effects);
        let (from, to) = (loaded.generation, loaded.group.generation());
        assert!(from <= to, "the generation of {name:?} went back from {from} to {to}");
        assert!(from == to || effects.store, "generation {to} of {name:?} would not be stored");
        if effects.store || loaded.lacks_topics {
            let owner = Some(self.successor(name, loaded.owner).await?);
            let changed_ms = self.topics.now_ms().await?;
            // A consumer that crashes at its first record must stay behind after it has left.
            let topics = loaded.group.topics().unwrap_or_else(|| loaded.topics.clone());
            let row = topics::Group { changed_ms, owner, topics, ..loaded.group.row() };
            self.store(name, loaded, row).await?;
            (loaded.generation, loaded.lacks_topics) = (to, false);
        }
        for (ticket, reply) in effects.replies {
            if let Some(sender) = loaded.waiting.remove(&ticket) {
                // The client may have gone. Its session will expire.
                drop(sender.send(reply));
            }
        }
        let known = loaded.group.waiting_count();
        assert_eq!(loaded.waiting.len(), known, "{name:?} would never answer a waiting request");
        Ok(())
    }

    fn slot(&self, name: &str) -> Arc<Slot> {
        let mut slots = self.slots();
        if let Some(slot) = slots.get(name) {
            return slot.clone();
        }
        let slot = slots.entry(name.into()).or_default().clone();
        let (this, name, weak) = (self.clone(), name.to_owned(), Arc::downgrade(&slot));
        self.db().spawn(supervise("kafka-group", move || {
            let timer = weak.upgrade().map(|slot| this.clone().keep_time(name.clone(), slot));
            OptionFuture::from(timer).map(drop)
        }));
        slot
    }

    /// A slot's timer. It ends when the slot is empty and no request uses it.
    async fn keep_time(self, name: String, slot: Arc<Slot>) {
        let mut recheck_at = self.db().now() + RECHECK;
        loop {
            let now = self.db().now();
            let due =
                slot.group.lock().await.as_ref().and_then(|loaded| loaded.group.deadline(now));
            let pause = due.map_or(recheck_at, |due| due.min(recheck_at)).saturating_sub(now);
            self.db().within(pause, slot.changed.notified()).await;
            let mut is_ours = self.coordinates(&name).await;
            if is_ours && recheck_at <= self.db().now() {
                // A node that cannot read the row is cut off, and must not expire members.
                is_ours = self.refresh(&name).await.is_ok();
            }
            if recheck_at <= self.db().now() {
                recheck_at = self.db().now() + RECHECK;
            }
            let mut place = slot.group.lock().await;
            if let Some(mut loaded) = place.take().filter(|_| is_ours) {
                let (now, mut effects) = (self.db().now(), Effects::default());
                loaded.group.tick(now, &mut effects);
                let is_stored = self.settle(&name, &mut loaded, effects).await.is_ok();
                *place = Some(loaded).filter(|own| is_stored && own.group.deadline(now).is_some());
            }
            let mut slots = self.slots();
            if place.is_none() && Arc::strong_count(&slot) == 2 {
                slots.remove(&name);
                return;
            }
        }
    }

    fn slots(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Slot>>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn db(&self) -> &Database {
        self.topics.database()
    }
}
