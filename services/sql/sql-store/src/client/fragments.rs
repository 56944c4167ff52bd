//! Runs a part of a query on the nodes that lead the shards of a range.
//!
//! A *fragment* is bytes that tell a node what to compute from the rows of a range. The store does
//! not look into them. It cuts the rest of a [`Scan`] into pieces, one for each shard, and sends the
//! fragment to each piece's leader. A node works for a bounded time, which is one *step*, and answers
//! with its result and with the key at which it stopped.
//!
//! The placement affects only the speed. A node reads the sender's snapshot through its own tail and
//! handle, wherever the keys are by then. What a node does not answer, for whatever reason, comes back
//! to the caller as a scan. Results come in the order of their keys.
//!
//! The sender's pin keeps the snapshot's versions, so the sender checks that pin after each answer.

use crate::client::node::Client;
use crate::client::snapshots;
use crate::layout::{BUCKET, Field, fields};
use crate::{Direction, Result, Scan, Shard, Snapshot, Transaction, View, layout, locked};
use base::KeyRange;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use handle::peers::Peers;
use kit::resources::memory::Charge;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

const SERVICE: &str = "sql-fragments";
/// How long a step may take. A node that does not answer in this time gets no more of the scan.
pub const STEP_TIME_MAX: Duration = Duration::from_secs(5);
/// How many pieces of one scan are worked on at once.
const PIECES_AT_ONCE: usize = 8;
/// How far those pieces may lie ahead of the one that is being read.
const PIECES_AHEAD: usize = 64;
/// A piece takes no further step while this much of its answers waits to be read.
const WAITING_BYTES: usize = 1 << 20;

/// The result of one step.
pub struct Step {
    /// What the fragment has computed.
    pub answer: Bytes,
    /// The first key that it has not read, unless it has read all.
    pub resume: Option<Bytes>,
}

/// The rest of a scan, cut into pieces.
pub struct Pieces {
    /// An empty scan of the same snapshot.
    origin: Scan,
    pieces: VecDeque<Piece>,
    /// Dropping it stops the tasks after their current steps.
    caller: Option<Arc<Caller>>,
    reads_ahead: bool,
}

/// The next keys of a scan that has been cut into [`Pieces`].
pub enum Part {
    /// The caller must read them itself.
    Local(Box<Scan>),
    /// A node has run the fragment on them.
    Remote {
        /// The node.
        node: u64,
        /// What the fragment has computed.
        answer: Bytes,
    },
}

struct Piece {
    /// The keys after those that `answers` cover.
    keys: KeyRange,
    /// `None` if they are read here.
    node: Option<u64>,
    answers: VecDeque<Answer>,
    _charge: Option<Charge>,
    task: Option<BoxFuture<'static, Progress>>,
}

struct Answer {
    node: u64,
    /// The first key of the step.
    start: Bytes,
    bytes: Bytes,
}

/// What a task has got for a piece.
struct Progress {
    answers: VecDeque<Answer>,
    charge: Charge,
    rest: KeyRange,
    failed_node: Option<u64>,
}

struct Caller {
    client: Arc<Client>,
    peers: Peers,
    snapshot: Snapshot,
    fragment: Bytes,
}

struct StepRequest {
    snapshot: Snapshot,
    keys: KeyRange,
    fragment: Bytes,
}

fields!(StepRequest: snapshot, keys, fragment);
fields!(Step: answer, resume);

/// The shards of a range in the order of their keys, each clipped to the range. They may be stale.
pub(crate) async fn shards(client: &Client, range: &KeyRange) -> Result<Vec<Shard>> {
    let placed = locked(&client.fragments.placement).clone();
    if placed.is_empty() {
        let stored = client.db.shards(&BUCKET, &layout::stored_range(range)).await?;
        let shard = |it: handle::db::Shard| Shard {
            keys: layout::plain_range(&it.keys),
            leader: it.leader,
        };
        return Ok(stored.into_iter().map(shard).collect());
    }
    let clipped = placed.into_iter().map(|it| Shard { keys: it.keys.and(range), ..it });
    Ok(clipped.filter(|it| !it.keys.is_empty()).collect())
}

/// Answers the steps that other nodes ask for. An empty answer declines.
pub(crate) fn serve<F>(
    client: &Arc<Client>,
    run: impl Fn(Transaction, Scan, Bytes) -> F + Send + Sync + 'static,
) where
    F: Future<Output = Option<Step>> + Send + 'static,
{
    let (Some(peers), client) = (&client.peers, Arc::downgrade(client)) else { return };
    let run = Arc::new(run);
    peers.named(SERVICE).serve(move |_, request| {
        let client = client.upgrade().filter(|client| !client.route.stop.is_set());
        let run = Arc::clone(&run);
        let step = async move {
            let (client, request) = client.zip(StepRequest::decode(request).ok())?;
            snapshots::catch_up(&client, request.snapshot.timestamp).await.ok()?;
            let txn = Transaction::at_foreign_snapshot(client, request.snapshot);
            let scan = txn.scan(request.keys, Direction::Forward, View::Snapshot);
            run(txn, scan, request.fragment).await
        };
        async move { step.await.map_or_else(Bytes::new, |step| step.encode()) }
    });
}

impl Pieces {
    /// Cuts what is left of a scan, unless all of it is best read here. That holds for the keys of
    /// shards that this node leads, and of those in which the transaction has written.
    pub async fn of(scan: &Scan) -> Result<Option<Pieces>> {
        let client = scan.client();
        let Some(peers) = client.peers.as_ref().filter(|_| scan.portable_snapshot().is_some())
        else {
            return Ok(None);
        };
        let shards = shards(client, scan.rest()).await.unwrap_or_default();
        if shards.iter().all(|it| it.leader.is_none_or(|leader| leader == peers.node())) {
            return Ok(None);
        }
        let nodes = peers.nodes().await;
        let is_helper = |id: &u64| nodes.iter().any(|it| it.id == *id && it.is_up());
        let (mut pieces, mut rest) = (VecDeque::<Piece>::new(), scan.rest().clone());
        for Shard { keys, leader } in shards {
            // Only the shards' ends are used, so the pieces cover the range whatever those are.
            let keys = rest.and(&KeyRange { start: Bytes::new(), end: keys.end });
            if keys.is_empty() {
                continue;
            }
            rest = after(&rest, keys.end.clone());
            let mut node = leader.filter(|id| *id != peers.node()).filter(is_helper);
            if scan.has_writes_in(&keys)? {
                node = None;
            }
            match pieces.back_mut() {
                Some(last) if last.node.is_none() && node.is_none() => last.keys.end = keys.end,
                _ => pieces.push_back(Piece::new(keys, node)),
            }
        }
        pieces.push_back(Piece::new(rest.clone(), None));
        let origin = scan.part(after(&rest, None));
        let has_helpers = pieces.iter().any(|piece| piece.node.is_some());
        Ok(has_helpers.then_some(Pieces { origin, pieces, caller: None, reads_ahead: false }))
    }

    /// Sets the fragment for all keys that have not been returned, and forgets the answers to an
    /// earlier one. Without a fragment, those keys are read here. Unless it `reads_ahead`, a step is
    /// taken only when its result is asked for.
    pub fn send(&mut self, fragment: Option<Bytes>, reads_ahead: bool) {
        let client = self.origin.client();
        let parts = fragment.zip(client.peers.as_ref()).zip(self.origin.portable_snapshot());
        self.caller = parts.map(|((fragment, peers), snapshot)| {
            let (client, peers) = (Arc::clone(client), peers.named(SERVICE));
            Arc::new(Caller { client, peers, snapshot, fragment })
        });
        self.reads_ahead = reads_ahead;
        self.pieces.iter_mut().for_each(Piece::forget_answers);
    }

    /// The first key that no part has covered, unless all parts have been returned.
    pub fn position(&self) -> Option<&Bytes> {
        self.pieces.front().map(Piece::position)
    }

    /// The next part, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Part>> {
        loop {
            if self.reads_ahead || self.pieces.front().is_some_and(|it| it.answers.is_empty()) {
                self.start_tasks();
            }
            let Some(piece) = self.pieces.front_mut() else { return Ok(None) };
            if let Some(Answer { node, bytes, .. }) = piece.answers.pop_front() {
                return Ok(Some(Part::Remote { node, answer: bytes }));
            }
            let Some(task) = &mut piece.task else {
                let scan = Box::new(self.origin.part(piece.keys.clone()));
                self.pieces.pop_front();
                match scan.is_finished() {
                    true => continue,
                    false => return Ok(Some(Part::Local(scan))),
                }
            };
            let Progress { answers, charge, rest, failed_node } = task.await;
            *piece = Piece { answers, _charge: Some(charge), ..Piece::new(rest, piece.node) };
            for piece in self.pieces.iter_mut().filter(|_| failed_node.is_some()) {
                if piece.node == failed_node {
                    (piece.node, piece.task) = (None, None);
                }
            }
            self.origin.check_snapshot().await?;
        }
    }

    fn start_tasks(&mut self) {
        let Some(caller) = &self.caller else { return };
        let (ahead, waiting_bytes) =
            if self.reads_ahead { (PIECES_AHEAD, WAITING_BYTES) } else { (1, 0) };
        let pieces = self.pieces.iter_mut().take(ahead).filter(|it| !it.keys.is_empty());
        let remote = pieces.filter_map(|piece| Some((piece.node?, piece))).take(PIECES_AT_ONCE);
        for (node, piece) in remote.filter(|(_, piece)| piece.task.is_none()) {
            // The task is not a part of the request, whose memory the answers are.
            let (keys, charge) = (piece.keys.clone(), Charge::default());
            let steps = take_steps(Arc::downgrade(caller), node, keys, waiting_bytes, charge);
            piece.task = Some(Box::pin(caller.client.db.spawn(steps)));
        }
    }
}

impl Piece {
    fn new(keys: KeyRange, node: Option<u64>) -> Piece {
        Piece { keys, node, answers: VecDeque::new(), _charge: None, task: None }
    }

    fn position(&self) -> &Bytes {
        self.answers.front().map_or(&self.keys.start, |it| &it.start)
    }

    fn forget_answers(&mut self) {
        let start = self.position().clone();
        *self = Piece::new(KeyRange { start, end: self.keys.end.clone() }, self.node);
    }
}

impl Caller {
    /// Does not keep the caller alive while it waits.
    fn step(&self, node: u64, keys: KeyRange) -> impl Future<Output = Option<Step>> + use<> {
        let (snapshot, fragment) = (self.snapshot, self.fragment.clone());
        let request = StepRequest { snapshot, keys: keys.clone(), fragment }.encode();
        let client = Arc::clone(&self.client);
        client.fragments.sent_bytes.add(request.len() as u64);
        let call = self.peers.call(node, request, STEP_TIME_MAX);
        async move {
            let (reply, metrics) = (call.await.unwrap_or_default(), &client.fragments);
            metrics.received_bytes.add(reply.len() as u64);
            let advances = |step: &Step| {
                step.resume.as_ref().is_none_or(|key| *key > keys.start && keys.contains(key))
            };
            let step = Step::decode(reply).ok().filter(advances);
            if step.is_some() { &metrics.answered } else { &metrics.failed }.add(1);
            step
        }
    }
}

/// Takes steps until the keys end, a step fails, or the answers exceed `waiting_bytes`.
async fn take_steps(
    caller: Weak<Caller>,
    node: u64,
    keys: KeyRange,
    waiting_bytes: usize,
    charge: Charge,
) -> Progress {
    let mut progress = Progress { answers: VecDeque::new(), charge, rest: keys, failed_node: None };
    while !progress.rest.is_empty() && progress.charge.bytes() <= waiting_bytes {
        let Some(step) = caller.upgrade().map(|it| it.step(node, progress.rest.clone())) else {
            break;
        };
        let bytes = |step: &Step| size_of::<Answer>() + step.answer.len();
        let Some(step) = step.await.filter(|step| progress.charge.grow_now(bytes(step))) else {
            progress.failed_node = Some(node);
            break;
        };
        let start = progress.rest.start.clone();
        progress.answers.push_back(Answer { node, start, bytes: step.answer });
        progress.rest = after(&progress.rest, step.resume);
    }
    progress
}

/// The keys of a range from `start` on, or none of them. The range has an end, which is kept.
fn after(range: &KeyRange, start: Option<Bytes>) -> KeyRange {
    let start = start.or_else(|| range.end.clone()).unwrap_or_default();
    KeyRange { start, end: range.end.clone() }
}
