//! Where partitions are stored. The cluster places replicas and chooses leaders by itself, so a
//! client can look, and ask for what is already so.

use super::{Call, all, flat, nest};
use crate::errors::Refusal;
use crate::permissions::{CLUSTER, SEE, SEE_DISKS};
use crate::wire::*;
use futures_util::FutureExt;
use handle::db::log::LogId;
use std::collections::{BTreeMap, BTreeSet};
use topics::Partition;

/// The directory of the segment files, below the node's data directory.
const LOG_DIR: &str = "segments";

/// The sizes of this node's replicas, as far as the caller may know of their topics.
pub async fn log_dirs(call: &Call, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let mut directory =
        LogDir { path: LOG_DIR.into(), total_bytes: -1, usable_bytes: -1, ..default() };
    match sizes(call, request.topics.as_deref()).await {
        Ok(topics) => directory.topics = topics,
        Err(_) => directory.error = Code::KAFKA_STORAGE_ERROR,
    }
    if call.may(&SEE_DISKS, CLUSTER)
        && let Some(disk) = call.broker.context.disk_space()
    {
        (directory.total_bytes, directory.usable_bytes) = (disk.size as i64, disk.free as i64);
    }
    DescribeLogDirsResponse { directories: vec![directory], ..default() }
}

async fn sizes(
    call: &Call,
    asked: Option<&[ByTopic<i32>]>,
) -> topics::Result<Vec<ByTopic<ReplicaSize>>> {
    let (topics, node) = (&call.broker.topics, call.broker.context.node());
    let asked: Option<BTreeSet<(&str, i32)>> = asked.map(|asked| {
        let pairs =
            asked.iter().flat_map(|it| it.partitions.iter().map(|index| (&it.name[..], *index)));
        pairs.collect()
    });
    let (placed, mut own) = (placements(call).await?, Vec::new());
    for topic in topics.catalog().list().await?.iter().filter(|it| call.may(&SEE, &it.name)) {
        own.extend(topics.partitions(topic).into_iter().filter(|partition| {
            placed.get(&partition.id()).is_some_and(|nodes| nodes.contains(&node))
                && asked
                    .as_ref()
                    .is_none_or(|it| it.contains(&(&topic.name[..], partition.index() as i32)))
        }));
    }
    let bounds = all(own.iter().map(|partition| partition.bounds().boxed())).await;
    let mut by_topic = BTreeMap::<String, Vec<_>>::new();
    for (partition, bounds) in own.iter().zip(bounds) {
        let bytes = match bounds {
            Err(topics::Error::NoSuchTopic(_)) => continue,
            bounds => bounds?.bytes as i64,
        };
        let size = ReplicaSize { index: partition.index() as i32, bytes, ..default() };
        by_topic.entry(partition.topic().name.clone()).or_default().push(size);
    }
    Ok(by_topic.into_iter().map(|(name, partitions)| ByTopic { name, partitions }).collect())
}

/// Metadata names the leader as the preferred replica, so no election is ever needed.
pub async fn elect(call: &Call, request: ElectLeadersRequest) -> ElectLeadersResponse {
    let asked = request.topics.unwrap_or_default();
    let partitions = call.partitions(&asked, |index| *index, None).await;
    let outcomes = flat(&asked).into_iter().zip(partitions).map(|(index, partition)| {
        let Refusal { error, message } =
            partition.err().unwrap_or(Code::ELECTION_NOT_NEEDED.into());
        PartitionOutcome { index: *index, error, message }
    });
    ElectLeadersResponse { topics: nest(&asked, outcomes.collect()), ..default() }
}

pub async fn reassign(
    call: &Call,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let placed = match placements(call).await.map_err(Refusal::from) {
        Ok(placed) => placed,
        Err(Refusal { error, message }) => {
            return AlterPartitionReassignmentsResponse { error, message, ..default() };
        }
    };
    let judge = |asked: &Reassignment, partition: Result<Partition, Refusal>| {
        let nodes = placed.get(&partition?.id()).into_iter().flatten().map(|node| *node as i32);
        let wanted = asked.replicas.as_ref().ok_or(Code::NO_REASSIGNMENT_IN_PROGRESS)?;
        if BTreeSet::from_iter(nodes) == wanted.iter().copied().collect() {
            return Ok(());
        }
        let why = "the cluster balances replicas by itself; `underpin node remove` empties a node";
        Err(Refusal::new(Code::INVALID_REPLICA_ASSIGNMENT, why))
    };
    let partitions = call.partitions(&request.topics, |asked| asked.index, None).await;
    let outcomes = flat(&request.topics).into_iter().zip(partitions).map(|(asked, partition)| {
        let Refusal { error, message } = Refusal::of(judge(asked, partition));
        PartitionOutcome { index: asked.index, error, message }
    });
    let (topics, may_change_factor) =
        (nest(&request.topics, outcomes.collect()), request.may_change_factor);
    AlterPartitionReassignmentsResponse { topics, may_change_factor, ..default() }
}

async fn placements(call: &Call) -> topics::Result<BTreeMap<LogId, Vec<u64>>> {
    Ok(call.broker.db.list_logs(None).await?.into_iter().map(|at| (at.log, at.nodes)).collect())
}
