//! Listing, describing, moving and deleting share groups. A group exists while it has members, or
//! has a queue on some topic.

use super::{check_group, queue};
use crate::api::{Call, all, distinct};
use crate::errors::Refusal;
use crate::permissions::{DELETE_GROUP, GROUP, Permission, READ, Resource, SEE, SEE_GROUP};
use crate::wire::*;
use futures_util::FutureExt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use topics::Topic;
use topics::queue::{Position, Queue};

/// The groups by name, each with the topics that it has read.
pub type ShareGroups = BTreeMap<String, Vec<Arc<Topic>>>;

pub async fn groups(call: &Call) -> topics::Result<ShareGroups> {
    let (broker, mut groups) = (&call.broker, ShareGroups::new());
    let queues = broker.queues.groups().await?;
    let topics = if queues.is_empty() { default() } else { broker.topics.catalog().list().await? };
    let by_id = BTreeMap::from_iter(topics.iter().map(|topic| (topic.id, topic)));
    for (name, ids) in queues {
        for topic in ids.iter().filter_map(|id| by_id.get(id)) {
            groups.entry(name.clone()).or_default().push(Arc::clone(topic));
        }
    }
    broker.share_members.groups().into_iter().for_each(|name| _ = groups.entry(name).or_default());
    Ok(groups)
}

pub fn state(call: &Call, group: &str) -> &'static str {
    if members(call, group).is_empty() { "Empty" } else { "Stable" }
}

pub async fn describe(
    call: &Call,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let (known, mut descriptions) = (groups(call).await.map_err(Refusal::from), Vec::new());
    for group in distinct(request.groups) {
        let exists = |known: &ShareGroups| match known.contains_key(&group) {
            true => Ok(()),
            false => Err(Refusal::new(Code::GROUP_ID_NOT_FOUND, "there is no such share group")),
        };
        let found = enter(call, &SEE_GROUP, &group).await;
        if let Err(refusal) = found.and_then(|()| exists(known.as_ref().map_err(Refusal::clone)?)) {
            let message = refusal.message.clone();
            descriptions.push(ShareDescription {
                group,
                error: refusal.into(),
                message,
                ..default()
            });
            continue;
        }
        let members = members(call, &group);
        let epoch = members.iter().map(|member| member.epoch).max().unwrap_or(0);
        descriptions.push(ShareDescription {
            state: state(call, &group).into(),
            operations: call.operations(request.with_operations, Resource::Group, &group),
            assignor: "simple".into(),
            assignment_epoch: epoch,
            epoch,
            members,
            group,
            ..default()
        });
    }
    ShareGroupDescribeResponse { groups: descriptions, throttle_ms: 0 }
}

pub async fn describe_offsets(
    call: &Call,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let (mut answers, mut seen) = (Vec::new(), BTreeSet::new());
    let known = groups(call).await.map_err(Refusal::from);
    for ShareOffsetsQuery { group, topics } in request.groups {
        if !seen.insert(group.clone()) {
            continue;
        }
        answers.push(match offsets(call, &known, &group, topics).await {
            Ok(topics) => ShareOffsets { group, topics, ..default() },
            Err(refusal) => {
                let message = refusal.message.clone();
                ShareOffsets { group, error: refusal.into(), message, ..default() }
            }
        });
    }
    DescribeShareGroupOffsetsResponse { groups: answers, throttle_ms: 0 }
}

async fn offsets(
    call: &Call,
    known: &Result<ShareGroups, Refusal>,
    group: &str,
    asked: Option<Vec<ByTopic<i32>>>,
) -> Result<Vec<ShareTopicOffsets>, Refusal> {
    check_group(call, &SEE_GROUP, group)?;
    let read = known.as_ref().map_err(Refusal::clone)?.get(group).map_or(&[][..], Vec::as_slice);
    let whole = |topic: &Arc<Topic>| ByTopic {
        name: topic.name.clone(),
        partitions: (0..topic.partitions as i32).collect(),
    };
    let asked = asked
        .unwrap_or_else(|| read.iter().filter(|it| call.may(&SEE, &it.name)).map(whole).collect());
    let mut topics = Vec::new();
    for ByTopic { name, partitions } in asked {
        let Refusal { error, message } = Refusal::of(call.see(&name));
        let topic = read.iter().find(|topic| topic.name == name && error == Code::NONE);
        let mut offsets = Vec::from_iter(partitions.iter().map(|&index| ShareOffset {
            index,
            error,
            message: message.clone(),
            ..default()
        }));
        if let Some(topic) = topic {
            let queue = queue(call, topic, group)?;
            let standings =
                all(partitions.iter().map(|index| queue.standing(*index as u32).boxed())).await;
            for (offset, standing) in offsets.iter_mut().zip(standings) {
                match standing {
                    Ok(it) => (offset.start_offset, offset.lag) = (it.start as i64, it.lag as i64),
                    Err(topics::Error::NoSuchPartition(..)) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        topics.push(ShareTopicOffsets {
            name,
            id: topic.map_or(0, |topic| topic.id),
            partitions: offsets,
        });
    }
    Ok(topics)
}

pub async fn alter_offsets(
    call: &Call,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    if let Err(Refusal { error, message }) = enter_empty(call, &GROUP, &request.group).await {
        return AlterShareGroupOffsetsResponse { error, message, ..default() };
    }
    let mut topics = Vec::new();
    for ByTopic { name, partitions } in request.topics {
        let (found, mut outcomes) = (find(call, &request.group, &name).await, Vec::new());
        for ShareStart { index, offset } in partitions {
            let to = Position { partition: index as u32, offset: offset as u64 };
            let Refusal { error, message } = match &found {
                Ok(_) if offset < 0 => {
                    Refusal::invalid(format!("got the offset {offset}, expected at least 0"))
                }
                Ok((_, queue)) => Refusal::of(queue.seek(to).await.map_err(Refusal::from)),
                Err(refusal) => refusal.clone(),
            };
            outcomes.push(PartitionOutcome { index, error, message });
        }
        topics.push(AlteredShareTopic {
            name,
            id: found.map_or(0, |it| it.0),
            partitions: outcomes,
        });
    }
    AlterShareGroupOffsetsResponse { topics, ..default() }
}

pub async fn delete_offsets(
    call: &Call,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    if let Err(Refusal { error, message }) = enter_empty(call, &DELETE_GROUP, &request.group).await
    {
        return DeleteShareGroupOffsetsResponse { error, message, ..default() };
    }
    let mut topics = Vec::new();
    for Named { name } in request.topics {
        let forget = async {
            let (id, queue) = find(call, &request.group, &name).await?;
            Ok(queue.forget().await.map(|()| id)?)
        };
        let forgotten: Result<u128, Refusal> = forget.await;
        let id = *forgotten.as_ref().unwrap_or(&0);
        let Refusal { error, message } = Refusal::of(forgotten);
        topics.push(DeletedShareTopic { name, id, error, message });
    }
    DeleteShareGroupOffsetsResponse { topics, ..default() }
}

/// Deletes a group's queues on the topics that it has read.
pub async fn delete(call: &Call, group: &str, read: &[Arc<Topic>]) -> Result<(), Code> {
    if !members(call, group).is_empty() {
        return Err(Code::NON_EMPTY_GROUP);
    }
    for topic in read {
        queue(call, topic, group)?.forget().await?;
    }
    Ok(())
}

fn members(call: &Call, group: &str) -> Vec<ShareMemberDescription> {
    call.broker.share_members.members(group, call.broker.db.now())
}

/// A topic's id, and a group's queue on it.
async fn find(call: &Call, group: &str, topic: &str) -> Result<(u128, Queue), Refusal> {
    call.authorize(&READ, topic)?;
    let topic = call.broker.topics.catalog().get(topic).await?;
    Ok((topic.id, queue(call, &topic, group)?))
}

/// Checks a permission, and that this node knows the group's members.
async fn enter(call: &Call, permission: &Permission, group: &str) -> Result<(), Refusal> {
    check_group(call, permission, group)?;
    if call.broker.groups.coordinates(group).await {
        Ok(())
    } else {
        Err(Code::NOT_COORDINATOR.into())
    }
}

/// The same before a change of the group's offsets, which needs it to be empty.
async fn enter_empty(call: &Call, permission: &Permission, group: &str) -> Result<(), Refusal> {
    enter(call, permission, group).await?;
    if !members(call, group).is_empty() {
        return Err(topics::Error::GroupInUse(group.into()).into());
    }
    call.broker.context.audit(kit::AuditEntry::of(&call.caller, "reset-group", &[group]));
    Ok(())
}
