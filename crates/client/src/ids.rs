//! Unique ids, made where they are used.
//!
//! The cluster gives an [`Ids`] a worker's number with some seconds of time, or a range of numbers,
//! that nobody else has. Ids are made of that without asking anybody, and more of it is asked for in
//! the background before it runs out. Of a namespace whose numbers are to come in one order for the
//! whole cluster each number is asked for.
//!
//! What a program had and did not use is lost with it, and leaves a gap. A process that is copied while
//! it runs (a fork, a virtual machine that is resumed twice) makes the same ids as its copy until the
//! next supply comes: let each open its own.

use crate::{Client, Command, Options};
use base::{Bytes, Mono};
use protocols::snowflake::{Recipe, Refill, Run, Short, Stock, Supply};
use resp_client::error::{Attempt, Error, ErrorCode};
use std::ops::Range;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};
use wire::resp::Value;

/// The namespace that is there without being made.
const DEFAULT: &str = "default";
/// Numbers that are asked for at once, at most: a second of what one thread can use.
const RANGE_MAX: u64 = 1 << 28;

/// Makes ids of one namespace. Cheap to use and not to be shared: let each thread have its own, or put
/// it behind a lock.
#[derive(Debug)]
pub struct Ids {
    /// Numbers that were taken from the stock: most calls need nothing else.
    numbers: Range<u64>,
    stock: Option<Stock>,
    /// Each number is to be asked for.
    strict: bool,
    namespace: Bytes,
    options: Options,
    started: Instant,
    helper: Option<Helper>,
    /// For what is asked in the foreground.
    client: Option<Client>,
}

/// A thread that asks for more while ids are made. It ends with its [`Ids`].
#[derive(Debug)]
struct Helper {
    refills: Sender<Refill>,
    answers: Receiver<Result<Answer, Error>>,
    /// An answer is under way.
    asked: bool,
}

/// What came of a refill.
#[derive(Debug)]
enum Answer {
    Supply(Supply),
    /// There is nothing to be kept.
    Strict,
    /// The worker is another's by now.
    LeaseLost,
}

impl Ids {
    /// Ids of `namespace`; `default` is there without being made. It connects with its first call.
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

    /// The next id. It is larger than all before it, unless the numbers of a restored cluster were moved
    /// on by hand.
    #[inline]
    pub fn next_id(&mut self) -> Result<u64, Error> {
        match self.numbers.next() {
            Some(id) => Ok(id),
            None => Ok(self.more(1)?.first),
        }
    }

    /// So many ids, in order.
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
            // All that there is: what is not wanted now is at hand later.
            stock @ Stock::Ranges(_) => {
                let Run { first, count: all, .. } = stock.take(now, u64::MAX)?;
                let count = count.min(all);
                self.numbers = first + count..first + all;
                Ok(Run::of_numbers(first, count))
            }
        }
    }

    /// Has more asked for, if the stock runs low and nobody asks yet.
    fn request_refill(&mut self, now: Mono) {
        let refill = self.stock.as_ref().map_or(Some(Refill::FIRST), |stock| stock.refill(now));
        let Some(refill) = refill else { return };
        let (options, namespace) = (&self.options, &self.namespace);
        let helper = self.helper.get_or_insert_with(|| Helper::start(options, namespace));
        if !helper.asked {
            helper.asked = helper.refills.send(refill).is_ok();
        }
    }

    /// Takes in what came of a refill, and waits for it if there is a deadline.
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
            // While there is a stock nobody needs to know; it is asked for again.
            Err(_) if deadline.is_none() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Asks for numbers whose order counts for the whole cluster.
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

/// Asks the cluster for what a stock needs. What is lost on the way leaves a gap, so asking again does no
/// harm.
fn ask(client: &mut Client, namespace: &Bytes, refill: Refill) -> Result<Answer, Error> {
    let mut words = vec!["ID.SUPPLY".into(), namespace.clone(), refill.count.to_string().into()];
    if let Some((worker, fence)) = refill.held {
        words.extend([worker.to_string().into(), fence.to_string().into()]);
    }
    match client.call(&Command::repeatable(words)) {
        Ok(Value::Simple(word)) if word == "STRICT" => Ok(Answer::Strict),
        Ok(value) => Ok(Answer::Supply(supply(&value)?)),
        Err(error) if error.code() == Some(ErrorCode::NoLease) => Ok(Answer::LeaseLost),
        // It is there from the first id on that any node made of it.
        Err(error) if error.code() == Some(ErrorCode::NoNamespace) && namespace == DEFAULT => {
            client.call(&Command::repeatable(["ID.NEXT"])).map_err(as_not_done)?;
            ask(client, namespace, refill)
        }
        Err(error) => Err(as_not_done(error)),
    }
}

/// What may have been given out and was not heard of is nobody's: no id was made.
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

/// The next id lies too far ahead of the time.
fn not_yet(ms: u64) -> Error {
    let reason = format!("the next id lies {ms} ms ahead of the cluster's time");
    let tried = vec![Attempt { endpoint: "the generator".into(), reason }];
    Error::NotDone { tried, timeout: false }
}
