//! A share session: the partitions that a consumer reads at this broker, and the records it holds.

use crate::api::group_settings::{DELIVERIES, LOCK, Settings};
use crate::api::{Call, all};
use crate::errors::Refusal;
use crate::permissions::READ;
use crate::wire::*;
use futures_util::FutureExt;
use handle::db::Database;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use topics::queue::{self, Delivery, Position, Queue, Receipt, Settlement};
use topics::records::{Batch, Compression};

/// The most records in one answer.
const RECORDS_MAX: usize = 500;
/// The most partitions of a session.
const PARTITIONS_MAX: usize = 10_000;
/// A receive cannot be cancelled without stranding its records, so with several topics each waits
/// only this long at a time.
const TURN: Duration = Duration::from_millis(200);

// The kinds of acknowledgements.
const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;

/// A topic's id and a partition's index.
type Key = (u128, i32);

/// Dropping it releases the records that it holds.
#[derive(Debug)]
pub struct Session {
    /// The epoch of its next request.
    pub epoch: i32,
    db: Database,
    group: String,
    member: String,
    partitions: BTreeSet<Key>,
    held: BTreeMap<u128, InFlight>,
}

/// The unacknowledged records of one topic, each with its token and the end of its lock.
#[derive(Debug)]
struct InFlight {
    queue: Queue,
    records: BTreeMap<Position, (u64, Duration)>,
}

impl Session {
    pub fn new(call: &Call, group: &str, member: &str) -> Session {
        let (db, group, member) = (call.broker.db.clone(), group.into(), member.into());
        Session { epoch: 0, db, group, member, partitions: default(), held: default() }
    }

    pub fn is_of(&self, group: &str, member: &str) -> bool {
        self.group == group && self.member == member
    }

    pub fn subscribe(&mut self, added: &[ShareTopic], forgotten: &[TopicPartitions]) {
        let added =
            added.iter().flat_map(|topic| topic.partitions.iter().map(|one| (topic.id, one.index)));
        let room = PARTITIONS_MAX - self.partitions.len();
        let new = Vec::from_iter(added.filter(|key| !self.partitions.contains(key)).take(room));
        self.partitions.extend(new);
        for topic in forgotten {
            topic
                .partitions
                .iter()
                .for_each(|index| _ = self.partitions.remove(&(topic.id, *index)));
        }
    }

    /// Applies acknowledgements, and returns a code for each partition that the request names.
    pub async fn acknowledge(&mut self, call: &Call, topics: &[ShareTopic]) -> BTreeMap<Key, Code> {
        let mut codes = BTreeMap::new();
        for topic in topics {
            for partition in &topic.partitions {
                let result = match self.held.get_mut(&topic.id) {
                    _ if partition.acknowledgements.is_empty() => Ok(()),
                    Some(held) => match call.topic("", topic.id, Some(&READ)).await {
                        Ok(_) => held.settle(partition).await,
                        Err(refusal) => Err(refusal),
                    },
                    None => Err(Code::INVALID_RECORD_STATE.into()),
                };
                codes.insert((topic.id, partition.index), Refusal::of(result).error);
            }
        }
        codes
    }

    /// Adds records and errors to the answers.
    pub async fn receive(
        &mut self,
        call: &Call,
        request: &ShareFetchRequest,
        settings: &Settings,
        answers: &mut BTreeMap<Key, SharedPartition>,
    ) {
        let (now, mut by_topic) = (self.db.now(), BTreeMap::<u128, BTreeSet<u32>>::new());
        self.held.values_mut().for_each(|held| held.records.retain(|_, (_, until)| now < *until));
        self.partitions
            .iter()
            .for_each(|(id, index)| _ = by_topic.entry(*id).or_default().insert(*index as u32));
        let wanted = (request.records_max.max(0) as usize).min(RECORDS_MAX);
        let (count, deadline) = (
            wanted.div_ceil(by_topic.len().max(1)),
            now + millis(request.wait_ms).min(Duration::from_secs(30)),
        );
        let mut is_done = count == 0 || by_topic.is_empty();
        while !is_done {
            let time_left = deadline.saturating_sub(self.db.now());
            let wait = if by_topic.len() == 1 { time_left } else { time_left.min(TURN) };
            let work = by_topic.iter().map(|(id, partitions)| {
                take(call, &self.group, settings, *id, partitions, count, wait).boxed()
            });
            let results = all(work).await;
            is_done = wait == time_left;
            for ((id, partitions), result) in by_topic.iter().zip(results) {
                is_done |= !result.as_ref().is_ok_and(|(_, deliveries)| deliveries.is_empty());
                match result {
                    Ok((queue, deliveries)) => {
                        self.hand_out(*id, queue, deliveries, settings, answers)
                    }
                    Err(refusal) => {
                        let error = refusal.for_reader();
                        partitions
                            .iter()
                            .for_each(|index| answer(answers, *id, *index).error = error);
                    }
                }
            }
        }
    }

    fn hand_out(
        &mut self,
        id: u128,
        queue: Queue,
        mut deliveries: Vec<Delivery>,
        settings: &Settings,
        answers: &mut BTreeMap<Key, SharedPartition>,
    ) {
        let until = self.db.now() + Duration::from_millis(settings.get(&LOCK));
        let held = self.held.entry(id).or_insert(InFlight { queue, records: default() });
        held.records.extend(
            deliveries.iter().map(|one| (one.receipt.position, (one.receipt.token, until))),
        );
        deliveries.sort_by_key(|delivery| delivery.receipt);
        let position = |delivery: &Delivery| delivery.receipt.position;
        for of_partition in
            deliveries.chunk_by(|a, b| position(a).partition == position(b).partition)
        {
            let (answer, mut bytes) =
                (answer(answers, id, position(&of_partition[0]).partition), Vec::new());
            for run in of_partition.chunk_by(|a, b| {
                position(a).offset + 1 == position(b).offset && a.attempt == b.attempt
            }) {
                let records = Vec::from_iter(run.iter().map(|delivery| delivery.record.clone()));
                let first = position(&run[0]).offset;
                Batch::serve(Batch::encode(&records, Compression::None).bytes(), first, &mut bytes);
                let (first_offset, last_offset) =
                    (first as i64, first as i64 + run.len() as i64 - 1);
                answer.acquired.push(Acquired {
                    first_offset,
                    last_offset,
                    deliveries: run[0].attempt as i16,
                });
            }
            answer.records = bytes.into();
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        for InFlight { queue, records } in std::mem::take(&mut self.held).into_values() {
            let receipts = Vec::from_iter(
                records.into_iter().map(|(position, (token, _))| Receipt { position, token }),
            );
            self.db.spawn(async move {
                for some in receipts.chunks(RECORDS_MAX) {
                    // If this fails, the records come again when their locks end.
                    drop(queue.settle(some, Settlement::Hide(0)).await);
                }
            });
        }
    }
}

impl InFlight {
    async fn settle(&mut self, asked: &SharePartition) -> Result<(), Refusal> {
        let (mut receipts, mut are_held) = (BTreeMap::<i8, Vec<Receipt>>::new(), true);
        for Acknowledgements { first_offset, last_offset, kinds } in &asked.acknowledgements {
            let count = last_offset
                .checked_sub(*first_offset)
                .filter(|span| *first_offset >= 0 && *span >= 0);
            let count = count.ok_or(Code::INVALID_REQUEST)? as u64 + 1;
            if kinds.len() != 1 && kinds.len() as u64 != count
                || !kinds.iter().all(|kind| (GAP..=REJECT).contains(kind))
            {
                return Err(Code::INVALID_REQUEST.into());
            }
            let at =
                |offset: &i64| Position { partition: asked.index as u32, offset: *offset as u64 };
            let named = Vec::from_iter(self.records.range(at(first_offset)..=at(last_offset)));
            are_held &= named.len() as u64 == count;
            for (&position, &(token, _)) in named {
                let kind = kinds[(position.offset - *first_offset as u64) as usize % kinds.len()];
                receipts.entry(kind).or_default().push(Receipt { position, token });
            }
        }
        for (kind, receipts) in receipts {
            let how = match kind {
                GAP | ACCEPT => Settlement::Acknowledge,
                RELEASE => Settlement::Hide(0),
                _ => Settlement::Reject,
            };
            for some in receipts.chunks(RECORDS_MAX) {
                are_held &= !self.queue.settle(some, how).await?.contains(&false);
                some.iter().for_each(|receipt| _ = self.records.remove(&receipt.position));
            }
        }
        if are_held { Ok(()) } else { Err(Code::INVALID_RECORD_STATE.into()) }
    }
}

/// Receives from some partitions of one topic.
async fn take(
    call: &Call,
    group: &str,
    settings: &Settings,
    id: u128,
    partitions: &BTreeSet<u32>,
    count: usize,
    wait: Duration,
) -> Result<(Queue, Vec<Delivery>), Refusal> {
    let queue = super::queue(call, &call.topic("", id, Some(&READ)).await?, group)?;
    let request = queue::Request {
        count,
        wait,
        invisible_ms: settings.get(&LOCK),
        attempts_max: settings.get(&DELIVERIES) as u32,
        filter: &|_| true,
    };
    let own = queue.only(partitions.clone());
    Ok((queue, own.receive(request).await?))
}

fn answer(
    answers: &mut BTreeMap<Key, SharedPartition>,
    id: u128,
    partition: u32,
) -> &mut SharedPartition {
    let index = partition as i32;
    answers.entry((id, index)).or_insert(SharedPartition { index, ..default() })
}
