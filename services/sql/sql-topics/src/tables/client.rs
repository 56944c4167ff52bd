//! What the statements of one user do to the tables of topics and offsets.
//!
//! The permissions on a topic are checked when a statement is planned. Those on groups depend on
//! the rows, and are checked here.

use super::errors::{refused, topic_error};
use super::rows::Shape;
use super::scan::Scan;
use super::{Tables, offsets, schema_of};
use crate::delivery::Delivery;
use futures_util::future::BoxFuture;
use kit::{Action, Caller};
use sql_query::schema::Table;
use sql_query::store_error;
use sql_query::topics::{Narrowing, TopicRows, Topics};
use sql_store::Transaction;
use sql_types::{Context, Result, Value};
use std::sync::Arc;
use topics::commits;
use topics::permissions::GROUP;

/// The tables, as one user reaches them.
pub struct Client {
    pub(super) tables: Arc<Tables>,
    context: kit::Context,
    /// The user, and the authors of the program that runs as that user. Each needs the permission.
    /// There are none for the node itself, which may do everything.
    callers: Vec<Caller>,
}

impl Client {
    /// The tables for what all these callers may do. `context` may be that of any service.
    pub fn new(tables: &Arc<Tables>, context: &kit::Context, callers: Vec<Caller>) -> Client {
        let (tables, context) = (Arc::clone(tables), topics::permissions::context(context));
        Client { tables, context, callers }
    }

    /// Whether the user has one of the [permissions](topics::permissions) of topics.
    pub fn may(&self, action: &Action, resource: &str) -> bool {
        self.callers.iter().all(|caller| self.context.may(caller, action, resource))
    }

    /// Fails unless the user has it, and records a refusal in the audit log.
    pub fn authorize(&self, action: &Action, resource: &str) -> Result<()> {
        let allowed = self.context.authorize_all(&self.callers, action, resource);
        allowed.map_err(|denied| topic_error(topics::Error::Denied(denied)))
    }

    async fn shape(&self, table: &Table) -> Result<Shape> {
        let (decoder, schema) = (self.tables.decoder.clone(), schema_of(table));
        Ok(Shape::new(decoder, schema, self.tables.fields(schema).await?))
    }

    async fn send(
        &self,
        txn: &Transaction,
        table: &Table,
        rows: Vec<Vec<Option<Value>>>,
        cx: &mut Context,
    ) -> Result<()> {
        self.tables.require_enabled().await?;
        let (topics, shape) = (self.tables.delivery.topics(), self.shape(table).await?);
        // A new topic of the same name is not created before all caches have lost the old one.
        let topic = topics.catalog().cached(&table.name.name).await.map_err(topic_error)?;
        let now_ms = topics.now_ms().await.map_err(topic_error)?.cast_signed();
        // As in Kafka's Java client, records without a key stay together.
        let sticky = (topics.database().random() % u64::from(topic.partitions)) as u32;
        for row in rows {
            let (record, named) = shape.record(&row, now_ms, cx).await?;
            let index = match (named, &record.key) {
                (Some(index), _) => {
                    u32::try_from(index).map_err(|_| refused("_partition is negative"))?
                }
                (None, Some(key)) => topic.partition_of(key),
                (None, None) => sticky,
            };
            let to = topics.partition(&topic, index).map_err(topic_error)?;
            let message = commits::admit(topics, &to, &record).await.map_err(topic_error)?;
            Delivery::send(txn, &to, &message).map_err(store_error)?;
        }
        Ok(())
    }
}

impl Topics for Client {
    fn read<'a>(
        &'a self,
        txn: &'a Transaction,
        table: &'a Table,
        request: (Vec<(usize, Narrowing<Value>)>, &'a [bool]),
        cx: &'a mut Context,
    ) -> BoxFuture<'a, Result<Box<dyn TopicRows>>> {
        Box::pin(async move {
            let topics = self.tables.delivery.topics();
            let topic = topics.catalog().cached(&table.name.name).await.map_err(topic_error)?;
            let snapshot = txn.snapshot().await.map_err(store_error)?.timestamp;
            let source = (Arc::clone(&self.tables), self.shape(table).await?);
            let scan = Scan::new(source, topics.partitions(&topic), request, snapshot, cx);
            Ok(Box::new(scan) as Box<dyn TopicRows>)
        })
    }

    fn produce<'a>(
        &'a self,
        txn: &'a Transaction,
        table: &'a Table,
        rows: Vec<Vec<Option<Value>>>,
        cx: &'a mut Context,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.send(txn, table, rows, cx))
    }

    fn authorize_offset(&self, row: &[Value]) -> Result<()> {
        self.authorize(&GROUP, row.first().and_then(Value::as_str).unwrap_or_default())
    }

    fn check_offset<'a>(
        &'a self,
        txn: &'a Transaction,
        row: &'a [Value],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(offsets::check_current(self, txn, row))
    }

    fn change_offset<'a>(
        &'a self,
        txn: &'a Transaction,
        before: Option<&'a [Value]>,
        after: Option<&'a [Value]>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(offsets::change(self, txn, before, after))
    }
}
