//! The requests with which consumers join a group, stay in it and leave it.

use super::group_settings::{self, CONSUMER_HEARTBEAT, CONSUMER_SESSION};
use super::{Call, whole_names};
use crate::groups::classic::Join;
use crate::groups::consumer::migration::Upgrade;
use crate::groups::consumer::{Heartbeat, SubscribedTopic};
use crate::groups::{Client, Group, Reply, Step};
use crate::permissions::{GROUP, READ};
use crate::wire::*;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use topics::Topic;

/// Kafka's least is six seconds. A shorter session only risks the member's own rebalances.
pub const SESSION_TIMEOUTS_MS: RangeInclusive<i32> = 1_000..=1_800_000;
/// The longest id of a member, an instance or a client that is stored.
const ID_BYTES_MAX: usize = 256;

pub async fn join(call: &Call, request: JoinGroupRequest) -> JoinGroupResponse {
    let (name, member) = (request.group.clone(), request.member.clone());
    let refused = |error| JoinGroupResponse { error, member, ..default() };
    if let Err(error) = check(call, &name, &request.instance) {
        return refused(error);
    } else if request.member.len() > 2 * ID_BYTES_MAX {
        return refused(Code::UNKNOWN_MEMBER_ID);
    } else if !SESSION_TIMEOUTS_MS.contains(&request.session_timeout_ms) {
        return refused(Code::INVALID_SESSION_TIMEOUT);
    }
    let client = client(call);
    let join = Join {
        new_id: new_id(call, request.instance.as_ref().unwrap_or(&client.id)),
        initial_delay: call.broker.options.get().initial_rebalance_delay,
        version: call.version(),
        request,
        client,
    };
    let topics = match call.broker.topics.catalog().list_cached().await {
        Ok(topics) => topics,
        Err(error) => return refused(error.into()),
    };
    let reply = call.broker.groups.wait(&name, |Step { group, now, effects, .. }, ticket| {
        if let Some(group) = group.classic() {
            group.join(now, join, ticket, effects);
        } else {
            let resolve =
                &|names: &[String], pattern: &str| resolve(Some(call), &topics, names, pattern);
            let response =
                group.consumer(None, effects)?.classic_join(now, join, resolve, effects)?;
            effects.reply(ticket, Reply::Join(response));
        }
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
        match group {
            Group::Classic(group) => group.sync(now, request, ticket, effects),
            Group::Consumer(group) => {
                effects.reply(ticket, Reply::Sync(group.classic_sync(now, &request)?))
            }
        }
        Ok(())
    });
    match reply.await {
        Reply::Sync(response) => response,
        Reply::Refused(error) => refused(error),
        Reply::Join(_) => refused(Code::REBALANCE_IN_PROGRESS),
    }
}

pub async fn heartbeat(call: &Call, request: HeartbeatRequest) -> HeartbeatResponse {
    let HeartbeatRequest { group: name, generation, member, instance } = &request;
    let beat = async {
        check(call, name, instance)?;
        let classic = |Step { group, now, .. }: Step| match group {
            Group::Classic(group) => {
                group.heartbeat(now, member, instance, *generation).map(|()| true)
            }
            Group::Consumer(_) => Ok(false),
        };
        if call.broker.groups.step(name, classic).await? {
            return Ok(());
        }
        // A group of both protocols has no leader that would notice new topics and partitions.
        let topics = call.broker.topics.catalog().list_cached().await?;
        let mixed = |Step { group, now, .. }: Step| match group {
            Group::Classic(group) => group.heartbeat(now, member, instance, *generation),
            Group::Consumer(group) => {
                let resolve =
                    &|names: &[String], pattern: &str| resolve(Some(call), &topics, names, pattern);
                group.classic_heartbeat(now, &request, resolve)
            }
        };
        call.broker.groups.step(name, mixed).await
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
                Group::Consumer(group) => group.remove(&one, effects),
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
    settings: &mut group_settings::Cache,
) -> GroupHeartbeatResponse {
    let (broker, name) = (&call.broker, request.group.clone());
    if request.member.is_empty() && request.epoch == 0 {
        request.member = new_id(call, "member");
    }
    let beat = async {
        check(call, &name, &request.instance)?;
        if request.member.len() > ID_BYTES_MAX
            || request.epoch == 0 && request.topics.is_none() && request.pattern.is_none()
            || request.epoch == 0 && request.rebalance_timeout_ms < 0
        {
            return Err(Code::INVALID_REQUEST);
        }
        for topic in request.topics.iter().flatten() {
            call.authorize(&READ, topic)?;
        }
        let topics = broker.topics.catalog().list_cached().await?;
        let settings = settings.get(call, &name).await?;
        let beat = |Step { group, now, effects, .. }: Step| {
            let any = &|names: &[String], pattern: &str| resolve(None, &topics, names, pattern);
            let resolve =
                &|names: &[String], pattern: &str| resolve(Some(call), &topics, names, pattern);
            let joining = (request.epoch == 0).then_some(Upgrade { now, resolve: any });
            let session_timeout = Duration::from_millis(settings.get(&CONSUMER_SESSION));
            let heartbeat = Heartbeat { request, client: client(call), session_timeout, resolve };
            group.consumer(joining, effects)?.heartbeat(now, heartbeat, effects)
        };
        let response = broker.groups.step(&name, beat).await?;
        Ok(GroupHeartbeatResponse {
            interval_ms: settings.get(&CONSUMER_HEARTBEAT) as i32,
            ..response
        })
    };
    match beat.await {
        Ok(response) => response,
        Err(error) => {
            let why = "the group's members are no plain consumers, or use their own assignor; stop them first";
            let message = (error == Code::GROUP_ID_NOT_FOUND).then(|| why.into());
            GroupHeartbeatResponse { error, message, ..default() }
        }
    }
}

/// The topics that a member subscribes to. With a `call`, only those that its caller may read.
fn resolve(
    call: Option<&Call>,
    topics: &[Arc<Topic>],
    names: &[String],
    pattern: &str,
) -> Result<Vec<SubscribedTopic>, Code> {
    let pattern = whole_names(pattern)?;
    let names = BTreeSet::from_iter(names);
    let is_wanted = |name: &String| {
        names.contains(name) || pattern.as_ref().is_some_and(|pattern| pattern.is_match(name))
    };
    let wanted = topics
        .iter()
        .filter(|topic| is_wanted(&topic.name) && call.is_none_or(|it| it.may(&READ, &topic.name)));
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
    if group.is_empty() {
        return Err(Code::INVALID_GROUP_ID);
    }
    let is_short = instance.as_ref().is_none_or(|instance| instance.len() <= ID_BYTES_MAX);
    if is_short { Ok(()) } else { Err(Code::INVALID_REQUEST) }
}

pub(super) fn client(call: &Call) -> Client {
    let id = call.client_id[..call.client_id.floor_char_boundary(ID_BYTES_MAX)].into();
    Client { id, host: format!("/{}", call.caller.address.ip()) }
}

fn new_id(call: &Call, prefix: &str) -> String {
    format!("{prefix}-{:016x}{:016x}", call.broker.db.random(), call.broker.db.random())
}
