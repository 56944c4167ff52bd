//! Share groups (KIP-932), on the [queues](topics::queue) that RocketMQ's consumers use too.
//!
//! The queue decides who gets a record, so every member is assigned all partitions and the members
//! need not know of each other. What we know of a member therefore lives in its connection. After a
//! reconnect it is unknown, and joins again.

mod session;

use super::Call;
use crate::errors::Refusal;
use crate::wire::*;
use session::Session;
use std::collections::{BTreeMap, BTreeSet};
use topics::permissions::{GROUP, READ};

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

#[derive(Debug, Default)]
struct Member {
    id: String,
    epoch: i32,
    topics: BTreeSet<String>,
    assignment: Assignment,
}

pub async fn heartbeat(
    call: &Call,
    request: ShareGroupHeartbeatRequest,
    shares: &mut Shares,
) -> GroupHeartbeatResponse {
    let (member, interval_ms) =
        (Some(request.member.clone()), call.broker.options.heartbeat_interval.as_millis() as i32);
    match beat(call, request, &mut shares.member).await {
        Ok((epoch, assignment)) => {
            GroupHeartbeatResponse { member, epoch, interval_ms, assignment, ..default() }
        }
        Err(refusal) => GroupHeartbeatResponse {
            message: refusal.message.clone(),
            error: refusal.into(),
            ..default()
        },
    }
}

/// Returns the member's epoch, and its assignment if that has changed.
async fn beat(
    call: &Call,
    request: ShareGroupHeartbeatRequest,
    known: &mut Option<Member>,
) -> Result<(i32, Option<Assignment>), Refusal> {
    check_group(call, &request.group)?;
    match request.epoch {
        CLOSING => return Ok((CLOSING, None)),
        OPENING => *known = Some(Member { id: request.member.clone(), ..default() }),
        _ => {}
    }
    let member = known
        .as_mut()
        .filter(|member| member.id == request.member)
        .ok_or(Code::UNKNOWN_MEMBER_ID)?;
    if let Some(topics) = request.topics {
        topics.iter().try_for_each(|topic| call.authorize(&READ, topic))?;
        member.topics = topics.into_iter().collect();
    }
    let all = call.broker.topics.catalog().list_cached().await?;
    let read = all.iter().filter(|topic| member.topics.contains(&topic.name));
    let topics = read.map(|topic| TopicPartitions {
        id: topic.id,
        partitions: (0..topic.partitions as i32).collect(),
    });
    let assignment = Assignment { topics: topics.collect() };
    if member.epoch == OPENING || assignment != member.assignment {
        (member.epoch, member.assignment) = (member.epoch + 1, assignment);
    }
    Ok((member.epoch, (request.epoch != member.epoch).then(|| member.assignment.clone())))
}

pub async fn fetch(
    call: &Call,
    request: ShareFetchRequest,
    shares: &mut Shares,
) -> ShareFetchResponse {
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
    let mut answers = BTreeMap::new();
    for (key, acknowledge_error) in session.acknowledge(call, &request.topics).await {
        answers.insert(key, SharedPartition { index: key.1, acknowledge_error, ..default() });
    }
    if request.session_epoch == CLOSING {
        shares.session = None;
    } else {
        session.subscribe(&request.topics, &request.forgotten);
        session.receive(call, &request, &mut answers).await;
    }
    let topics = by_topic(answers).map(|(id, partitions)| SharedTopic { id, partitions });
    ShareFetchResponse { lock_ms: session::LOCK_MS as i32, topics: topics.collect(), ..default() }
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
    check_group(call, group)?;
    let session = shares.session.as_mut().filter(|session| session.is_of(group, member));
    let session = session.ok_or(Code::SHARE_SESSION_NOT_FOUND)?;
    if epoch != CLOSING && epoch != session.epoch {
        return Err(Code::INVALID_SHARE_SESSION_EPOCH.into());
    }
    session.epoch = session.epoch.checked_add(1).unwrap_or(1);
    Ok(session)
}

pub(super) fn check_group(call: &Call, group: &str) -> Result<(), Refusal> {
    call.authorize(&GROUP, group)?;
    topics::queue::check_group(group).map_err(|why| Refusal::new(Code::INVALID_GROUP_ID, why))
}

fn by_topic<T>(answers: BTreeMap<(u128, i32), T>) -> impl Iterator<Item = (u128, Vec<T>)> {
    let mut topics = BTreeMap::<u128, Vec<T>>::new();
    answers.into_iter().for_each(|((id, _), answer)| topics.entry(id).or_default().push(answer));
    topics.into_iter()
}
