//! Moves the leadership of a shard.

use crate::Link;
use crate::buckets::find;
use crate::reads::list_shards;
use api::Call;
use base::{Bytes, KeyRange, NodeId, ShardId};
use handle::db::{Bucket, Error};
use state::kv::Answer;
use std::time::Duration;

pub async fn transfer(
    link: Link,
    bucket: Bucket,
    key: Bytes,
    node: u64,
    timeout: Duration,
) -> Result<(), Error> {
    let unknown = || Error::NotDone(format!("the key's shard of `{}` is not known", bucket.name()));
    let number = find(&link, &bucket, timeout).await?.ok_or_else(unknown)?;
    let shards = list_shards(&link, number, KeyRange::of_prefix(&key), timeout).await?;
    let Some([.., Answer::Integer(shard), _, _]) = shards.first().map(Answer::items) else {
        return Err(unknown());
    };
    let call = Call::Transfer { shard: ShardId(*shard as u64), to: Some(NodeId(node)) };
    link.call(call, timeout).await.map(drop)
}
