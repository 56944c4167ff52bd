//! Turns the requests of the typed handle into calls to a node.
//!
//! A node's process and the simulator both give services a [`handle::db::Database`] on this
//! adapter, so the simulator runs the code that ships. It is a crate of its own so that services and
//! the SDK do not depend on the state machines.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `buckets` | the numbers of buckets, and the creation of system buckets by their first write |
//! | `drops` | whether the last shard of a dropped range is worth a split |
//! | `leaders` | the transfer of a shard's leadership |
//! | `logs` | the creation of logs, appends and reads |
//! | `reads` | keys, ranges with their shards and sizes, watches and the cluster's time |
//! | `writes` | commits, compare-and-set, counters and the emptying of shards |

mod buckets;
mod drops;
mod leaders;
mod logs;
mod reads;
mod writes;

use api::{Call, Reply};
use base::{Bytes, Failure, KeyRange, MetaRefusal, Refusal};
use handle::db::{
    Backend, Bucket, Changes, Commit, Database, Error, Page, Position, Shard, Version, Versioned,
    Write,
};
use handle::{Later, World};
use state::keyspace::guarded::covering_prefix;
use state::kv::{Answer, Batch, Outcome};
use std::sync::Arc;
use std::time::Duration;

/// The node that a service runs on.
pub trait Node: Send + Sync + 'static {
    /// Sends a call with strong consistency. It is answered within the timeout.
    fn call(&self, call: Call, timeout: Duration) -> Later<Result<Reply, Failure>>;

    /// The time since the Unix epoch by this node's own clock.
    fn wall_clock(&self) -> Duration;

    /// Whether the node has reached no majority of the cluster for a while.
    fn is_cut_off(&self) -> bool {
        false
    }

    /// See [`Database::check_room`].
    fn lacks_room(&self) -> bool {
        false
    }

    /// The cluster version, as far as the node knows it.
    fn cluster_version(&self) -> base::ClusterVersion {
        base::ClusterVersion::LATEST
    }
}

/// A database whose requests go to `node`.
pub fn database(world: Arc<dyn World>, node: Arc<dyn Node>) -> Database {
    let link =
        Link { node, world: Arc::clone(&world), numbers: Arc::default(), is_essential: false };
    Database::new(world, Arc::new(link))
}

/// The way to a node, and what is cached about its cluster.
#[derive(Clone)]
struct Link {
    node: Arc<dyn Node>,
    world: Arc<dyn World>,
    numbers: Arc<buckets::Numbers>,
    is_essential: bool,
}

impl Link {
    async fn call(&self, call: Call, timeout: Duration) -> Result<Reply, Error> {
        self.node.call(call, timeout).await.map_err(|failure| self.error(failure))
    }

    fn error(&self, failure: Failure) -> Error {
        match failure {
            Failure::NotDone(why) => why.into(),
            Failure::Unknown => Error::Unknown("no answer came in time".into()),
            // Either the bucket was dropped, or this node's map does not have it yet. The next
            // attempt looks it up, and so finds out which.
            Failure::Refused(Refusal::Meta(
                why @ (MetaRefusal::UnknownBucket | MetaRefusal::BucketDropped),
            )) => {
                self.numbers.forget_all();
                Error::NotDone(why.text().into())
            }
            Failure::Refused(refusal) => {
                // A user's bucket may have been dropped and created again under another number.
                self.numbers.forget_user_buckets();
                refused(&refusal)
            }
        }
    }

    /// Runs a batch and returns one answer for each of its operations.
    async fn batch(&self, mut batch: Batch, timeout: Duration) -> Result<Vec<Answer>, Error> {
        if self.is_essential && batch.ops.iter().any(|(_, op)| op.grows()) {
            batch.make_essential();
        }
        match self.call(Call::Kv(batch), timeout).await? {
            Reply::Kv(Outcome::Answers(answers)) => Ok(answers),
            Reply::Kv(Outcome::Aborted) => Err(Error::Conflict),
            other => Err(unexpected(&other)),
        }
    }

    fn later<T, F>(&self, work: impl FnOnce(Link) -> F) -> Later<Result<T, Error>>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        Box::pin(work(self.clone()))
    }
}

impl Backend for Link {
    fn get(
        &self,
        bucket: Bucket,
        keys: Vec<Bytes>,
        timeout: Duration,
    ) -> Later<Result<Vec<Option<Versioned>>, Error>> {
        self.later(|link| reads::get(link, bucket, keys, timeout))
    }

    fn scan(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        timeout: Duration,
    ) -> Later<Result<Page, Error>> {
        self.later(|link| reads::scan(link, bucket, keys, limit, timeout))
    }

    fn scan_backward(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        timeout: Duration,
    ) -> Later<Result<Page, Error>> {
        self.later(|link| reads::scan_backward(link, bucket, keys, limit, timeout))
    }

    fn shards(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        timeout: Duration,
    ) -> Later<Result<Vec<Shard>, Error>> {
        self.later(|link| reads::shards(link, bucket, keys, timeout))
    }

    fn move_leader(
        &self,
        bucket: Bucket,
        key: Bytes,
        node: u64,
        timeout: Duration,
    ) -> Later<Result<(), Error>> {
        self.later(|link| leaders::transfer(link, bucket, key, node, timeout))
    }

    fn sizes(
        &self,
        bucket: Bucket,
        ranges: Vec<KeyRange>,
        timeout: Duration,
    ) -> Later<Result<Vec<u64>, Error>> {
        self.later(|link| reads::sizes(link, bucket, ranges, timeout))
    }

    fn position(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        timeout: Duration,
    ) -> Later<Result<Position, Error>> {
        self.later(|link| reads::position(link, bucket, keys, timeout))
    }

    fn changes(
        &self,
        bucket: Bucket,
        prefix: Bytes,
        after: Position,
        wait: Duration,
        timeout: Duration,
    ) -> Later<Result<Changes, Error>> {
        self.later(|link| reads::changes(link, bucket, prefix, after, wait, timeout))
    }

    fn commit(&self, commit: Commit, timeout: Duration) -> Later<Result<(), Error>> {
        self.later(|link| writes::commit(link, commit, timeout))
    }

    fn empty_shard(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        timeout: Duration,
    ) -> Later<Result<bool, Error>> {
        self.later(|link| writes::empty_shard(link, bucket, keys, timeout))
    }

    fn compare_and_set(
        &self,
        bucket: Bucket,
        key: Bytes,
        expected: Version,
        write: Write,
        rest: Commit,
        timeout: Duration,
    ) -> Later<Result<Version, Error>> {
        let place = (bucket, key);
        self.later(|link| writes::compare_and_set(link, place, expected, write, rest, timeout))
    }

    fn add(
        &self,
        bucket: Bucket,
        key: Bytes,
        amount: i64,
        timeout: Duration,
    ) -> Later<Result<i64, Error>> {
        self.later(|link| writes::add(link, bucket, key, amount, timeout))
    }

    fn time(&self, timeout: Duration) -> Later<Result<Duration, Error>> {
        self.later(|link| reads::time(link, timeout))
    }

    fn is_cut_off(&self) -> bool {
        self.node.is_cut_off()
    }

    fn lacks_room(&self) -> bool {
        self.node.lacks_room()
    }

    fn essential(&self) -> Option<Arc<dyn Backend>> {
        Some(Arc::new(Link { is_essential: true, ..self.clone() }))
    }

    fn cluster_version(&self) -> base::ClusterVersion {
        self.node.cluster_version()
    }

    fn logs(&self) -> &dyn handle::db::log::LogBackend {
        self
    }
}

fn refused(refusal: &Refusal) -> Error {
    Error::Refused(match refusal {
        Refusal::TooLarge { what, seen, allowed } => {
            format!("the {what} has {seen} bytes, and at most {allowed} are allowed")
        }
        Refusal::TooCostly { seen, allowed } => {
            format!("the request has {seen} keys and operations, and at most {allowed} are allowed")
        }
        Refusal::NotAnInteger | Refusal::Overflow => "the result is no 64-bit integer".into(),
        Refusal::WrongType => "the key holds another type than a string".into(),
        Refusal::Invalid(why) | Refusal::Unsupported(why) => (*why).into(),
        Refusal::Meta(why) => why.text().into(),
        other => format!("{other:?}"),
    })
}

/// The error for an operation whose answer is not the one that success has.
fn failed(answer: Option<&Answer>) -> Error {
    match answer {
        Some(Answer::Refused(refusal)) => refused(refusal),
        Some(Answer::Error(text)) => Error::Refused(String::from_utf8_lossy(text).into_owned()),
        Some(Answer::Conflict(_)) => Error::Conflict,
        other => unexpected(&other),
    }
}

fn unexpected(reply: &impl std::fmt::Debug) -> Error {
    Error::Unknown(format!("the node gave an unexpected answer: {reply:?}"))
}
