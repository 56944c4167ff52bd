//! Reading offsets, and committing them directly or in a transaction.

use super::cluster::Cluster;
use super::history::{Owner, Read};
use super::link::Link;
use super::{GROUP, TOPIC};
use crate::wire::*;
use std::sync::Arc;

/// The errors that say that a member's commit has not happened.
const REFUSALS: [Code; 5] = [
    Code::ILLEGAL_GENERATION,
    Code::UNKNOWN_MEMBER_ID,
    Code::FENCED_INSTANCE_ID,
    Code::STALE_MEMBER_EPOCH,
    Code::REBALANCE_IN_PROGRESS,
];
/// How often a producer sends a request before it gives up.
const TRIES: usize = 5;

/// What a member wants to commit.
pub struct Commit {
    pub by: Owner,
    pub member: String,
    pub instance: Option<String>,
    pub partitions: Vec<i32>,
}

/// A transactional producer that commits only offsets.
pub struct Producer {
    cluster: Arc<Cluster>,
    transactional_id: String,
    /// Its id and epoch, unless it must ask for new ones.
    identity: Option<(i64, i16)>,
    coordinator: Link,
    group: Link,
}

/// Reads offsets, and returns the partitions for which that has worked. An owner waits for
/// transactions.
pub async fn fetch(
    cluster: &Cluster,
    link: &mut Link,
    by: Option<Owner>,
    partitions: Vec<i32>,
) -> Vec<i32> {
    let (history, topics) = (&cluster.history, Some(of_topic(partitions)));
    let request = OffsetFetchRequest {
        group: GROUP.into(),
        topics,
        require_stable: by.is_some(),
        ..default()
    };
    let began = history.tick();
    let response = link.call((Api::OffsetFetch, 7), request, |it: &OffsetFetchResponse| it.error);
    let found = response.await.into_iter().flat_map(|it| it.topics).flat_map(|it| it.partitions);
    let (ended, mut read) = (history.tick(), Vec::new());
    for CommittedOffset { index: partition, offset, error, .. } in found {
        match error {
            Code::NONE => {
                history.read(Read { by, partition, offset, began, ended });
                read.push(partition);
            }
            Code::UNSTABLE_OFFSET_COMMIT => history.count("unstable offsets"),
            error => history.unexpected("OffsetFetch", error),
        }
    }
    read
}

/// Sends OffsetCommit once. Returns whether it was acknowledged.
pub async fn commit(cluster: &Cluster, link: &mut Link, commit: Commit) -> bool {
    let (history, Commit { by, member, instance, partitions }) = (&cluster.history, commit);
    let offset = history.begin(by, &partitions);
    let offsets = partitions.into_iter().map(|index| OffsetToCommit { index, offset, ..default() });
    let (generation, topics) = (by.generation, of_topic(offsets.collect()));
    let request = OffsetCommitRequest {
        group: GROUP.into(),
        generation,
        member,
        instance,
        topics,
        ..default()
    };
    history.allow(offset);
    let error = |it: &OffsetCommitResponse| first_error(&it.topics);
    let result = link.call((Api::OffsetCommit, 9), request, error).await.as_ref().map(error);
    match result {
        None => {}
        Some(Code::NONE) => {
            history.acknowledge(offset);
            history.count("acknowledged commits");
        }
        Some(error) if REFUSALS.contains(&error) => {
            history.refuse(offset);
            history.count("refused commits");
        }
        Some(error) => history.unexpected("OffsetCommit", error),
    }
    result == Some(Code::NONE)
}

impl Producer {
    pub fn new(cluster: &Arc<Cluster>, transactional_id: String) -> Producer {
        let coordinator = Link::to_transactions(cluster, &transactional_id);
        let (cluster, group) = (cluster.clone(), Link::to_group(cluster));
        Producer { cluster, transactional_id, identity: None, coordinator, group }
    }

    /// Runs one transaction. Returns whether its commit was acknowledged.
    pub async fn commit(&mut self, commit: Commit) -> bool {
        let (cluster, known) = (self.cluster.clone(), self.identity.take());
        let Some(identity) = (if known.is_some() { known } else { self.init().await }) else {
            return false;
        };
        let offset = cluster.history.begin(commit.by, &commit.partitions);
        if !self.add_group(identity).await {
            return false;
        }
        cluster.pause(100).await;
        let commits = self.stage(identity, commit, offset).await && !cluster.fails(4);
        cluster.pause(150).await;
        cluster.dawdle(15).await;
        if commits {
            cluster.history.allow(offset);
        }
        if !self.end(identity, commits).await {
            return false;
        } else if commits {
            cluster.history.acknowledge(offset);
        }
        cluster.history.count(if commits {
            "committed transactions"
        } else {
            "aborted transactions"
        });
        self.identity = Some(identity);
        commits
    }

    async fn init(&mut self) -> Option<(i64, i16)> {
        let request = InitProducerIdRequest {
            transactional_id: Some(self.transactional_id.clone()),
            timeout_ms: 2 * self.cluster.session.as_millis() as i32,
            ..default()
        };
        let error = |it: &InitProducerIdResponse| it.error;
        let response = self.coordinator.call((Api::InitProducerId, 4), request, error).await?;
        self.has_worked("InitProducerId", response.error)
            .then_some((response.producer_id, response.epoch))
    }

    async fn add_group(&mut self, (producer_id, epoch): (i64, i16)) -> bool {
        let (transactional_id, group) = (self.transactional_id.clone(), GROUP.into());
        let request = AddOffsetsToTxnRequest { transactional_id, producer_id, epoch, group };
        self.insist(Api::AddOffsetsToTxn, request).await
    }

    /// An application may stop waiting for this request, and abort.
    async fn stage(
        &mut self,
        (producer_id, epoch): (i64, i16),
        commit: Commit,
        offset: i64,
    ) -> bool {
        let offsets =
            commit.partitions.iter().map(|&index| TxnOffset { index, offset, ..default() });
        let request = TxnOffsetCommitRequest {
            transactional_id: self.transactional_id.clone(),
            group: GROUP.into(),
            producer_id,
            epoch,
            generation: commit.by.generation,
            topics: of_topic(offsets.collect()),
            member: commit.member,
            instance: commit.instance,
        };
        let error = |it: &TxnPartitionsResponse| first_error(&it.topics);
        for _ in 0..TRIES {
            match self.group.call((Api::TxnOffsetCommit, 3), request.clone(), error).await {
                Some(it) if REFUSALS.contains(&error(&it)) => break,
                Some(it) => return self.has_worked("TxnOffsetCommit", error(&it)),
                None if self.cluster.fails(2) => break,
                None => {}
            }
        }
        false
    }

    async fn end(&mut self, (producer_id, epoch): (i64, i16), commit: bool) -> bool {
        let transactional_id = self.transactional_id.clone();
        self.insist(Api::EndTxn, EndTxnRequest { transactional_id, producer_id, epoch, commit })
            .await
    }

    /// Repeats a request to the transaction coordinator. Returns whether it has succeeded.
    async fn insist(&mut self, api: Api, request: impl codec::Field + Clone) -> bool {
        for _ in 0..TRIES {
            let call =
                self.coordinator.call((api, 3), request.clone(), |it: &TxnResponse| it.error);
            if let Some(response) = call.await {
                return self.has_worked(&format!("{api:?}"), response.error);
            }
        }
        false
    }

    /// A producer that keeps to the protocol can only be fenced.
    fn has_worked(&self, request: &str, error: Code) -> bool {
        if ![Code::NONE, Code::PRODUCER_FENCED, Code::INVALID_PRODUCER_EPOCH].contains(&error) {
            self.cluster.history.unexpected(request, error);
        }
        error == Code::NONE
    }
}

pub fn of_topic<P>(partitions: Vec<P>) -> Vec<ByTopic<P>> {
    vec![ByTopic { name: TOPIC.into(), partitions }]
}

fn first_error(topics: &[ByTopic<PartitionResult>]) -> Code {
    topics[0].partitions[0].error
}
