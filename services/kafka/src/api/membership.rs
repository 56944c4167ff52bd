//! The requests with which consumers join a group, stay in it and leave it.

use super::Call;
use crate::groups::classic::Join;
use crate::groups::consumer::{Heartbeat, SubscribedTopic};
use crate::groups::{Client, Group, Reply, Step};
use crate::wire::*;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use topics::Topic;
use topics::permissions::{GROUP, READ};

/// Kafka's least is six seconds. A shorter session only risks the member's own rebalances.
const SESSION_TIMEOUTS_MS: RangeInclusive<i32> = 1_000..=1_800_000;
/// The longest id of a member, an instance or a client that is stored.
const ID_BYTES_MAX: usize = 256;

pub async fn join(call: &Call, request: JoinGroupRequest) -> JoinGroupResponse {
    let (name, member) = (request.group.clone(), request.member.clone());
    let refused = |error| JoinGroupResponse { error, member, ..default() };
    if let Err(error) = check(call, &name, &request.instance) {
        return refused(error);
    } else if !SESSION_TIMEOUTS_MS.contains(&request.session_timeout_ms) {
        return refused(Code::INVALID_SESSION_TIMEOUT);
    }
    let client = client(call);
    let join = Join {
        new_id: new_id(call, request.instance.as_ref().unwrap_or(&client.id)),
        initial_delay: call.broker.options.initial_rebalance_delay,
        version: call.version(),
        request,
        client,
    };
    let reply = call.broker.groups.wait(&name, |Step { group, now, effects, .. }, ticket| {
        group.classic().ok_or(Code::INCONSISTENT_GROUP_PROTOCOL)?.join(now, join, ticket, effects);
        Ok(())
    });
    match reply.await {
        Reply::Join(response) => response,
        Reply::Refused(error) => refused(error),
        Reply::Sync(_) => refused(Code::REBALANCE_IN_PROGRESS),
    }
}

pub async fn sync(call: &Call, request: SyncGroupRequest) -> SyncGroupResponse {
    let (name, refused) = (request.group.clone(), |error| SyncGroupResponse { error, ..default() });
    if let Err(error) = check(call, &name, &request.instance) {
        return refused(error);
    }
    let reply = call.broker.groups.wait(&name, |Step { group, now, effects, .. }, ticket| {
        group.classic().ok_or(Code::UNKNOWN_MEMBER_ID)?.sync(now, request, ticket, effects);
        Ok(())
    });
    match reply.await {
        Reply::Sync(response) => response,
        Reply::Refused(error) => refused(error),
        Reply::Join(_) => refused(Code::REBALANCE_IN_PROGRESS),
    }
}

pub async fn heartbeat(call: &Call, request: HeartbeatRequest) -> HeartbeatResponse {
    let HeartbeatRequest { group: name, generation, member, instance } = request;
    let beat = async {
        check(call, &name, &instance)?;
        call.broker
            .groups
            .step(&name, |Step { group, now, .. }| {
                group
                    .classic()
                    .ok_or(Code::UNKNOWN_MEMBER_ID)?
                    .heartbeat(now, &member, &instance, generation)
            })
            .await
    };
    HeartbeatResponse { error: Code::of(beat.await), throttle_ms: 0 }
}

/// Administrators use this request too, to remove the static members of either protocol.
pub async fn leave(call: &Call, request: LeaveGroupRequest) -> LeaveGroupResponse {
    let LeaveGroupRequest { group: name, member, mut members } = request;
    if call.version() < 3 {
        members = vec![LeavingMember { member, ..default() }];
    }
    let leave_all = |Step { group, now, effects, .. }: Step| {
        let leave = |one: LeavingMember| {
            let result = match &mut *group {
                Group::Classic(group) => group.leave(now, &one, effects),
                Group::Consumer(group) => group.leave(
                    &group.id_of(&one.instance).unwrap_or(one.member.clone()),
                    false,
                    effects,
                ),
            };
            LeftMember { member: one.member, instance: one.instance, error: Code::of(result) }
        };
        Ok(Vec::from_iter(members.into_iter().map(leave)))
    };
    let left = async {
        check(call, &name, &None)?;
        call.broker.groups.step(&name, leave_all).await
    };
    match left.await {
        Ok(members) if call.version() < 3 => {
            LeaveGroupResponse { error: members[0].error, ..default() }
        }
        Ok(members) => LeaveGroupResponse { members, ..default() },
        Err(error) => LeaveGroupResponse { error, ..default() },
    }
}

pub async fn consumer_heartbeat(
    call: &Call,
    mut request: ConsumerGroupHeartbeatRequest,
) -> GroupHeartbeatResponse {
    let (broker, name) = (&call.broker, request.group.clone());
    if request.member.is_empty() && request.epoch == 0 {
        request.member = new_id(call, "member");
    }
    let beat = async {
        check(call, &name, &request.instance)?;
        if request.member.len() > ID_BYTES_MAX
            || request.epoch == 0 && request.rebalance_timeout_ms < 0
        {
            return Err(Code::INVALID_REQUEST);
        }
        for topic in request.topics.iter().flatten() {
            call.authorize(&READ, topic)?;
        }
        let topics = broker.topics.catalog().list_cached().await?;
        broker
            .groups
            .step(&name, |Step { group, now, effects, .. }| {
                let resolve =
                    &|names: &[String], pattern: &str| resolve(call, &topics, names, pattern);
                let session_timeout = broker.options.session_timeout;
                let heartbeat =
                    Heartbeat { request, client: client(call), session_timeout, resolve };
                group.consumer().ok_or(Code::GROUP_ID_NOT_FOUND)?.heartbeat(now, heartbeat, effects)
            })
            .await
    };
    let interval_ms = broker.options.heartbeat_interval.as_millis() as i32;
    match beat.await {
        Ok(response) => GroupHeartbeatResponse { interval_ms, ..response },
        Err(error) => {
            let why = "the group has members that use another protocol; stop them first";
            let message = (error == Code::GROUP_ID_NOT_FOUND).then(|| why.into());
            GroupHeartbeatResponse { error, message, ..default() }
        }
    }
}

/// The topics that a member subscribes to and may read. An empty pattern is no pattern.
fn resolve(
    call: &Call,
    topics: &[Arc<Topic>],
    names: &[String],
    pattern: &str,
) -> Result<Vec<SubscribedTopic>, Code> {
    let compile =
        |pattern| regex::RegexBuilder::new(&format!("^(?:{pattern})$")).size_limit(1 << 18).build();
    let pattern = Some(pattern).filter(|pattern| !pattern.is_empty()).map(compile).transpose();
    let pattern = pattern.map_err(|_| Code::INVALID_REGULAR_EXPRESSION)?;
    let names = BTreeSet::from_iter(names);
    let is_wanted = |name: &String| {
        names.contains(name) || pattern.as_ref().is_some_and(|pattern| pattern.is_match(name))
    };
    let wanted =
        topics.iter().filter(|topic| is_wanted(&topic.name) && call.may(&READ, &topic.name));
    Ok(wanted
        .map(|topic| SubscribedTopic {
            id: topic.id,
            name: topic.name.clone(),
            partitions: topic.partitions as i32,
        })
        .collect())
}

fn check(call: &Call, group: &str, instance: &Option<String>) -> Result<(), Code> {
    call.authorize(&GROUP, group)?;
    let is_short = instance.as_ref().is_none_or(|instance| instance.len() <= ID_BYTES_MAX);
    if is_short { Ok(()) } else { Err(Code::INVALID_REQUEST) }
}

fn client(call: &Call) -> Client {
    let id = call.client_id[..call.client_id.floor_char_boundary(ID_BYTES_MAX)].into();
    Client { id, host: format!("/{}", call.caller.address.ip()) }
}

fn new_id(call: &Call, prefix: &str) -> String {
    format!("{prefix}-{:016x}{:016x}", call.broker.db.random(), call.broker.db.random())
}
