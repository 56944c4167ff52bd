//! What the cluster stores, and in how many replicas.
//!
//! This crate does not depend on the services, so it knows their kinds and buckets only by name.

use crate::Site;
use crate::usage::listing::{self, field, number, text};
use api::leaderless::Ask;
use base::KeyRange;
use kit::Context;
use kit::handle::db::Bucket;
use kit::usage::Item;
use state::kv::Answer;
use std::collections::BTreeMap;
use std::ops::AddAssign;

const SQL: Bucket = Bucket::system("_sql");
/// It has the rows of objects, and the bytes of small ones.
const FILES: Bucket = Bucket::system("_files");
/// The name under which the partitions of topics are listed.
const LOGS: &str = "_logs";

/// The size of some data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// In one replica.
    pub once: u64,
    /// In all replicas.
    pub all: u64,
}

/// The sizes of everything in the cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stored {
    pub keys: Size,
    pub tables: Size,
    pub binlog: Size,
    pub file_rows: Size,
    /// The other rows of system buckets.
    pub system: Size,
    pub topics: Size,
    /// The bytes of all objects, once.
    pub objects: u64,
}

impl AddAssign for Size {
    fn add_assign(&mut self, other: Size) {
        *self = Size { once: self.once + other.once, all: self.all + other.all };
    }
}

impl Size {
    fn of(once: u64, replicas: u64) -> Size {
        Size { once, all: once * replicas }
    }

    /// Another amount of data with the same number of replicas.
    fn with_once(self, once: u64) -> Size {
        let all = u128::from(once) * u128::from(self.all) / u128::from(self.once.max(1));
        Size { once, all: all as u64 }
    }
}

/// `items` are those of all kinds, and so many nodes have a replica of the `databases`.
pub async fn find(
    site: &Site,
    context: &Context,
    items: &[Item],
    databases: u64,
) -> Result<Stored, String> {
    // A shard whose size is not reported yet counts with a byte, so its replicas are known too.
    let mut shards = BTreeMap::<String, Size>::new();
    for shard in listing::ask(site, Ask::Shards).await? {
        let Some(Answer::List(nodes)) = field(&shard, "nodes") else { continue };
        let size = Size::of(number(&shard, "bytes").max(1), nodes.len() as u64);
        *shards.entry(text(&shard, "bucket")).or_default() += size;
    }
    let (buckets, nodes) = (listing::ask(site, Ask::List).await?, context.nodes().await.len());
    let copies = buckets.iter().map(|it| (text(it, "name"), number(it, "copies")));
    let copies = BTreeMap::from_iter(copies);
    let mut stored = Stored::default();
    for item in items.iter().filter(|it| crate::usage::keys::KINDS.contains(&it.kind)) {
        let replicas = copies.get(&item.name).map_or(databases, |it| (nodes as u64).min(*it));
        stored.keys += Size::of(item.bytes.unwrap_or(0), replicas);
    }
    let sum = |kind| items.iter().filter(|it| it.kind == kind).filter_map(|it| it.bytes).sum();
    let (tables, binlog): (u64, u64) = (sum("sql-database"), sum("sql-binlog"));
    let sql = current(context, &SQL, shards.remove(SQL.name())).await?;
    stored.file_rows = current(context, &FILES, shards.remove(FILES.name())).await?;
    (stored.tables, stored.binlog) = (sql.with_once(tables), sql.with_once(binlog));
    stored.system = sql.with_once(sql.once.saturating_sub(tables + binlog));
    stored.topics = shards.remove(LOGS).unwrap_or_default().with_once(sum("topic"));
    stored.objects = sum("s3-bucket");
    for (_, size) in shards.into_iter().filter(|(name, _)| name.starts_with('_')) {
        stored.system += size;
    }
    Ok(stored)
}

/// The leaders' reports lag, so a bucket that can be large is measured now.
async fn current(
    context: &Context,
    bucket: &Bucket,
    reported: Option<Size>,
) -> Result<Size, String> {
    let Some(reported) = reported else { return Ok(Size::default()) };
    let sizes = context.database().sizes(bucket, &[KeyRange::all()]).await;
    Ok(reported.with_once(sizes.map_err(|error| error.to_string())?[0]))
}
