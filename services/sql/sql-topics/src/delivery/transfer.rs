//! Queues whose messages become rows: delayed messages, and the offsets of groups.
//!
//! One transaction of the cluster removes some messages and writes their rows. So each takes effect
//! once and in order, and a backup has it on one side or the other.

use super::stored::{OffsetChange, decode_message};
use super::worker::{Message, STEP_BYTES, Worker, overtaken, take_step};
use handle::db::Transaction;
use handle::db::log::LogId;
use sql_store::Position;
use std::collections::BTreeMap;
use std::convert::Infallible;
use topics::{Error, Groups, Offset, Offsets, Result, commits};

/// Hands the messages of a topic of the type `delay` to its timers.
pub async fn hold(worker: &Worker<'_>, log: LogId) -> Result<Infallible> {
    let (mut pages, mut after) = (worker.pages(), Position::default());
    let topics = &worker.delivery.topics;
    loop {
        let page = pages.next(after).await?;
        let (to, mut rest) = (&worker.partition(log).await?, &page[..]);
        while !rest.is_empty() {
            let step = take_step(&mut rest, STEP_BYTES);
            let messages = step.iter().map(|(_, message)| decode_message(message.clone()));
            let messages = &messages.collect::<Result<Vec<_>>>()?;
            let now_ms = topics.now_ms().await?;
            let write = |txn: Transaction| async move {
                commits::hold_in(topics, &txn, to, messages, now_ms).await
            };
            after = take(worker, step, write).await?;
            worker.delivery.released.add(step.len() as u64);
        }
    }
}

/// Copies the offsets that transactions have written to their groups.
pub async fn copy_offsets(worker: &Worker<'_>) -> Result<Infallible> {
    let (mut pages, mut after) = (worker.pages(), Position::default());
    loop {
        let (page, mut groups) = (pages.next(after).await?, BTreeMap::<_, BTreeMap<_, _>>::new());
        for (_, message) in &page {
            let OffsetChange { group, log, offset } = OffsetChange::decode(message.clone())?;
            groups.entry(group).or_default().insert(log, offset);
        }
        let (groups, committed_ms) = (&groups, worker.delivery.topics.now_ms().await?);
        let write = |txn: Transaction| async move {
            for (group, changes) in groups {
                let (set, deleted) = split(changes, committed_ms);
                Groups::forget_in(&txn, group, &deleted)?;
                if !set.is_empty() {
                    Groups::commit_in(&txn, group, &set).await?;
                }
            }
            Ok(())
        };
        after = take(worker, &page, write).await?;
    }
}

fn split(changes: &BTreeMap<LogId, Option<i64>>, committed_ms: u64) -> (Offsets, Vec<LogId>) {
    let (mut set, mut deleted) = (Offsets::new(), Vec::new());
    for (log, offset) in changes {
        match *offset {
            Some(offset) => {
                _ = set.insert(*log, Offset { offset, committed_ms, ..Offset::default() })
            }
            None => deleted.push(*log),
        }
    }
    (set, deleted)
}

/// Removes messages in the transaction that `write` adds to. Returns the position of the last.
async fn take<F>(
    worker: &Worker<'_>,
    messages: &[Message],
    write: impl Fn(Transaction) -> F + Sync,
) -> Result<Position>
where
    F: Future<Output = Result<()>> + Send,
{
    let (positions, write) = (&Vec::from_iter(messages.iter().map(|it| it.0)), &write);
    let attempt = |txn: Transaction| async move {
        let has_all = worker.queue.take_in(&txn, positions).await?;
        if has_all {
            write(txn).await?;
        }
        Ok::<_, Error>(has_all)
    };
    if !worker.delivery.db().transact(attempt).await? {
        return Err(overtaken());
    }
    worker.note_progress();
    positions.last().copied().ok_or_else(overtaken)
}
