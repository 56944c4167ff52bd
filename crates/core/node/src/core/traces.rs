//! The steps of requests that are traced (`api::trace`), as this node takes them.
//!
//! Most requests are not traced, and whoever passes by asks [`Traces::any`] first. One that is has at
//! most one step at a time here, but for its entry: that goes to all disks at once, and may be on its way
//! to the slowest when the client has its answer.
//!
//! A turn knows only when it began. What it ended was over later, and the driver says when
//! ([`Node::end_traces`](crate::Node::end_traces)).

use crate::core::Origin;
use algorithms::raft;
use api::trace::{Begin, Context, Span, Step};
use base::{Index, Mono, NodeId, Random, ReplicaId, ShardId, Time, Wall};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Requests that are traced at a time; others are not, then.
const OPEN_MAX: usize = 4096;
/// Spans that are kept for whoever asks.
const KEPT_MAX: usize = 4096;
/// How long an entry is waited for that a copy does not get.
const PATIENCE: Duration = Duration::from_secs(5);

/// All of a node.
#[derive(Debug)]
pub(crate) struct Traces {
    random: Random,
    /// Requests under way here.
    open: BTreeMap<Origin, Traced>,
    /// Entries on their way to disks.
    written: Vec<Written>,
    /// Requests that this turn answered, and whether by a failure.
    over: Vec<(Traced, bool)>,
    /// The newest spans, for whoever asks.
    kept: VecDeque<Span>,
    /// Those that the driver has not taken yet.
    fresh: Vec<Span>,
}

#[derive(Debug)]
struct Traced {
    /// What its steps here belong to.
    context: Context,
    /// The step that it is as a whole, if it began here: usually a client's request.
    whole: Option<Running>,
    now: Option<Running>,
}

/// A step that is being taken.
#[derive(Clone, Debug)]
struct Running {
    span: Span,
    since: Mono,
}

#[derive(Debug)]
struct Written {
    running: Running,
    shard: ShardId,
    index: Index,
    /// The replica that is to have it; none: the one here.
    replica: Option<ReplicaId>,
}

impl Running {
    fn end(mut self, at: Mono, failed: bool) -> Span {
        self.span.took_ns = Some(at.since(self.since));
        self.span.failed = failed;
        self.span
    }
}

impl Traces {
    pub fn new(seed: u64) -> Traces {
        Traces {
            random: Random::new(seed),
            open: BTreeMap::new(),
            written: Vec::new(),
            over: Vec::new(),
            kept: VecDeque::new(),
            fresh: Vec::new(),
        }
    }

    /// Whether anything is traced here just now.
    pub fn any(&self) -> bool {
        !self.open.is_empty() || !self.written.is_empty()
    }

    fn run(&mut self, context: Context, step: Step, (node, now): (NodeId, Time)) -> Running {
        let id = self.random.u64().max(1);
        let (start, since) = (now.wall, now.mono);
        let span = Span { context, id, step, node, start, took_ns: None, failed: false };
        Running { span, since }
    }

    /// A request of a client here comes next, and is traced.
    pub fn begin(&mut self, begin: Begin, here: (NodeId, Time)) {
        let Begin { conn, seq, context, protocol, command, came } = begin;
        let (node, now) = here;
        let wall = Wall(now.wall.0.saturating_sub(now.mono.since(came)));
        let whole = Step::Request(protocol, command);
        let whole = self.run(context, whole, (node, Time { mono: came, wall }));
        let context = Context { parent: whole.span.id, ..context };
        self.add(Origin::Client(conn, seq), Traced { context, whole: Some(whole), now: None });
    }

    /// A request of another node's client is here.
    pub fn join(&mut self, origin: Origin, context: Context) {
        self.add(origin, Traced { context, whole: None, now: None });
    }

    /// A request takes a step that is a request of its own.
    pub fn branch(&mut self, of: Origin, origin: Origin, step: Step, here: (NodeId, Time)) {
        let Some(context) = self.open.get(&of).map(|traced| traced.context) else { return };
        let whole = self.run(context, step, here);
        let context = Context { parent: whole.span.id, ..context };
        self.add(origin, Traced { context, whole: Some(whole), now: None });
    }

    fn add(&mut self, origin: Origin, traced: Traced) {
        if self.open.len() < OPEN_MAX {
            self.open.insert(origin, traced);
        }
    }

    /// A request takes its next step, or waits for its entry; what it did before is over. Says where the
    /// next step's own steps belong.
    pub fn enter(
        &mut self,
        origin: Origin,
        step: Option<Step>,
        here: (NodeId, Time),
    ) -> Option<Context> {
        let traced = self.open.get_mut(&origin)?;
        let (context, trace) = (traced.context, traced.context.trace);
        if let Some(running) = &traced.now
            && Some(&running.span.step) == step.as_ref()
        {
            return Some(Context { trace, parent: running.span.id });
        }
        if let Some(before) = traced.now.take() {
            self.keep(before.end(here.1.mono, false));
        }
        let running = self.run(context, step?, here);
        let parent = running.span.id;
        self.open.get_mut(&origin)?.now = Some(running);
        Some(Context { trace, parent })
    }

    /// A request's entry has its place in a shard's log, and goes to the disks of these.
    pub fn logged(
        &mut self,
        origin: Origin,
        (shard, index): (ShardId, Index),
        others: impl Iterator<Item = (ReplicaId, NodeId)>,
        here: (NodeId, Time),
    ) {
        self.enter(origin, None, here);
        let Some(context) = self.open.get(&origin).map(|traced| traced.context) else { return };
        let running = self.run(context, Step::Log, here);
        self.written.push(Written { running, shard, index, replica: None });
        for (replica, node) in others {
            let running = self.run(context, Step::Copy(node), here);
            self.written.push(Written { running, shard, index, replica: Some(replica) });
        }
    }

    /// Whether entries are on their way to disks.
    pub fn writes(&self) -> bool {
        !self.written.is_empty()
    }

    /// A shard's log may have got further.
    pub fn stored(&mut self, status: &raft::Status, now: Mono) {
        let has = |written: &mut Written| {
            let reached = match written.replica {
                None => Some(status.stable),
                Some(replica) => status.progress.get(&replica).map(|progress| progress.matched),
            };
            written.shard == status.shard && reached.is_some_and(|index| index >= written.index)
        };
        for written in self.written.extract_if(.., has).collect::<Vec<_>>() {
            self.keep(written.running.end(now, false));
        }
    }

    /// A request has its answer.
    pub fn answered(&mut self, origin: Origin, failed: bool) {
        if let Some(traced) = self.open.remove(&origin)
            && self.over.len() < OPEN_MAX
        {
            self.over.push((traced, failed));
        }
    }

    /// Nobody waits any more for requests of such origins.
    pub fn forget(&mut self, gone: impl Fn(Origin) -> bool) {
        self.open.retain(|origin, _| !gone(*origin));
    }

    /// Entries that don't arrive are not waited for.
    pub fn tend(&mut self, now: Mono) {
        self.written.retain(|written| written.running.since + PATIENCE > now);
    }

    /// Whether a turn has answered any.
    pub fn ended(&self) -> bool {
        !self.over.is_empty() || !self.fresh.is_empty()
    }

    /// The work on what was answered was over at `worked`, and the answers were with their clients'
    /// sockets at `sent`.
    pub fn end(&mut self, worked: Mono, sent: Mono) {
        for (traced, failed) in std::mem::take(&mut self.over) {
            if let Some(step) = traced.now {
                self.keep(step.end(worked, failed));
            }
            if let Some(whole) = traced.whole {
                self.keep(whole.end(sent, failed));
            }
        }
    }

    /// Notes a step that somebody else took.
    pub fn keep(&mut self, span: Span) {
        if self.kept.len() == KEPT_MAX {
            self.kept.pop_front();
        }
        if self.fresh.len() < KEPT_MAX {
            self.fresh.push(span.clone());
        }
        self.kept.push_back(span);
    }

    /// What is over since this was last asked.
    pub fn take(&mut self) -> Vec<Span> {
        std::mem::take(&mut self.fresh)
    }

    /// All that is known here of a trace, what is under way too.
    pub fn find(&self, trace: u128) -> Vec<Span> {
        let open = self.open.values().chain(self.over.iter().map(|(traced, _)| traced));
        let open = open.flat_map(|traced| traced.whole.iter().chain(&traced.now));
        let open = open.chain(self.written.iter().map(|written| &written.running));
        let spans = self.kept.iter().chain(open.map(|running| &running.span));
        spans.filter(|span| span.context.trace == trace).cloned().collect()
    }
}
