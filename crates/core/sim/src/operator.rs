//! An operator who splits, merges and moves the shards of one bucket, for the tests of a service.

use base::Bytes;
use resp_client::{Cluster, Command, Value};
use std::time::Duration;

/// Each of its requests is tried for a moment. The cluster may refuse it or finish it later.
#[derive(Clone)]
pub struct Operator {
    cluster: Cluster,
    bucket: &'static str,
    nodes: usize,
}

/// A shard's number, with the nodes of its replicas.
pub type PlacedShard = (i64, Vec<i64>);

impl Operator {
    pub(crate) fn new(cluster: &Cluster, bucket: &'static str, nodes: usize) -> Operator {
        Operator { cluster: cluster.with_timeout(Duration::from_millis(500)), bucket, nodes }
    }

    /// The bucket's shards, or none if no node answers.
    pub async fn shards(&self) -> Vec<PlacedShard> {
        self.list().await.into_iter().map(|(shard, _)| shard).collect()
    }

    /// The same, but none while one of them is being split or moved.
    pub async fn settled_shards(&self) -> Vec<PlacedShard> {
        let settled = |(shard, is_moving): (PlacedShard, bool)| (!is_moving).then_some(shard);
        self.list().await.into_iter().map(settled).collect::<Option<_>>().unwrap_or_default()
    }

    /// Hands the leadership of a shard to a node.
    pub async fn transfer(&self, shard: i64, node: i64) -> bool {
        let words = ["UNDERPIN.TRANSFER".to_owned(), shard.to_string(), node.to_string()];
        matches!(self.cluster.call(&Command::write(words)).await, Ok(Value::Simple(_)))
    }

    /// Splits a shard before a key. Only the shard that has the key accepts.
    pub async fn split(&self, shard: i64, key: Bytes) -> bool {
        self.ask("SPLIT", shard, vec![key]).await
    }

    /// Merges a shard into the one before it.
    pub async fn merge(&self, shard: i64) -> bool {
        self.ask("MERGE", shard, Vec::new()).await
    }

    /// Moves one replica of a shard to a node that has none.
    pub async fn move_replica(&self, (shard, mut nodes): PlacedShard) -> bool {
        let free: Vec<i64> = (1..=self.nodes as i64).filter(|it| !nodes.contains(it)).collect();
        let draw = |below: usize| (self.cluster.random() as usize).checked_rem(below);
        let Some((from, to)) = draw(nodes.len()).zip(draw(free.len())) else { return false };
        nodes[from] = free[to];
        self.ask("MOVE", shard, nodes.iter().map(|node| node.to_string().into()).collect()).await
    }

    async fn ask(&self, verb: &'static str, shard: i64, rest: Vec<Bytes>) -> bool {
        let words = ["UNDERPIN.SHARD".into(), verb.into(), Bytes::from(shard.to_string())];
        let command = Command::write(words.into_iter().chain(rest));
        matches!(self.cluster.call(&command).await, Ok(Value::Simple(_)))
    }

    /// Each shard, and whether it is moving.
    async fn list(&self) -> Vec<(PlacedShard, bool)> {
        let listed = self.cluster.call(&Command::read(["UNDERPIN.SHARD", "LIST"])).await;
        let Ok(Value::Array(shards)) = listed else { return Vec::new() };
        shards.iter().filter_map(|shard| self.placed(shard)).collect()
    }

    fn placed(&self, shard: &Value) -> Option<(PlacedShard, bool)> {
        let pairs: Vec<(&Value, &Value)> = match shard {
            Value::Array(items) => {
                items.iter().step_by(2).zip(items.iter().skip(1).step_by(2)).collect()
            }
            Value::Map(pairs) => pairs.iter().map(|(name, value)| (name, value)).collect(),
            _ => return None,
        };
        let field = |name| pairs.iter().find(|pair| pair.0.text() == Some(name)).map(|pair| pair.1);
        let Value::Array(nodes) = field("nodes")? else { return None };
        let placed =
            (field("shard")?.integer()?, nodes.iter().filter_map(Value::integer).collect());
        let is_moving = field("moving")?.integer()? != 0;
        (field("bucket")?.text() == Some(self.bucket)).then_some((placed, is_moving))
    }
}
