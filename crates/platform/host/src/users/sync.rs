//! The threads that keep a node's [`Book`] of users current. One reloads the users after a change,
//! one listens for changes, and one hashes passwords. None of them blocks the node's thread.

use super::{access_keys, seal};
use api::watch::{Watch, Watched};
use api::{Call, Consistency, Reply};
use base::{Bytes, Failure};
use gateway::book::{Book, Done, Task};
use kit::secrets::Secrets;
use runtime::Cluster;
use state::kv::{Answer, Batch, Bucket, Op, Outcome};
use state::users::{BUCKET, Incarnations, KEY, Users};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};

/// How long a strong reading may take; a node without a quorum then goes by what it has itself.
const PATIENCE: Duration = Duration::from_secs(2);
/// The users are read this often even if no change is seen. A watch sees only this node's replica,
/// which may be far behind, for example on a full disk.
const WATCH_MS: u64 = 5_000;
/// How long until something is tried again that went wrong.
const PAUSE: Duration = Duration::from_millis(50);

/// Ends the threads when it is dropped.
#[derive(Debug)]
pub struct UserSync(Arc<Book>);

impl Drop for UserSync {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Serves the book from now on; who does what is written to a file, if there is one.
pub fn start(
    book: &Arc<Book>,
    cluster: &Cluster,
    audit: Option<super::audit::AuditFiles>,
    secrets: Secrets,
) -> io::Result<UserSync> {
    let user_sync = UserSync(Arc::clone(book));
    let runtime = || Builder::new_current_thread().enable_time().build();
    let (reader, watcher, hasher) = (runtime()?, runtime()?, runtime()?);
    let spawn = |name: &str, work: Box<dyn FnOnce() + Send>| {
        std::thread::Builder::new().name(name.into()).spawn(work).map(drop)
    };
    let (to_read, of) = (Arc::clone(book), cluster.clone());
    spawn("users", Box::new(move || read(&to_read, &of, &reader)))?;
    let (to_hear, of) = (Arc::clone(book), cluster.clone());
    spawn("users-watch", Box::new(move || hear(&to_hear, &of, &watcher)))?;
    if let Some(files) = audit {
        let to_write = Arc::clone(book);
        spawn("audit", Box::new(move || files.write_all(&to_write)))?;
    }
    let to_hash = Arc::clone(book);
    spawn("passwords", Box::new(move || hash(&to_hash, &secrets, &hasher)))?;
    Ok(user_sync)
}

fn read(book: &Book, cluster: &Cluster, runtime: &Runtime) {
    let started = Instant::now();
    while let Some(ticket) = book.next_reading() {
        // Better what this node has than nothing, but never older than what it knows.
        let level = match book.generation() == 0 && started.elapsed() >= PATIENCE {
            true => Consistency::Eventual,
            false => Consistency::Strong,
        };
        match runtime.block_on(users(cluster, level)) {
            Some((users, incarnations)) => {
                book.publish(ticket, users, incarnations);
                cluster.review_rights();
            }
            None => std::thread::sleep(PAUSE),
        }
    }
}

async fn users(cluster: &Cluster, level: Consistency) -> Option<(Users, Incarnations)> {
    let mut batch = Batch::one(Bucket(0), Op::Command(vec!["UNDERPIN.USERS".into()]));
    batch.ops.push((Bucket(0), Op::Command(vec!["UNDERPIN.USERS".into(), "INCARNATIONS".into()])));
    match cluster.call(Call::Kv(batch), level, PATIENCE).await {
        Ok(Reply::Kv(Outcome::Answers(answers))) => match &answers[..] {
            [Answer::Bytes(row), Answer::Bytes(incarnations)] => {
                Some((state::users::decode(row), Incarnations::decode(incarnations)))
            }
            _ => None,
        },
        _ => None,
    }
}

fn hear(book: &Book, cluster: &Cluster, runtime: &Runtime) {
    let mut after = None;
    while !book.is_closed() {
        let wait_ms = if after.is_some() { WATCH_MS } else { 0 };
        let keys = Watched::Key(Bytes::from_static(KEY));
        let watch = Call::Watch(Box::new(Watch {
            bucket: BUCKET,
            keys,
            after: after.clone(),
            wait_ms,
            is_brief: false,
        }));
        let within = Duration::from_millis(wait_ms) + PATIENCE;
        match runtime.block_on(cluster.call(watch, Consistency::Eventual, within)) {
            Ok(Reply::Watch(seen)) => after = Some(seen.version),
            Ok(_) | Err(Failure::NotDone(_) | Failure::Unknown | Failure::Refused(_)) => {
                std::thread::sleep(PAUSE);
            }
        }
        book.read_again();
    }
}

fn hash(book: &Book, secrets: &Secrets, runtime: &Runtime) {
    while let Some((conn, task)) = book.next_task() {
        match task {
            Task::Prove { password, seals } => {
                let found = seal::prove(&seals, &password);
                book.finish(conn, Done::Proven(found), &password);
            }
            Task::Seal { words, seals } => {
                let sealed =
                    runtime.block_on(access_keys::seal(seal::rules(words, seals), secrets));
                book.finish(conn, sealed.map_or_else(Done::Refused, Done::Sealed), b"");
            }
        }
    }
}
