//! Checks the changes of `underpin_groups.offsets`, and sends them on to the groups.
//!
//! A row names its topic, but its offset has a meaning only in the topic that had this name when
//! the row was inserted. So a key beside the row, which the row's lock guards, has that topic's id.

use super::client::Client;
use super::errors::{refused, topic_error};
use crate::delivery::Delivery;
use bytes::Bytes;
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

pub async fn change(
    client: &Client,
    txn: &Transaction,
    before: Option<&[Value]>,
    after: Option<&[Value]>,
) -> Result<()> {
    let (before, after) = (before.map(Row::of).transpose()?, after.map(Row::of).transpose()?);
    for row in before.iter().chain(&after) {
        client.authorize(&GROUP, row.group)?;
    }
    client.tables.require_enabled().await?;
    let mut topic_id = None;
    if let Some(old) = &before {
        let log = old.stored_log(txn).await?;
        if after.as_ref().is_some_and(|new| new.key() == old.key()) {
            topic_id = Some(log.set);
        } else {
            txn.delete(old.key()).map_err(store_error)?;
            Delivery::send_offset(txn, old.group, log, None).map_err(store_error)?;
        }
    }
    match after {
        Some(new) => set(client, txn, &new, topic_id).await,
        None => Ok(()),
    }
}

/// `topic_id` is that of the row's topic, unless the row is new.
async fn set(
    client: &Client,
    txn: &Transaction,
    row: &Row<'_>,
    topic_id: Option<u128>,
) -> Result<()> {
    client.authorize(&READ, row.topic)?;
    Group::check_name(row.group).map_err(topic_error)?;
    let (Ok(partition), 0..) = (u32::try_from(row.partition), row.offset) else {
        return Err(refused("partition_id and next_offset must not be negative"));
    };
    let topic = client.tables.delivery.topics().catalog().cached(row.topic).await;
    let log = topic.and_then(|topic| topic.log(partition)).map_err(topic_error)?;
    match topic_id {
        Some(id) if id != log.set => {
            return Err(refused(format!(
                "its offset is of an earlier topic {:?}, which has been deleted; delete the row \
                 and insert it again",
                row.topic
            )));
        }
        Some(_) => {}
        None => {
            let value = [&[FORMAT][..], &log.key()[..]].concat();
            txn.put(row.key(), value.into()).map_err(store_error)?;
        }
    }
    Delivery::send_offset(txn, row.group, log, Some(row.offset)).map_err(store_error)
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

    async fn stored_log(&self, txn: &Transaction) -> Result<LogId> {
        let stored = txn.get(&self.key(), View::Newest).await.map_err(store_error)?;
        let log = stored.and_then(|it| LogId::of_key(it.strip_prefix(&[FORMAT])?));
        log.ok_or_else(|| Error::internal("the topic of an offset is not recorded"))
    }
}
