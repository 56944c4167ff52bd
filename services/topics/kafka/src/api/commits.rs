//! Committing, reading and deleting a group's offsets.

use super::transactions::{code_of, sender};
use super::{Call, flat, nest};
use crate::connection::Close;
use crate::errors::Refusal;
use crate::groups::{Claim, Committer, Group};
use crate::permissions::{DELETE_GROUP, GROUP, READ, SEE, SEE_GROUP};
use crate::transactions::{Failure, channel, staged};
use crate::wire::*;
use handle::db::log::LogId;
use handle::db::{self, Version};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use topics::{Groups, Offset, Offsets, Partition};

/// The longest text that is stored with an offset, as in Kafka.
const METADATA_BYTES_MAX: usize = 4_096;
/// How often a write is tried again because the group changed between the check and the write.
const TRIES: usize = 5;

pub async fn commit(call: &Call, request: OffsetCommitRequest) -> OffsetCommitResponse {
    let OffsetCommitRequest { group, generation, member, instance, topics, .. } = request;
    let by = Committer { member, instance, generation, transactional: false };
    let (offsets, verdicts) = gather(call, &topics).await;
    let write = async {
        let (group, offsets) = (&group, &offsets?);
        if offsets.is_empty() {
            call.authorize(&GROUP, group)?;
            return call
                .broker
                .groups
                .step(group, |step| step.group.check_commit(step.version, &by))
                .await;
        }
        for _ in 0..TRIES {
            let version = timely(call, check(call, group, &by).await?).await?;
            let commit = |txn| async move {
                Groups::fence(&txn, group, version).await?;
                Groups::commit_in(&txn, group, offsets).await
            };
            if is_written(call, group, call.broker.db.essential().transact(commit).await).await? {
                return Ok(());
            }
        }
        Err(Code::COORDINATOR_NOT_AVAILABLE)
    };
    OffsetCommitResponse {
        topics: results(&topics, verdicts, Code::of(write.await)),
        throttle_ms: 0,
    }
}

/// TxnOffsetCommit.
pub async fn stage(
    call: &Call,
    request: TxnOffsetCommitRequest,
) -> Result<TxnPartitionsResponse, Close> {
    let TxnOffsetCommitRequest { transactional_id, group, generation, member, instance, .. } =
        request;
    let plain = |one: &TxnOffset| OffsetToCommit {
        index: one.index,
        offset: one.offset,
        leader_epoch: one.leader_epoch,
        metadata: one.metadata.clone(),
    };
    let topics = Vec::from_iter(request.topics.iter().map(|topic| topic.map(plain)));
    let by = Committer { member, instance, generation, transactional: true };
    let (offsets, verdicts) = gather(call, &topics).await;
    let write = async {
        let sender = sender(call, &transactional_id, request.producer_id, request.epoch)?;
        let offsets = offsets?;
        for _ in 0..TRIES {
            // The producer's channel keeps late requests out.
            let version = check(call, &group, &by).await?.version;
            if call.broker.transactions.stage(&sender, &group, version, &offsets).await? {
                return Ok(());
            }
            call.broker.groups.refresh(&group).await?;
        }
        Err(Failure::Refused(Code::COORDINATOR_NOT_AVAILABLE))
    };
    let error = code_of(write.await, false)?;
    Ok(TxnPartitionsResponse { topics: results(&topics, verdicts, error), throttle_ms: 0 })
}

/// Any node answers, since offsets are not cached.
pub async fn fetch(call: &Call, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let OffsetFetchRequest { group, topics, mut groups, require_stable } = request;
    if call.version() < 8 {
        groups = vec![OffsetFetchGroup { group, topics, ..default() }];
    }
    let (mut answers, mut seen) = (Vec::new(), BTreeSet::new());
    for OffsetFetchGroup { group, topics, .. } in groups {
        if !seen.insert(group.clone()) {
            continue;
        }
        answers.push(match committed(call, &group, topics.as_deref(), require_stable).await {
            Ok(topics) => GroupOffsets { group, topics, error: Code::NONE },
            Err(error) => {
                // Version 1 has no place for the error but the partitions.
                let failed = |index: &i32| CommittedOffset { index: *index, error, ..default() };
                let topics = topics.iter().flatten().filter(|_| call.version() < 2);
                GroupOffsets {
                    group,
                    topics: topics.map(|topic| topic.map(failed)).collect(),
                    error,
                }
            }
        });
    }
    match answers.pop_if(|_| call.version() < 8) {
        Some(GroupOffsets { topics, error, .. }) => {
            OffsetFetchResponse { topics, error, ..default() }
        }
        None => OffsetFetchResponse { groups: answers, ..default() },
    }
}

pub async fn delete(call: &Call, request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let (group, partitions) =
        (&request.group, call.partitions(&request.topics, |index| *index, Some(&READ)).await);
    let judge = |group: &Group, version| {
        let judge = |partition: &Result<Partition, Refusal>| match partition.clone()? {
            one if group.is_subscribed(&one.topic().name) => Err(Code::GROUP_SUBSCRIBED_TO_TOPIC),
            one => Ok(one.id()),
        };
        let verdicts = Vec::from_iter(partitions.iter().map(judge));
        if version == Version::ABSENT { Err(Code::GROUP_ID_NOT_FOUND) } else { Ok(verdicts) }
    };
    let delete = async {
        call.authorize(&DELETE_GROUP, group)?;
        for _ in 0..TRIES {
            let (verdicts, claim) = call.broker.groups.claim(group, judge).await?;
            let version = timely(call, claim).await?;
            let logs = &Vec::from_iter(verdicts.iter().flatten().copied());
            let forget = |txn| async move {
                Groups::fence(&txn, group, version).await?;
                Groups::forget_in(&txn, group, logs)
            };
            if is_written(call, group, call.broker.db.transact(forget).await).await? {
                return Ok(verdicts);
            }
        }
        Err(Code::COORDINATOR_NOT_AVAILABLE)
    };
    match delete.await {
        Ok(verdicts) => {
            let results = flat(&request.topics).into_iter().zip(verdicts);
            let results = results.map(|(index, verdict)| PartitionResult {
                index: *index,
                error: Code::of(verdict),
            });
            OffsetDeleteResponse { topics: nest(&request.topics, results.collect()), ..default() }
        }
        Err(error) => OffsetDeleteResponse { error, ..default() },
    }
}

/// The offsets that may be stored, and a code for each partition of the request.
async fn gather(
    call: &Call,
    topics: &[ByTopic<OffsetToCommit>],
) -> (Result<Offsets, Code>, Vec<Code>) {
    let partitions = call.partitions(topics, |one| one.index, Some(&READ)).await;
    let now_ms = call.broker.topics.now_ms().await;
    let (mut offsets, committed_ms) = (Offsets::new(), *now_ms.as_ref().unwrap_or(&0));
    let take = |(asked, partition): (&OffsetToCommit, Result<Partition, Refusal>)| {
        if asked.metadata.len() > METADATA_BYTES_MAX {
            return Err(Code::OFFSET_METADATA_TOO_LARGE);
        }
        let (metadata, leader_epoch) = (asked.metadata.clone(), Some(asked.leader_epoch));
        let leader_epoch = leader_epoch.filter(|epoch| *epoch >= 0);
        let offset = Offset { offset: asked.offset, metadata, committed_ms, leader_epoch };
        offsets.insert(partition?.id(), offset);
        Ok(())
    };
    let verdicts = flat(topics).into_iter().zip(partitions).map(take).map(Code::of).collect();
    (now_ms.map(|_| offsets).map_err(Code::from), verdicts)
}

fn results(
    topics: &[ByTopic<OffsetToCommit>],
    verdicts: Vec<Code>,
    error: Code,
) -> Vec<ByTopic<PartitionResult>> {
    let result = |(asked, verdict): (&OffsetToCommit, Code)| PartitionResult {
        index: asked.index,
        error: if error == Code::NONE { verdict } else { error },
    };
    nest(topics, flat(topics).into_iter().zip(verdicts).map(result).collect())
}

/// Checks the committer. That holds for the claim's version of the group's row.
async fn check(call: &Call, group: &str, by: &Committer) -> Result<Claim, Code> {
    call.authorize(&GROUP, group)?;
    Ok(call.broker.groups.claim(group, |group, version| group.check_commit(version, by)).await?.1)
}

/// The claim's version, unless the request may have waited while another node had the group. A live
/// client then finds this node again, and repeats the request on a new connection.
pub(super) async fn timely(call: &Call, claim: Claim) -> Result<Version, Code> {
    if !call.origin.precedes(claim.fence) {
        return Ok(claim.version);
    }
    call.is_late.store(true, Relaxed);
    channel::pass_fence(&call.broker.db.essential(), claim.fence).await?;
    Err(Code::NOT_COORDINATOR)
}

/// Whether a fenced write went through. If not, the group is brought up to date for the next try.
async fn is_written(call: &Call, group: &str, result: topics::Result<()>) -> Result<bool, Code> {
    match result {
        Err(topics::Error::Failed(db::Error::Conflict)) => {
            call.broker.groups.refresh(group).await.map(|()| false)
        }
        result => Ok(result.map(|()| true)?),
    }
}

async fn committed(
    call: &Call,
    group: &str,
    asked: Option<&[ByTopic<i32>]>,
    require_stable: bool,
) -> Result<Vec<ByTopic<CommittedOffset>>, Code> {
    call.authorize(&SEE_GROUP, group)?;
    topics::Group::check_name(group)?;
    // In this order, an offset whose transaction ends meanwhile is seen by one read or the other.
    let pending =
        if require_stable { staged::partitions(&call.broker.db, group).await? } else { default() };
    let offsets = call.broker.topics.groups().offsets(group).await?;
    let describe = |log: LogId| {
        let index = log.partition as i32;
        match offsets.get(&log) {
            _ if pending.contains(&log) => {
                CommittedOffset { index, error: Code::UNSTABLE_OFFSET_COMMIT, ..default() }
            }
            Some(found) => CommittedOffset {
                index,
                offset: found.offset,
                leader_epoch: found.leader_epoch.unwrap_or(-1),
                metadata: found.metadata.clone(),
                ..default()
            },
            None => CommittedOffset { index, ..default() },
        }
    };
    let mut topics = Vec::new();
    let Some(asked) = asked else {
        let mut by_topic = BTreeMap::<u128, Vec<CommittedOffset>>::new();
        offsets.keys().for_each(|log| by_topic.entry(log.set).or_default().push(describe(*log)));
        for topic in call
            .broker
            .topics
            .catalog()
            .list()
            .await?
            .iter()
            .filter(|topic| call.may(&SEE, &topic.name))
        {
            topics.extend(
                by_topic
                    .remove(&topic.id)
                    .map(|partitions| ByTopic { name: topic.name.clone(), partitions }),
            );
        }
        return Ok(topics);
    };
    for asked in asked {
        // A cached id could belong to a deleted topic of the same name.
        let topic = match call.see(&asked.name) {
            Ok(()) => call.broker.topics.catalog().get(&asked.name).await.map_err(Code::from),
            Err(refusal) => Err(refusal.into()),
        };
        if let Err(error @ Code::COORDINATOR_NOT_AVAILABLE) = topic {
            return Err(error);
        }
        topics.push(asked.map(|&index| match &topic {
            Ok(topic) => describe(LogId { set: topic.id, partition: index as u32 }),
            Err(Code::UNKNOWN_TOPIC_OR_PARTITION) => CommittedOffset { index, ..default() },
            Err(error) => CommittedOffset { index, error: *error, ..default() },
        }));
    }
    Ok(topics)
}
