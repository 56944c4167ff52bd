//! Checks the changes of `underpin_groups.offsets`, and sends them on to the groups.
//!
//! A row names its topic, but its offset has a meaning only in the topic that had this name when
//! the row was inserted. So a key beside the row, which the row's lock guards, has that topic's id.

use super::client::Client;
use super::errors::{refused, topic_error};
use crate::delivery::Delivery;
use bytes::Bytes;
use handle::Pending;
use handle::db::log::LogId;
use sql_query::store_error;
use sql_store::{Transaction, View};
use sql_types::{Error, Result, Value};
use topics::Group;
use topics::permissions::{GROUP, READ};

const TOPIC_IDS: &[u8] = b"\0offset-topic/";
const FORMAT: u8 = 1;

struct Row<'a> {
    group: &'a str,
    topic: &'a str,
    partition: i64,
    offset: i64,
}

pub fn change<'a>(
    client: &'a Client,
    txn: &'a Transaction,
    before: Option<&'a [Value]>,
    after: Option<&'a [Value]>,
) -> Pending<'a, Result<()>> {
    Box::pin(async move {
        let (before, after) = (before.map(Row::of).transpose()?, after.map(Row::of).transpose()?);
        for row in before.iter().chain(&after) {
            client.authorize(&GROUP, row.group)?;
        }
        client.tables.require_enabled().await?;
        let mut topic_id = None;
        if let Some(old) = &before {
            let log = old.stored_log(txn).await?;
            let log =
                log.ok_or_else(|| Error::internal("the topic of an offset is not recorded"))?;
            topic_id = after.as_ref().filter(|new| new.topic == old.topic).map(|_| log.set);
            if after.as_ref().is_none_or(|new| new.key() != old.key()) {
                txn.delete(old.key()).map_err(store_error)?;
                Delivery::send_offset(txn, old.group, log, None).map_err(store_error)?;
            }
        }
        match after {
            Some(new) => {
                let log = current_log(client, &new).await?;
                if topic_id.is_some_and(|id| id != log.set) {
                    return Err(outdated(&new));
                } else if before.is_none_or(|old| old.key() != new.key()) {
                    let value = [&[FORMAT][..], &log.key()[..]].concat();
                    txn.put(new.key(), value.into()).map_err(store_error)?;
                }
                Delivery::send_offset(txn, new.group, log, Some(new.offset)).map_err(store_error)
            }
            None => Ok(()),
        }
    })
}

/// Fails if the stored row with this key is of an earlier topic than the one that has its name.
pub async fn check_current(client: &Client, txn: &Transaction, row: &[Value]) -> Result<()> {
    let row = Row::of(row)?;
    if !client.may(&GROUP, row.group) {
        return Ok(());
    }
    let Some(log) = row.stored_log(txn).await? else { return Ok(()) };
    match client.tables.delivery.topics().catalog().cached(row.topic).await {
        Ok(topic) if topic.id != log.set => Err(outdated(&row)),
        Ok(_) | Err(topics::Error::NoSuchTopic(_)) => Ok(()),
        Err(error) => Err(topic_error(error)),
    }
}

/// Checks a row that is written, and returns its partition.
async fn current_log(client: &Client, row: &Row<'_>) -> Result<LogId> {
    client.authorize(&READ, row.topic)?;
    Group::check_name(row.group).map_err(topic_error)?;
    let (Ok(partition), 0..) = (u32::try_from(row.partition), row.offset) else {
        return Err(refused("partition_id and next_offset must not be negative"));
    };
    let topic = client.tables.delivery.topics().catalog().cached(row.topic).await;
    topic.and_then(|topic| topic.log(partition)).map_err(topic_error)
}

fn outdated(row: &Row<'_>) -> Error {
    refused(format!(
        "its offset is of an earlier topic {:?}, which has been deleted; delete the row and insert \
         it again",
        row.topic
    ))
}

impl Row<'_> {
    fn of(values: &[Value]) -> Result<Row<'_>> {
        match values {
            [group, topic, Value::Int(partition), Value::Int(offset)] => {
                let [group, topic] = [group, topic].map(|it| it.as_str().unwrap_or_default());
                Ok(Row { group, topic, partition: *partition, offset: *offset })
            }
            _ => Err(Error::internal("a row of the offsets has other columns than its table")),
        }
    }

    /// A topic's name has no zero byte.
    fn key(&self) -> Bytes {
        let (topic, group) = (self.topic.as_bytes(), self.group.as_bytes());
        [TOPIC_IDS, &self.partition.to_be_bytes(), topic, b"\0", group].concat().into()
    }

    async fn stored_log(&self, txn: &Transaction) -> Result<Option<LogId>> {
        let stored = txn.get(&self.key(), View::Newest).await.map_err(store_error)?;
        Ok(stored.and_then(|it| LogId::of_key(it.strip_prefix(&[FORMAT])?)))
    }
}
