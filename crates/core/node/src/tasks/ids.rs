//! Ids that this node makes for its clients.
//!
//! Of each namespace that is asked for, a node keeps a *stock*: a worker's window of time, or numbers
//! of a range. From it a client is answered at once; before it runs out, more is asked of the shard,
//! whose log gives nothing out twice (`state::id`). For that the node is a client of its own: its
//! requests have a connection, [`Caller::Ids`], and go the way of every request, to the leader wherever it is,
//! with a deadline and an outcome. A request whose outcome is unknown is forgotten; what it may have
//! brought is lost, and nobody misses it.
//!
//! A namespace whose numbers are to come in one order for the whole cluster has no stock: each request
//! takes its own range from the log.

use super::Context;
use crate::core::{Caller, Origin};
use algorithms::snowflake::{self, Recipe, Refill, Short, Stock, Supply};
use api::{Call, Consistency, IdCounts, Reply, Request, Run};
use base::{Bytes, Failure, Mono, NotDone};
use state::id::{self, Answer};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Both sides know the same epochs, or this does not build.
const _: [(); id::EPOCHS as usize] = [(); snowflake::EPOCHS as usize];

/// How long a request may take.
const REFILL: Duration = Duration::from_secs(2);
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
    /// The requests for supplies that are in flight, by their numbers.
    refills: BTreeMap<u64, Bytes>,
    numbered: u64,
    /// Requests for strict namespaces, rewritten for the log. The node dispatches them.
    pub redirected: Vec<Request>,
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
    refills: bool,
    /// No further request before then.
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
            refills: false,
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
    fn refill(&self, now: Mono) -> Option<Refill> {
        match &self.stock {
            _ if self.strict => None,
            None => Some(Refill::FIRST),
            Some(stock) => stock.refill(now),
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
            // It was made just now, or the worker is another's by now: ask again.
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

/// What a command is answered that need not go into the log.
pub(crate) fn admit(command: &id::Command) -> Option<Answer> {
    if command.name().is_some_and(|name| !id::is_name(name)) {
        return Some(match command {
            id::Command::Create { .. } => Answer::Invalid("a namespace's name has 1 to 64 bytes"),
            _ => Answer::NoSuchNamespace,
        });
    }
    None
}

impl Ids {
    /// When to call [`Ids::serve_due`], if anybody waits for the clock.
    pub fn deadline(&self) -> Option<Mono> {
        self.wake_at
    }

    fn wake(&mut self, at: Mono) {
        self.wake_at = Some(self.wake_at.map_or(at, |known| known.min(at)));
    }

    /// What to ask for, if a namespace needs something that nobody has asked for yet.
    fn refill(&self, name: &Bytes, now: Mono) -> Option<id::Command> {
        let source = self.sources.get(name)?;
        let wanted = !source.waiting.is_empty() || now.since(source.used) < IDLE.as_nanos() as u64;
        let may = !source.refills && source.again_at <= now && wanted;
        let Refill { held, count } = source.refill(now).filter(|_| may)?;
        Some(id::Command::Supply { name: name.clone(), held, count })
    }

    /// A client wants new ids.
    pub fn request(&mut self, cx: &mut Context, request: Request, name: Bytes, count: u64) {
        let now = cx.core.now.mono;
        if !id::is_name(&name) {
            let none = Reply::Id(Box::new(Answer::NoSuchNamespace));
            return cx.core.reply(Origin::Client(request.conn, request.seq), Ok(none));
        }
        let source = self.sources.entry(name.clone()).or_insert_with(|| Source::new(now));
        source.used = now;
        source.waiting.push_back(Waiting { request, left: count, runs: Vec::new() });
        if source.waiting.len() == 1 {
            self.serve(cx, &name);
        }
    }

    /// Serves those who wait for stocks or clocks.
    pub fn serve_due(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        if self.wake_at.is_none_or(|at| at > now) {
            return;
        }
        self.wake_at = None;
        let idle = IDLE.as_nanos() as u64;
        self.sources.retain(|_, source| {
            source.refills || !source.waiting.is_empty() || now.since(source.used) < idle
        });
        let names: Vec<Bytes> = self.sources.keys().cloned().collect();
        names.iter().for_each(|name| self.serve(cx, name));
    }

    /// Serves those who wait for ids of a namespace, in order, and asks for more if need be.
    fn serve(&mut self, cx: &mut Context, name: &Bytes) {
        let now = cx.core.now.mono;
        while let Some(source) = self.sources.get_mut(name)
            && let Some(mut waiting) = source.waiting.pop_front()
        {
            let (conn, seq) = (waiting.request.conn, waiting.request.seq);
            if !cx.router.clients.wants(conn, seq) {
                continue;
            }
            if source.strict {
                let call = Call::Id(id::Command::Take { name: name.clone(), count: waiting.left });
                self.redirected.push(Request { call, ..waiting.request });
                continue;
            }
            let result = match source.fill(now, &mut waiting) {
                Ok(()) => {
                    let borrowed = source.stock.as_ref().map_or(0, |stock| stock.borrowed_ms(now));
                    let counts = &mut self.counts;
                    counts.made += waiting.runs.iter().map(|run| run.count).sum::<u64>();
                    counts.borrowed_ms = counts.borrowed_ms.max(borrowed);
                    Ok(Reply::Ids(std::mem::take(&mut waiting.runs)))
                }
                Err(Short::Refused { ms }) => {
                    self.counts.refused += 1;
                    Err(Failure::NotDone(NotDone::Busy { retry_after_ms: ms }))
                }
                Err(Short::Clock { ms }) => {
                    source.waiting.push_front(waiting);
                    self.counts.waited += 1;
                    self.wake(now + Duration::from_millis(ms));
                    break;
                }
                Err(Short::Stock) => {
                    source.waiting.push_front(waiting);
                    break;
                }
            };
            reply(cx, &waiting.request, result);
        }
        if let Some(command) = self.refill(name, now) {
            self.ask_for_supply(cx, name, command);
        }
    }

    fn ask_for_supply(&mut self, cx: &mut Context, name: &Bytes, command: id::Command) {
        let Some(source) = self.sources.get_mut(name) else { return };
        source.refills = true;
        self.numbered += 1;
        let seq = self.numbered;
        self.refills.insert(seq, name.clone());
        cx.router.clients.enqueue(Request {
            conn: Caller::Ids.conn(),
            seq,
            deadline: cx.core.now.mono + REFILL,
            consistency: Consistency::Strong,
            call: Call::Id(command),
        });
    }

    /// What became of one of this node's own requests.
    pub fn supply_answered(&mut self, cx: &mut Context, seq: u64, result: Result<Reply, Failure>) {
        let now = cx.core.now.mono;
        let Some(name) = self.refills.remove(&seq) else { return };
        let Some(source) = self.sources.get_mut(&name) else { return };
        source.refills = false;
        match result {
            Ok(Reply::Id(answer)) => match source.supply(now, *answer) {
                Ok(()) => {}
                Err(Answer::NoSuchNamespace) if name == DEFAULT => {
                    return self.ask_for_supply(cx, &name, first_namespace());
                }
                Err(refused) => self.refuse(cx, &name, &refused),
            },
            Err(failure @ Failure::NotDone(NotDone::NoQuorum)) => self.fail(cx, &name, &failure),
            // It may have brought something that is lost now.
            Ok(_) | Err(_) => {
                source.again_at = now + PAUSE;
                return self.wake(now + PAUSE);
            }
        }
        self.wake(now);
    }

    /// Nothing can be had now; what is left of the stock stays.
    fn fail(&mut self, cx: &mut Context, name: &Bytes, failure: &Failure) {
        let again_at = cx.core.now.mono + PAUSE;
        let Some(source) = self.sources.get_mut(name) else { return };
        source.again_at = again_at;
        let waiting = std::mem::take(&mut source.waiting);
        self.wake(again_at);
        for Waiting { request, .. } in waiting {
            reply(cx, &request, Err(failure.clone()));
        }
    }

    /// There is nothing to be had for those who wait.
    fn refuse(&mut self, cx: &mut Context, name: &Bytes, answer: &Answer) {
        let Some(source) = self.sources.remove(name) else { return };
        for waiting in source.waiting {
            reply(cx, &waiting.request, Ok(Reply::Id(Box::new(answer.clone()))));
        }
    }
}

fn reply(cx: &mut Context, request: &Request, result: Result<Reply, Failure>) {
    let at = cx.core.position;
    cx.router.answer_client(cx.core, (request.conn, request.seq), result, at);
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
