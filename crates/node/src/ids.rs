//! Ids that this node makes for its clients.
//!
//! Of each namespace that is asked for, a node keeps a *stock*: a worker's window of time, or numbers
//! of a range. From it a client is answered at once; before it runs out, more is asked of the shard,
//! whose log gives nothing out twice (`state::id`). For that the node is a client of its own: its
//! wishes have a connection, [`CONN`], and go the way of every request, to the leader wherever it is,
//! with a deadline and an outcome. A wish whose outcome is unknown is forgotten; what it may have
//! brought is lost, and nobody misses it.
//!
//! A namespace whose numbers are to come in one order for the whole cluster has no stock: each request
//! takes its own range from the log.

use crate::control::TREE_LEVEL;
use crate::core::Origin;
use crate::node::Node;
use api::{Call, Consistency, IdCounts, Reply, Request, Run};
use base::{Bytes, ConnId, Failure, Mono, NotDone};
use protocols::snowflake::{self, Recipe, Short, Stock, Supply, Wish};
use state::id::{self, Answer};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Both sides know the same epochs, or this does not build.
const _: [(); id::EPOCHS as usize] = [(); snowflake::EPOCHS as usize];

/// The connection of a node's own wishes for ids; no client has it.
pub(crate) const CONN: ConnId = ConnId(u64::MAX - 1);

/// How long a wish may take.
const WISH: Duration = Duration::from_secs(2);
/// The pause after one that failed.
const PAUSE: Duration = Duration::from_millis(50);
/// Numbers that a node asks for at once, at most.
const RANGE_MAX: u64 = 1 << 24;
/// A namespace that nobody asked for in so long has no stock any more.
const IDLE: Duration = Duration::from_secs(60);

/// The stocks of a node.
#[derive(Debug, Default)]
pub(crate) struct Ids {
    sources: BTreeMap<Bytes, Source>,
    /// Wishes under way, by their numbers.
    wishes: BTreeMap<u64, Bytes>,
    numbered: u64,
    /// When to look at those who wait.
    wake_at: Option<Mono>,
    /// What was done for clients, and what clocks did to it.
    pub counts: IdCounts,
}

/// A namespace.
#[derive(Debug)]
struct Source {
    stock: Option<Stock>,
    /// There is no stock to be kept.
    strict: bool,
    waiting: VecDeque<Waiting>,
    wishes: bool,
    /// No further wish before then.
    again_at: Mono,
    used: Mono,
}

/// A request, and what is there for it already.
#[derive(Debug)]
struct Waiting {
    request: Request,
    left: u64,
    runs: Vec<Run>,
}

impl Source {
    fn new(now: Mono) -> Source {
        Source {
            stock: None,
            strict: false,
            waiting: VecDeque::new(),
            wishes: false,
            again_at: now,
            used: now,
        }
    }

    /// Takes from the stock for one request; `Ok` once it has all that it wants.
    fn fill(&mut self, now: Mono, waiting: &mut Waiting) -> Result<(), Short> {
        while waiting.left > 0 {
            let run = self.stock.as_mut().ok_or(Short::Stock)?.take(now, waiting.left)?;
            waiting.left -= run.count;
            waiting.runs.push(run);
        }
        Ok(())
    }

    /// What to ask for, if the stock runs low.
    fn wish(&self, now: Mono) -> Option<Wish> {
        match &self.stock {
            _ if self.strict => None,
            None => Some(Wish::FIRST),
            Some(stock) => stock.wish(now),
        }
    }

    /// More of it came.
    fn supply(&mut self, now: Mono, answer: Answer) -> Result<(), Answer> {
        let supply = match answer {
            Answer::Range { first, count } => Supply::Range { first, count },
            Answer::Worker { worker, epoch, fence, now_ms, until_ms, about } => {
                let recipe = Recipe::decode(about)
                    .map_err(|_| Answer::Invalid("an error that this version does not know"))?;
                Supply::Worker { held: (worker, fence), epoch, now_ms, until_ms, recipe }
            }
            Answer::Strict => {
                self.strict = true;
                return Ok(());
            }
            // It was made just now, or the worker is another's by now: ask anew.
            Answer::Done | Answer::LeaseLost => {
                self.stock = None;
                return Ok(());
            }
            answer => return Err(answer),
        };
        match &mut self.stock {
            Some(stock) => stock.add(now, supply),
            none => *none = Some(Stock::new(now, supply, RANGE_MAX)),
        }
        Ok(())
    }
}

impl Ids {
    /// When to call [`Node::make_ids`], if anybody waits for the clock.
    pub fn deadline(&self) -> Option<Mono> {
        self.wake_at
    }

    fn wake(&mut self, at: Mono) {
        self.wake_at = Some(self.wake_at.map_or(at, |known| known.min(at)));
    }

    /// What to ask for, if a namespace needs something that nobody has asked for yet.
    fn wish(&self, name: &Bytes, now: Mono) -> Option<id::Command> {
        let source = self.sources.get(name)?;
        let wanted = !source.waiting.is_empty() || now.since(source.used) < IDLE.as_nanos() as u64;
        let may = !source.wishes && source.again_at <= now && wanted;
        let Wish { held, count } = source.wish(now).filter(|_| may)?;
        Some(id::Command::Supply { name: name.clone(), held, count })
    }
}

/// What a command is answered that need not go into the log. Any other is as all nodes of a cluster at
/// this apply level can read it.
pub(crate) fn admit(command: &mut id::Command, apply_level: u32) -> Option<Answer> {
    if command.name().is_some_and(|name| !id::is_name(name)) {
        return Some(match command {
            id::Command::Create { .. } => Answer::Invalid("a namespace's name has 1 to 64 bytes"),
            _ => Answer::NoSuchNamespace,
        });
    }
    if let id::Command::Create { about, former, .. } = command
        && apply_level < TREE_LEVEL
        && let Some(former) = former.take()
    {
        *about = former;
    }
    None
}

impl Node {
    /// A client wants new ids.
    pub(crate) fn want_ids(&mut self, request: Request, name: Bytes, count: u64) {
        let now = self.core.now.mono;
        if !id::is_name(&name) {
            let none = Reply::Id(Box::new(Answer::NoSuchNamespace));
            return self.core.reply(Origin::Client(request.conn, request.seq), Ok(none));
        }
        let source = self.ids.sources.entry(name.clone()).or_insert_with(|| Source::new(now));
        source.used = now;
        source.waiting.push_back(Waiting { request, left: count, runs: Vec::new() });
        if source.waiting.len() == 1 {
            self.serve_ids(&name);
        }
    }

    /// Serves those who wait for stocks or clocks.
    pub(crate) fn make_ids(&mut self) {
        let now = self.core.now.mono;
        if self.ids.wake_at.is_none_or(|at| at > now) {
            return;
        }
        self.ids.wake_at = None;
        let idle = IDLE.as_nanos() as u64;
        self.ids.sources.retain(|_, source| {
            source.wishes || !source.waiting.is_empty() || now.since(source.used) < idle
        });
        let names: Vec<Bytes> = self.ids.sources.keys().cloned().collect();
        names.iter().for_each(|name| self.serve_ids(name));
    }

    /// Serves those who wait for ids of a namespace, in order, and asks for more if need be.
    fn serve_ids(&mut self, name: &Bytes) {
        let now = self.core.now.mono;
        while let Some(source) = self.ids.sources.get_mut(name)
            && let Some(mut waiting) = source.waiting.pop_front()
        {
            let (conn, seq) = (waiting.request.conn, waiting.request.seq);
            if !self.clients.wants(conn, seq) {
                continue;
            }
            if source.strict {
                let call = Call::Id(id::Command::Take { name: name.clone(), count: waiting.left });
                self.dispatch(Request { call, ..waiting.request });
                continue;
            }
            let result = match source.fill(now, &mut waiting) {
                Ok(()) => {
                    let borrowed = source.stock.as_ref().map_or(0, |stock| stock.borrowed_ms(now));
                    let counts = &mut self.ids.counts;
                    counts.made += waiting.runs.iter().map(|run| run.count).sum::<u64>();
                    counts.borrowed_ms = counts.borrowed_ms.max(borrowed);
                    Ok(Reply::Ids(waiting.runs))
                }
                Err(Short::Refused { ms }) => {
                    self.ids.counts.refused += 1;
                    Err(Failure::NotDone(NotDone::Busy { retry_after_ms: ms }))
                }
                Err(Short::Clock { ms }) => {
                    source.waiting.push_front(waiting);
                    self.ids.counts.waited += 1;
                    self.ids.wake(now + Duration::from_millis(ms));
                    break;
                }
                Err(Short::Stock) => {
                    source.waiting.push_front(waiting);
                    break;
                }
            };
            self.answer_client(Origin::Client(conn, seq), false, result);
        }
        if let Some(command) = self.ids.wish(name, now) {
            self.wish_for_ids(name, command);
        }
    }

    fn wish_for_ids(&mut self, name: &Bytes, command: id::Command) {
        let Some(source) = self.ids.sources.get_mut(name) else { return };
        source.wishes = true;
        self.ids.numbered += 1;
        let seq = self.ids.numbered;
        self.ids.wishes.insert(seq, name.clone());
        self.clients.enqueue(Request {
            conn: CONN,
            seq,
            deadline: self.core.now.mono + WISH,
            consistency: Consistency::Strong,
            call: Call::Id(command),
        });
    }

    /// What became of one of this node's own wishes.
    pub(crate) fn ids_answered(&mut self, seq: u64, result: Result<Reply, Failure>) {
        let now = self.core.now.mono;
        let Some(name) = self.ids.wishes.remove(&seq) else { return };
        let Some(source) = self.ids.sources.get_mut(&name) else { return };
        source.wishes = false;
        match result {
            Ok(Reply::Id(answer)) => match source.supply(now, *answer) {
                Ok(()) => {}
                Err(Answer::NoSuchNamespace) if name == DEFAULT => {
                    return self.wish_for_ids(&name, first_namespace());
                }
                Err(refused) => self.refuse_ids(&name, &refused),
            },
            Err(failure @ Failure::NotDone(NotDone::NoQuorum)) => self.fail_ids(&name, &failure),
            // It may have brought something that is lost now.
            Ok(_) | Err(_) => {
                source.again_at = now + PAUSE;
                return self.ids.wake(now + PAUSE);
            }
        }
        self.ids.wake(now);
    }

    /// Nothing can be had now; what is left of the stock stays.
    fn fail_ids(&mut self, name: &Bytes, failure: &Failure) {
        let again_at = self.core.now.mono + PAUSE;
        let Some(source) = self.ids.sources.get_mut(name) else { return };
        source.again_at = again_at;
        let waiting = std::mem::take(&mut source.waiting);
        self.ids.wake(again_at);
        for Waiting { request, .. } in waiting {
            let origin = Origin::Client(request.conn, request.seq);
            self.answer_client(origin, false, Err(failure.clone()));
        }
    }

    /// There is nothing to be had for those who wait.
    fn refuse_ids(&mut self, name: &Bytes, answer: &Answer) {
        let Some(source) = self.ids.sources.remove(name) else { return };
        for waiting in source.waiting {
            let origin = Origin::Client(waiting.request.conn, waiting.request.seq);
            self.answer_client(origin, false, Ok(Reply::Id(Box::new(answer.clone()))));
        }
    }
}

/// The namespace that is there without being made.
pub const DEFAULT: &[u8] = b"default";

fn first_namespace() -> id::Command {
    let recipe = Recipe::default();
    let former = Recipe { layout: recipe.layout.former(), ..recipe };
    let kind = id::Kind::Workers { limit: recipe.layout.workers().min(id::WORKERS_MAX) };
    let (name, about) = (Bytes::from_static(DEFAULT), recipe.encode());
    id::Command::Create { name, kind, about, former: Some(former.encode()) }
}
