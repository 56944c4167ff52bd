//! The group coordinator.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `classic` | the classic protocol, in which a member computes the assignment |
//! | `consumer` | the protocol of KIP-848, in which the coordinator does |
//! | `assignor` | how it does that |
//! | `coordinator` | keeps groups in memory, runs their timers, and stores their changes |
//! | `share_roster` | the members of share groups |
//!
//! The protocols are pure: they take the time and a request, and return [`Effects`].

mod assignor;
pub mod classic;
pub mod consumer;
mod coordinator;
mod presence;
mod share_roster;

pub use coordinator::{Claim, Coordinator, Step};
pub use share_roster::{Place, ShareRoster};

use crate::stored;
use crate::wire::{Code, JoinGroupResponse, SyncGroupResponse};
use classic::ClassicGroup;
use consumer::ConsumerGroup;
use consumer::migration::Upgrade;
use handle::db::Version;
use std::time::Duration;

/// The most members of a group.
const MEMBERS_MAX: usize = 2_000;
/// The most bytes of all members' metadata. With the assignments it must fit in one value.
const GROUP_BYTES_MAX: usize = 2 << 20;
/// The most topics that a group's row names as subscribed, since they are in that value too.
const STORED_TOPICS_MAX: usize = 1_000;

/// A group of either protocol. It changes the protocol while it is empty, or by a
/// [migration](consumer::migration). Its generation counts on either way, since a member of the
/// consumer protocol keeps its id, and a late commit of its own must not match again.
#[derive(Debug)]
pub enum Group {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
}

/// Names a request that waits for its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

/// The answer to a request that may have waited.
#[derive(Debug)]
pub enum Reply {
    Join(JoinGroupResponse),
    Sync(SyncGroupResponse),
    Refused(Code),
}

/// What must follow a step of a group.
#[derive(Debug, Default)]
pub struct Effects {
    /// The group must be stored before anybody is answered.
    store: bool,
    replies: Vec<(Ticket, Reply)>,
}

/// What administrators see of a member's process.
#[derive(Clone, Debug, Default)]
pub struct Client {
    pub id: String,
    pub host: String,
}

/// Who commits offsets.
#[derive(Clone, Debug)]
pub struct Committer {
    pub member: String,
    pub instance: Option<String>,
    /// The generation or the member's epoch. It is negative for a consumer outside the group.
    pub generation: i32,
    pub transactional: bool,
}

impl Reply {
    fn error(&self) -> Code {
        match self {
            Reply::Join(response) => response.error,
            Reply::Sync(response) => response.error,
            Reply::Refused(error) => *error,
        }
    }
}

impl Effects {
    pub fn reply(&mut self, ticket: Ticket, reply: Reply) {
        self.replies.push((ticket, reply));
    }
}

impl Group {
    /// The group in a row.
    pub fn restore(
        row: &topics::Group,
        now: Duration,
        session_timeout: Duration,
    ) -> Result<Group, Code> {
        let details = row.details.clone();
        Ok(match row.kind.as_str() {
            "" => Group::Classic(ClassicGroup::default()),
            "classic" => Group::Classic(ClassicGroup::restore(stored::decode(details)?, now)),
            "consumer" => {
                let (stored, classic) = stored::decode_extended(details)?;
                Group::Consumer(
                    ConsumerGroup::restore(stored, now, session_timeout).with_classic(classic, now),
                )
            }
            _ => return Err(Code::GROUP_ID_NOT_FOUND),
        })
    }

    /// Its row, without the time, the owner and the topics.
    pub fn row(&self) -> topics::Group {
        let (kind, protocol_type, state, details) = match self {
            Group::Classic(group) => {
                ("classic", group.protocol_type(), group.state(), stored::encode(group.stored()))
            }
            Group::Consumer(group) => {
                let details = stored::encode_extended(group.stored(), group.stored_classic());
                ("consumer", "consumer", group.state(), details)
            }
        };
        let (kind, protocol_type, state) = (kind.into(), protocol_type.into(), state.into());
        topics::Group {
            kind,
            protocol_type,
            state,
            members: self.member_count() as u32,
            changed_ms: 0,
            details,
            ..topics::Group::default()
        }
    }

    /// Its generation or its epoch.
    pub fn generation(&self) -> i32 {
        match self {
            Group::Classic(group) => group.generation(),
            Group::Consumer(group) => group.epoch(),
        }
    }

    pub fn member_count(&self) -> usize {
        match self {
            Group::Classic(group) => group.member_count(),
            Group::Consumer(group) => group.member_count(),
        }
    }

    /// The group for a member of the classic protocol, unless it has members of the other one.
    pub fn classic(&mut self) -> Option<&mut ClassicGroup> {
        if self.member_count() == 0 && !matches!(self, Group::Classic(_)) {
            *self = Group::Classic(ClassicGroup::empty(self.generation()));
        }
        if let Group::Classic(group) = self { Some(group) } else { None }
    }

    /// The group for a member of the consumer protocol. One that is `joining` converts a classic group.
    pub fn consumer(
        &mut self,
        joining: Option<Upgrade>,
        effects: &mut Effects,
    ) -> Result<&mut ConsumerGroup, Code> {
        if let Group::Classic(group) = self {
            *self = Group::Consumer(match joining {
                _ if group.member_count() == 0 => ConsumerGroup::empty(group.generation()),
                Some(upgrade) => upgrade.convert(group, effects)?,
                None => return Err(Code::UNKNOWN_MEMBER_ID),
            });
        }
        if let Group::Consumer(group) = self { Ok(group) } else { Err(Code::GROUP_ID_NOT_FOUND) }
    }

    /// The topics that its members subscribe to, in order, unless it has no members.
    pub fn topics(&self) -> Option<Vec<String>> {
        let topics = match self {
            Group::Classic(group) => group.topics(),
            Group::Consumer(group) => group.topics(),
        };
        (self.member_count() > 0).then(|| topics.into_iter().take(STORED_TOPICS_MAX).collect())
    }

    pub fn is_subscribed(&self, topic: &str) -> bool {
        match self {
            Group::Classic(group) => group.is_subscribed(topic),
            Group::Consumer(group) => group.is_subscribed(topic),
        }
    }

    /// Whether offsets may be committed. A consumer outside the group may while it is empty, and a
    /// transactional producer that names no member always may.
    pub fn check_commit(&self, version: Version, by: &Committer) -> Result<(), Code> {
        let Committer { member, instance, generation, transactional } = by;
        let is_anonymous = *transactional && member.is_empty() && instance.is_none();
        if *generation < 0 && (self.member_count() == 0 || is_anonymous) {
            return Ok(());
        } else if version == Version::ABSENT && self.member_count() == 0 {
            return Err(Code::ILLEGAL_GENERATION);
        }
        match self {
            Group::Classic(group) => {
                group.check_commit(member, instance, *generation, *transactional)
            }
            Group::Consumer(group) => match group.check_commit(member, *generation) {
                Err(Code::STALE_MEMBER_EPOCH) if *transactional || group.is_classic(member) => {
                    Err(Code::ILLEGAL_GENERATION)
                }
                result => result,
            },
        }
    }

    /// Returns a group to the classic protocol if only such members are left.
    fn settle(&mut self, now: Duration, effects: &mut Effects) {
        if let Group::Consumer(group) = self
            && let Some(classic) = group.downgrade(now)
        {
            *self = Group::Classic(classic);
            effects.store = true;
        }
    }

    /// How many requests wait for other members.
    fn waiting_count(&self) -> usize {
        if let Group::Classic(group) = self { group.waiting_count() } else { 0 }
    }

    fn tick(&mut self, now: Duration, effects: &mut Effects) {
        match self {
            Group::Classic(group) => group.tick(now, effects),
            Group::Consumer(group) => group.tick(now, effects),
        }
    }

    /// When to call [`tick`](Group::tick). A group without a deadline need not stay in memory.
    fn deadline(&self, now: Duration) -> Option<Duration> {
        match self {
            Group::Classic(group) => group.deadline(now),
            Group::Consumer(group) => group.deadline(),
        }
    }
}
