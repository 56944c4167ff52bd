//! Share groups (KIP-932), on the [queues](topics::queue) that RocketMQ's consumers use too.
//!
//! The queue decides who gets a record, so every member is assigned all partitions and the members
//! need not know of each other. What we know of a member therefore lives in its connection. After a
//! reconnect it is unknown, and joins again.

pub mod admin;
mod session;

use super::group_settings::{LOCK, SHARE_HEARTBEAT, SHARE_SESSION};
use super::{Call, Reading, membership};
use crate::errors::Refusal;
use crate::groups::Place;
use crate::permissions::{GROUP, Permission, READ};
use crate::wire::*;
use session::Session;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use topics::Topic;
use topics::queue::Queue;

/// The epoch with which a member joins, or a session is opened.
const OPENING: i32 = 0;
/// The epoch with which a member leaves, or a session is closed.
const CLOSING: i32 = -1;

/// A connection's share consumer.
#[derive(Debug, Default)]
pub struct Shares {
    member: Option<Member>,
    session: Option<Session>,
}

#[derive(Debug)]
struct Member {
    id: String,
    epoch: i32,
    topics: BTreeSet<String>,
    assignment: NamedAssignment,
    place: Place,
}

pub async fn heartbeat(
    call: &Call,
    request: ShareGroupHeartbeatRequest,
    reading: &mut Reading,
) -> GroupHeartbeatResponse {
    beat(call, request, reading).await.unwrap_or_else(|refusal| GroupHeartbeatResponse {
        message: refusal.message.clone(),
        error: refusal.into(),
        ..default()
    })
}

async fn beat(
    call: &Call,
    request: ShareGroupHeartbeatRequest,
    reading: &mut Reading,
) -> Result<GroupHeartbeatResponse, Refusal> {
    let (broker, known) = (&call.broker, &mut reading.shares.member);
    let ShareGroupHeartbeatRequest { group, member: id, epoch, topics, .. } = request;
    check_group(call, &GROUP, &group)?;
    if epoch == CLOSING {
        *known = None;
        return Ok(GroupHeartbeatResponse { member: Some(id), epoch, ..default() });
    } else if !broker.groups.coordinates(&group).await {
        // Administrators would not find the member here.
        *known = None;
        return Err(Code::NOT_COORDINATOR.into());
    } else if epoch == OPENING {
        let place = Place::new(&broker.share_members, &group, broker.db.random());
        *known =
            Some(Member { id: id.clone(), epoch, topics: default(), assignment: default(), place });
    }
    let member = known.as_mut().filter(|member| member.id == id).ok_or(Code::UNKNOWN_MEMBER_ID)?;
    if let Some(topics) = topics {
        topics.iter().try_for_each(|topic| call.authorize(&READ, topic))?;
        member.topics = topics.into_iter().collect();
    }
    let (all, settings) =
        (broker.topics.catalog().list_cached().await?, reading.settings.get(call, &group).await?);
    let read = all.iter().filter(|topic| member.topics.contains(&topic.name));
    let topics = read.map(|topic| NamedPartitions {
        id: topic.id,
        name: topic.name.clone(),
        partitions: (0..topic.partitions as i32).collect(),
    });
    let assignment = NamedAssignment { topics: topics.collect() };
    if member.epoch == OPENING || assignment != member.assignment {
        (member.epoch, member.assignment) = (member.epoch + 1, assignment);
    }
    member.place.renew(
        member.describe(call),
        broker.db.now() + Duration::from_millis(settings.get(&SHARE_SESSION)),
    );
    let by_id =
        |it: &NamedPartitions| TopicPartitions { id: it.id, partitions: it.partitions.clone() };
    let assignment = || Assignment { topics: member.assignment.topics.iter().map(by_id).collect() };
    Ok(GroupHeartbeatResponse {
        member: Some(id),
        epoch: member.epoch,
        interval_ms: settings.get(&SHARE_HEARTBEAT) as i32,
        assignment: (epoch != member.epoch).then(assignment),
        ..default()
    })
}

impl Member {
    fn describe(&self, call: &Call) -> ShareMemberDescription {
        let client = membership::client(call);
        ShareMemberDescription {
            member: self.id.clone(),
            rack: None,
            epoch: self.epoch,
            client_id: client.id,
            client_host: client.host,
            topics: self.topics.iter().cloned().collect(),
            assignment: self.assignment.clone(),
        }
    }
}

pub async fn fetch(
    call: &Call,
    request: ShareFetchRequest,
    reading: &mut Reading,
) -> ShareFetchResponse {
    let shares = &mut reading.shares;
    if request.session_epoch == OPENING {
        shares.session = Some(Session::new(call, &request.group, &request.member));
    }
    let session = match enter(call, shares, &request.group, &request.member, request.session_epoch)
    {
        Ok(session) => session,
        Err(Refusal { error, message }) => {
            return ShareFetchResponse { error, message, ..default() };
        }
    };
    let settings = match reading.settings.get(call, &request.group).await {
        Ok(settings) => settings,
        Err(_) => {
            // The client opens a new session.
            shares.session = None;
            return ShareFetchResponse { error: Code::SHARE_SESSION_NOT_FOUND, ..default() };
        }
    };
    let mut answers = BTreeMap::new();
    for (key, acknowledge_error) in session.acknowledge(call, &request.topics).await {
        answers.insert(key, SharedPartition { index: key.1, acknowledge_error, ..default() });
    }
    if request.session_epoch == CLOSING {
        shares.session = None;
    } else {
        session.subscribe(&request.topics, &request.forgotten);
        session.receive(call, &request, &settings, &mut answers).await;
    }
    let topics = by_topic(answers).map(|(id, partitions)| SharedTopic { id, partitions });
    ShareFetchResponse {
        lock_ms: settings.get(&LOCK) as i32,
        topics: topics.collect(),
        ..default()
    }
}

pub async fn acknowledge(
    call: &Call,
    request: ShareAcknowledgeRequest,
    shares: &mut Shares,
) -> ShareAcknowledgeResponse {
    let session = match enter(call, shares, &request.group, &request.member, request.session_epoch)
    {
        Ok(session) => session,
        Err(Refusal { error, message }) => {
            return ShareAcknowledgeResponse { error, message, ..default() };
        }
    };
    let answer = |(key, error): ((u128, i32), Code)| {
        (key, AcknowledgedPartition { index: key.1, error, ..default() })
    };
    let answers =
        session.acknowledge(call, &request.topics).await.into_iter().map(answer).collect();
    if request.session_epoch == CLOSING {
        shares.session = None;
    }
    let topics = by_topic(answers).map(|(id, partitions)| AcknowledgedTopic { id, partitions });
    ShareAcknowledgeResponse { topics: topics.collect(), ..default() }
}

/// The connection's session, if this is its next request.
fn enter<'a>(
    call: &Call,
    shares: &'a mut Shares,
    group: &str,
    member: &str,
    epoch: i32,
) -> Result<&'a mut Session, Refusal> {
    check_group(call, &GROUP, group)?;
    let session = shares.session.as_mut().filter(|session| session.is_of(group, member));
    let session = session.ok_or(Code::SHARE_SESSION_NOT_FOUND)?;
    if epoch != CLOSING && epoch != session.epoch {
        return Err(Code::INVALID_SHARE_SESSION_EPOCH.into());
    }
    session.epoch = session.epoch.checked_add(1).unwrap_or(1);
    Ok(session)
}

fn check_group(call: &Call, permission: &Permission, group: &str) -> Result<(), Refusal> {
    call.authorize(permission, group)?;
    topics::queue::check_group(group).map_err(|why| Refusal::new(Code::INVALID_GROUP_ID, why))
}

/// A group's queue, which begins where the broker's setting says unless the group has its own.
fn queue(call: &Call, topic: &Arc<Topic>, group: &str) -> topics::Result<Queue> {
    let queue = call.broker.queues.queue(topic, group)?;
    Ok(if call.broker.options.get().shares_begin_at_end {
        queue.latest_by_default()
    } else {
        queue
    })
}

fn by_topic<T>(answers: BTreeMap<(u128, i32), T>) -> impl Iterator<Item = (u128, Vec<T>)> {
    let mut topics = BTreeMap::<u128, Vec<T>>::new();
    answers.into_iter().for_each(|((id, _), answer)| topics.entry(id).or_default().push(answer));
    topics.into_iter()
}
