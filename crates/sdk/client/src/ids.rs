//! Generates unique ids in the client.
//!
//! The cluster gives each [`Ids`] an exclusive supply: either a worker number for some seconds, or
//! a range of numbers. Ids are generated from that supply without a request, and a background
//! thread refills it before it runs out. In a namespace whose numbers are strictly ordered across
//! the cluster, each call is a request.
//!
//! The supply that a program has not used when it exits leaves a gap. A process that is cloned
//! while it runs (by a fork, or in a virtual machine that is resumed twice) generates the same ids
//! as its clone until the next refill. Create a new [`Ids`] in each clone.

use crate::{Client, Command, Options};
use algorithms::snowflake::{Recipe, Refill, Run, Short, Stock, Supply};
use base::{Bytes, Mono};
use resp_client::error::{Attempt, Error, ErrorCode};
use std::ops::Range;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};
use wire::resp::Value;

/// The namespace that need not be created.
const DEFAULT: &str = "default";
/// The most numbers that one request asks for, which is about what one thread can use in a second.
const RANGE_MAX: u64 = 1 << 28;

/// Generates the ids of one namespace. Give each thread its own, or put it behind a mutex.
#[derive(Debug)]
pub struct Ids {
    /// Numbers that were taken from the stock: most calls need nothing else.
    numbers: Range<u64>,
    stock: Option<Stock>,
    /// The namespace is strictly ordered, so each call needs a request.
    strict: bool,
    namespace: Bytes,
    options: Options,
    started: Instant,
    helper: Option<Helper>,
    /// The client for those requests.
    client: Option<Client>,
}

/// The thread that refills the supply in the background. It ends with its [`Ids`].
#[derive(Debug)]
struct Helper {
    refills: Sender<Refill>,
    answers: Receiver<Result<Answer, Error>>,
    /// An answer is under way.
    asked: bool,
}

/// The result of a refill.
#[derive(Debug)]
enum Answer {
    Supply(Supply),
    /// The namespace is strictly ordered, and gives out no supply.
    Strict,
    /// The lease on the worker number is lost.
    LeaseLost,
}

impl Ids {
    /// Creates a generator for `namespace`, which must exist unless it is `default`. It connects on
    /// its first call.
    pub fn new(options: Options, namespace: &str) -> Ids {
        Ids {
            numbers: 0..0,
            stock: None,
            strict: false,
            namespace: Bytes::copy_from_slice(namespace.as_bytes()),
            options,
            started: Instant::now(),
            helper: None,
            client: None,
        }
    }

    /// The next id. It is larger than all before it, unless the numbers of a restored cluster were
    /// advanced by hand.
    #[inline]
    pub fn next_id(&mut self) -> Result<u64, Error> {
        match self.numbers.next() {
            Some(id) => Ok(id),
            None => Ok(self.more(1)?.first),
        }
    }

    /// The next `count` ids, in order.
    pub fn batch(&mut self, count: usize) -> Result<Vec<u64>, Error> {
        let mut ids: Vec<u64> = self.numbers.by_ref().take(count).collect();
        while ids.len() < count {
            ids.extend(self.more((count - ids.len()) as u64)?.ids());
        }
        Ok(ids)
    }

    fn now(&self) -> Mono {
        Mono(self.started.elapsed().as_nanos() as u64)
    }

    /// Up to `count` ids from the stock, once there is one.
    fn more(&mut self, count: u64) -> Result<Run, Error> {
        let deadline = Instant::now() + self.options.timeout;
        loop {
            if self.strict {
                return self.ask_for_each(count);
            }
            self.receive_refill(None)?;
            let now = self.now();
            match self.take(now, count) {
                Ok(run) => {
                    self.request_refill(now);
                    return Ok(run);
                }
                Err(Short::Stock) => {
                    self.request_refill(now);
                    self.receive_refill(Some(deadline))?;
                }
                Err(Short::Clock { ms }) => {
                    let wait = Duration::from_millis(ms);
                    if Instant::now() + wait > deadline {
                        return Err(not_yet(ms));
                    }
                    sleep(wait);
                }
                Err(Short::Refused { ms }) => return Err(not_yet(ms)),
            }
        }
    }

    fn take(&mut self, now: Mono, count: u64) -> Result<Run, Short> {
        match self.stock.as_mut().ok_or(Short::Stock)? {
            stock @ Stock::Worker(_) => stock.take(now, count),
            // Take the whole range, and keep the rest for later calls.
            stock @ Stock::Ranges(_) => {
                let Run { first, count: all, .. } = stock.take(now, u64::MAX)?;
                let count = count.min(all);
                self.numbers = first + count..first + all;
                Ok(Run::of_numbers(first, count))
            }
        }
    }

    /// Requests a refill if the stock is low and no request is pending.
    fn request_refill(&mut self, now: Mono) {
        let refill = self.stock.as_ref().map_or(Some(Refill::FIRST), |stock| stock.refill(now));
        let Some(refill) = refill else { return };
        let (options, namespace) = (&self.options, &self.namespace);
        let helper = self.helper.get_or_insert_with(|| Helper::start(options, namespace));
        if !helper.asked {
            helper.asked = helper.refills.send(refill).is_ok();
        }
    }

    /// Handles the result of a pending refill. With a deadline, it waits for the result.
    fn receive_refill(&mut self, deadline: Option<Instant>) -> Result<(), Error> {
        let Some(helper) = self.helper.as_mut().filter(|helper| helper.asked) else {
            return Ok(());
        };
        let answer = match deadline {
            Some(deadline) => {
                helper.answers.recv_timeout(deadline.saturating_duration_since(Instant::now()))
            }
            None => match helper.answers.try_recv() {
                Ok(answer) => Ok(answer),
                Err(_) => return Ok(()),
            },
        };
        let answer = match answer {
            Ok(answer) => answer,
            Err(RecvTimeoutError::Timeout) => {
                return Err(Error::NotDone { tried: Vec::new(), timeout: true });
            }
            Err(RecvTimeoutError::Disconnected) => unreachable!("the helper outlives its refills"),
        };
        helper.asked = false;
        match answer {
            Ok(Answer::Supply(supply)) => {
                let now = self.now();
                match &mut self.stock {
                    Some(stock) => stock.add(now, supply),
                    none => *none = Some(Stock::new(now, supply, RANGE_MAX)),
                }
            }
            Ok(Answer::Strict) => self.strict = true,
            Ok(Answer::LeaseLost) => self.stock = None,
            // A failed background refill is not reported, since it is requested again.
            Err(_) if deadline.is_none() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Requests numbers of a strictly ordered namespace.
    fn ask_for_each(&mut self, count: u64) -> Result<Run, Error> {
        let options = &self.options;
        let client = self.client.get_or_insert_with(|| Client::new(options.clone()));
        // Asking again leaves a gap at worst.
        let range = Command::repeatable([Bytes::from_static(b"ID.RANGE"), self.namespace.clone()])
            .word(count.to_string());
        match supply(&client.call(&range).map_err(as_not_done)?)? {
            Supply::Range { first, count } => Ok(Run::of_numbers(first, count)),
            Supply::Worker { .. } => Err(unexpected_reply("a worker where numbers were expected")),
        }
    }
}

impl Helper {
    fn start(options: &Options, namespace: &Bytes) -> Helper {
        let (refills, asked) = channel::<Refill>();
        let (answer, answers) = channel();
        let (mut client, namespace) = (Client::new(options.clone()), namespace.clone());
        spawn(move || {
            for refill in asked {
                if answer.send(ask(&mut client, &namespace, refill)).is_err() {
                    return;
                }
            }
        });
        Helper { refills, answers, asked: false }
    }
}

/// Requests a refill. Retrying is safe, since a lost reply only leaves a gap.
fn ask(client: &mut Client, namespace: &Bytes, refill: Refill) -> Result<Answer, Error> {
    let mut words = vec!["ID.SUPPLY".into(), namespace.clone(), refill.count.to_string().into()];
    if let Some((worker, fence)) = refill.held {
        words.extend([worker.to_string().into(), fence.to_string().into()]);
    }
    match client.call(&Command::repeatable(words)) {
        Ok(Value::Simple(word)) if word == "STRICT" => Ok(Answer::Strict),
        Ok(value) => Ok(Answer::Supply(supply(&value)?)),
        Err(error) if error.code() == Some(ErrorCode::NoLease) => Ok(Answer::LeaseLost),
        // The default namespace is created when any node generates its first id.
        Err(error) if error.code() == Some(ErrorCode::NoNamespace) && namespace == DEFAULT => {
            client.call(&Command::repeatable(["ID.NEXT"])).map_err(as_not_done)?;
            ask(client, namespace, refill)
        }
        Err(error) => Err(as_not_done(error)),
    }
}

/// Turns an unknown outcome into "not done". A supply whose reply was lost is never used, so no id
/// was generated.
fn as_not_done(error: Error) -> Error {
    match error {
        Error::Unknown { sent_to, reason, mut tried } => {
            tried.retain(|attempt| attempt.endpoint != sent_to);
            tried.push(Attempt { endpoint: sent_to, reason });
            Error::NotDone { tried, timeout: false }
        }
        error => error,
    }
}

/// Reads what `ID.SUPPLY` or `ID.RANGE` gave.
fn supply(value: &Value) -> Result<Supply, Error> {
    let number = |value: &Value| value.integer().and_then(|number| u64::try_from(number).ok());
    let range = || {
        let [first, last] = value.items()? else { return None };
        let (first, last) = (number(first)?, number(last)?);
        Some(Supply::Range { first, count: last.checked_sub(first)? + 1 })
    };
    let worker = || {
        let field = |name| number(value.get(name)?);
        let recipe = Bytes::copy_from_slice(value.get("recipe")?.bytes()?);
        Some(Supply::Worker {
            held: (field("worker")?.try_into().ok()?, field("fence")?),
            epoch: field("epoch")?.try_into().ok()?,
            now_ms: field("now_ms")?,
            until_ms: field("until_ms")?,
            recipe: Recipe::decode(recipe).ok()?,
        })
    };
    range().or_else(worker).ok_or_else(|| unexpected_reply(&format!("{value:?}")))
}

fn unexpected_reply(seen: &str) -> Error {
    let message = format!("the server answered with {seen}: is its version another one?");
    Error::Refused { code: "ERR".into(), message }
}

/// The error for an id that would be too far ahead of the cluster's clock.
fn not_yet(ms: u64) -> Error {
    let reason = format!("the next id lies {ms} ms ahead of the cluster's time");
    let tried = vec![Attempt { endpoint: "the generator".into(), reason }];
    Error::NotDone { tried, timeout: false }
}
