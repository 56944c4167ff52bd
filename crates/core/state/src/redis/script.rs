//! Scripts: EVAL, EVALSHA, SCRIPT. Functions are in [`function`](super::function).
//!
//! A script is a command like any other here: the leader runs it on its rows, and the log gets what
//! changed. So the next script on the same key waits for no disk, and no replica needs Lua. The engine
//! (`lua`) knows no command; what a script calls comes back to the [`table`].
//!
//! Scripts and libraries are kept as rows, so every node knows what any node was told:
//!
//! ```text
//! SCRIPTS    sha1 in hex             -> source; one that came with EVAL goes after a day without use
//! ```

use super::args::is;
use super::prefetch::Prefetcher;
use super::script_keys::Scanner;
use super::{Call, CommandResult, as_user, evict};
use crate::executor::CommandError;
use crate::keyspace::cache::{DISK_FULL, OUT_OF_MEMORY};
use crate::keyspace::row::{Kind, Row};
use crate::keyspace::spec::{DENY_OOM, NO_SCRIPT, PUBSUB, READ, Spec, WRITE};
use crate::keyspace::{Answer, Bucket, lock};
use base::Bytes;
use lua::{Abort, Engine, Host, Limits, Mode, Value, refusal};
use std::cell::RefCell;
use std::time::Duration;

const SCRIPTS: Bucket = Bucket(lock::BUCKET.0 - 2);

/// How long a script that came with EVAL is known by its SHA1 without being sent again.
const KEPT_MS: u64 = 86_400_000;

/// A full disk still takes a script of so many bytes, since clients load the one that releases a lock.
const LOADED_WHEN_FULL_MAX: usize = 16 << 10;

/// Calls that a script makes at most once a row was missing.
const BLIND_MAX: u32 = 1_000;

thread_local! {
    /// Compiled scripts and Lua's state: a cache, of which no answer depends.
    static ENGINE: RefCell<Engine> = RefCell::new(Engine::new(Limits::default()));
    static STOPWATCH: RefCell<Option<Stopwatch>> = const { RefCell::new(None) };
}

type Stopwatch = Box<dyn Fn() -> Duration>;

/// Scripts of this thread look at `stopwatch` all the time, and end when they have had their time. Only one node
/// runs a script, so replicas can't come to differ by it. Without one, as in the simulator, only steps count.
pub fn time_scripts_by(stopwatch: Stopwatch) {
    STOPWATCH.set(Some(stopwatch));
}

pub(super) fn with_engine<T>(work: impl FnOnce(&mut Engine) -> T) -> T {
    ENGINE.with(|engine| work(&mut engine.borrow_mut()))
}

/// What a script may do: call other commands, on the same rows.
pub(super) struct World<'c, 'a, 't> {
    on: &'c mut Call<'a, 't>,
    /// Calls since a row was missing: nothing of this run will count.
    blind: u32,
    prefetcher: Prefetcher,
    scanner: Scanner,
    /// The first error that told the script of a limit on what it reads or copies.
    exhaustion: Option<Answer>,
    has_written: bool,
}

impl<'c, 'a, 't> World<'c, 'a, 't> {
    /// What the script of a call may do.
    pub(super) fn of(on: &'c mut Call<'a, 't>) -> World<'c, 'a, 't> {
        on.executor.is_exhausted = false;
        let (prefetcher, scanner) = Default::default();
        World { on, blind: 0, prefetcher, scanner, exhaustion: None, has_written: false }
    }
}

impl Host for World<'_, '_, '_> {
    fn call(&mut self, args: &[Bytes], mode: Mode) -> Result<Value, Abort> {
        let refused = |text: &str| Ok(Value::error(text));
        if self.on.user.is_some()
            && let Some(spec) = as_user::about_no_key(args)
            && let Some(denial) = self.deny(&spec, args)
        {
            return refused(denial);
        }
        if let Some(value) = self.own(args) {
            return Ok(value);
        }
        if is(&args[0], "keys") || is(&args[0], "scan") {
            self.on.executor.store_collections();
            let result = match (is(&args[0], "keys"), args.len()) {
                (true, 2) => self.scanner.keys(self.on, &args[1]),
                (false, 2..) => self.scanner.scan(self.on, args),
                _ => return refused(refusal::ARITY),
            };
            let answer = result.unwrap_or_else(|wrong| Answer::Error(wrong.into_bytes()));
            return if self.scanner.must_wait { Err(Abort) } else { Ok(value(answer, mode.resp3)) };
        }
        let Some(spec) = (self.on.lookup)(args) else { return refused(refusal::UNKNOWN) };
        if !spec.takes(args.len()) {
            return refused(refusal::ARITY);
        }
        if spec.has(NO_SCRIPT) {
            return refused(refusal::NOT_FROM_SCRIPT);
        }
        if mode.read_only && spec.has(WRITE | PUBSUB) {
            return refused(refusal::READ_ONLY);
        }
        if let Some(denial) = self.deny(spec, args) {
            return refused(denial);
        }
        // A disk's reserve is kept for deletes, so here a script that has written is undone.
        if spec.has(DENY_OOM) && self.on.executor.is_disk_full(self.on.bucket) {
            if self.has_written {
                self.on.executor.abort(Answer::Error(DISK_FULL.into()));
            }
            return refused(DISK_FULL);
        }
        // As in Redis, a script that has written may go on, since it could not be undone.
        if !self.has_written && spec.has(WRITE) {
            if !mode.allow_oom && evict::adds_data(spec) && self.on.executor.is_full(self.on.bucket)
            {
                return refused(OUT_OF_MEMORY);
            }
            self.has_written = true;
        }
        if let Some(undeclared) = &mut self.on.executor.undeclared
            && spec.has(READ)
        {
            let declared = keys_and_args(self.on.args).map_or(&[][..], |(keys, _)| keys);
            let others = spec.keys_of(args).filter(|key| !declared.contains(key));
            others.for_each(|key| undeclared.note(key));
        }
        // A script may catch such an error and end. If it writes on, it may take it for a value.
        if let Some(error) = self.exhaustion.as_ref().filter(|_| spec.has(WRITE)) {
            self.on.executor.abort(error.clone());
        }
        let answer = self.on.call(args);
        if self.on.executor.is_exhausted {
            self.exhaustion.get_or_insert_with(|| answer.clone());
        }
        self.prefetcher.called(self.on, args, &answer);
        // It goes on for a while as if there were no such row, so that one run asks for many.
        self.blind += u32::from(self.on.executor.lacks_rows());
        if self.blind > BLIND_MAX { Err(Abort) } else { Ok(value(answer, mode.resp3)) }
    }

    fn is_exhausted(&self) -> bool {
        self.on.executor.is_exhausted
    }

    /// Redis lets a script that has written run to its end, so clients never see half of one.
    fn killed(&mut self, error: &Bytes) {
        self.on.executor.abort(Answer::Error(error.clone()));
    }

    fn runs_again(&self) -> bool {
        self.on.executor.lacks_rows()
    }

    fn now_ms(&self) -> u64 {
        STOPWATCH.with_borrow(|it| it.as_ref().map_or(0, |read| read().as_millis() as u64))
    }

    fn may(&mut self, args: &[Bytes]) -> Option<bool> {
        let spec = (self.on.lookup)(args)?;
        let bucket = as_user::name(self.on.bucket);
        Some(self.on.user.as_ref().is_none_or(|user| user.may(spec, args, bucket).is_ok()))
    }
}

impl World<'_, '_, '_> {
    /// Returns the error if the user may not call a command, and notes it for the logs.
    fn deny<R>(&mut self, spec: &Spec<R>, args: &[Bytes]) -> Option<&'static str> {
        let denied = self.on.user.as_ref()?.may(spec, args, as_user::name(self.on.bucket)).err()?;
        self.on.executor.denials.note(spec.name, self.on.bucket, denied.reason_and_object());
        Some(as_user::denied(&denied))
    }

    /// Commands that are about no key.
    fn own(&mut self, args: &[Bytes]) -> Option<Value> {
        let name = &args[0];
        Some(match args.len() {
            1 if is(name, "time") => {
                let micros = self.on.executor.now_us();
                let parts = [micros / 1_000_000, micros % 1_000_000];
                Value::List(parts.map(|part| Value::Bulk(part.to_string().into())).into())
            }
            1 if is(name, "ping") => Value::Status(Bytes::from_static(b"PONG")),
            2 if is(name, "ping") || is(name, "echo") => Value::Bulk(args[1].clone()),
            2 if is(name, "select") => match super::args::database(&args[1]) {
                Ok(bucket) => {
                    self.on.bucket = bucket;
                    Value::Status(Bytes::from_static(b"OK"))
                }
                Err(wrong) => Value::Error(wrong.into_bytes()),
            },
            _ => return None,
        })
    }
}

fn values(answers: Vec<Answer>, resp3: bool) -> Vec<Value> {
    answers.into_iter().map(|answer| value(answer, resp3)).collect()
}

fn pairs(answers: Vec<Answer>, resp3: bool) -> Vec<(Value, Value)> {
    let (mut pairs, mut rest) = (Vec::new(), values(answers, resp3).into_iter());
    while let (Some(key), Some(value)) = (rest.next(), rest.next()) {
        pairs.push((key, value));
    }
    pairs
}

/// What a command answered, as a script gets it.
fn value(answer: Answer, resp3: bool) -> Value {
    match answer {
        Answer::Done => Value::Status(Bytes::from_static(b"OK")),
        Answer::Nil | Answer::NilList => Value::Nil,
        Answer::Integer(number) => Value::Integer(number),
        Answer::Bytes(bytes) => Value::Bulk(bytes),
        Answer::Text(word) => Value::Bulk(Bytes::from_static(word.as_bytes())),
        Answer::List(items) => Value::List(values(items, resp3)),
        Answer::Set(items) => Value::Set(values(items, resp3)),
        Answer::Map(items) => Value::Map(pairs(items, resp3)),
        Answer::PairsOrMap(items) if resp3 => Value::Map(pairs(items, resp3)),
        Answer::Pairs(items) if !resp3 => Value::List(values(items, resp3)),
        Answer::Pairs(items) | Answer::PairsOrMap(items) => {
            let pairs = pairs(items, resp3).into_iter();
            Value::List(pairs.map(|(key, value)| Value::List(vec![key, value])).collect())
        }
        Answer::Status(text) => Value::Status(text),
        Answer::Error(text) => Value::Error(text),
        Answer::Double(number) => Value::Double(number.get()),
        Answer::Decimal(text) => Value::Bulk(text),
        Answer::Boolean(truth) => Value::Boolean(truth),
        Answer::Verbatim(text) => Value::Verbatim { format: Bytes::from_static(b"txt"), text },
        Answer::BigNumber(digits) => Value::BigNumber(digits),
        Answer::Conflict(version) => {
            Value::error(format!("CONFLICT the key's version is {version}"))
        }
        Answer::Refused(refused) => Value::Error(CommandError::from(refused).into_bytes()),
    }
}

/// What a script answered, as its client gets it.
fn answer(value: Value) -> Answer {
    let all = |values: Vec<Value>| values.into_iter().map(answer).collect();
    match value {
        Value::Nil => Answer::Nil,
        Value::Integer(number) => Answer::Integer(number),
        Value::Bulk(bytes) => Answer::Bytes(bytes),
        Value::Status(text) => Answer::Status(text),
        Value::Error(text) => Answer::Error(text),
        Value::List(items) => Answer::List(all(items)),
        Value::Set(items) => Answer::Set(all(items)),
        Value::Map(pairs) => {
            Answer::Map(pairs.into_iter().flat_map(|(key, it)| [answer(key), answer(it)]).collect())
        }
        Value::Double(number) => Answer::Double(crate::keyspace::Double::of(number)),
        Value::Boolean(truth) => Answer::Boolean(truth),
        Value::BigNumber(digits) => Answer::BigNumber(digits),
        Value::Verbatim { text, .. } => Answer::Verbatim(text),
    }
}

/// `numkeys key ... arg ...`, from the second argument on.
pub(super) fn keys_and_args(args: &[Bytes]) -> Result<(&[Bytes], &[Bytes]), CommandError> {
    let count = super::args::integer(&args[2])?;
    let rest = &args[3..];
    match usize::try_from(count) {
        Err(_) => Err("ERR Number of keys can't be negative".into()),
        Ok(count) if count > rest.len() => {
            Err("ERR Number of keys can't be greater than number of args".into())
        }
        Ok(count) => Ok(rest.split_at(count)),
    }
}

pub(super) fn script_result(result: Result<Value, Abort>) -> CommandResult {
    // Who aborts runs again; nobody hears this.
    Ok(result.map_or(Answer::Nil, answer))
}

fn run(on: &mut Call, source: &Bytes, read_only: bool) -> CommandResult {
    let args = on.args;
    let (keys, argv) = keys_and_args(args)?;
    script_result(with_engine(|engine| {
        engine.run(source, keys, argv, read_only, &mut World::of(on))
    }))
}

/// EVAL script numkeys [key ...] [arg ...]
pub(super) fn eval(on: &mut Call) -> CommandResult {
    keys_and_args(on.args)?;
    let source = &on.args[1];
    if let Ok(sha) = with_engine(|engine| engine.check(source)) {
        keep_on(on, &sha, source);
    }
    run(on, source, false)
}

/// A script that is used is known for another day, unless the disk is full.
fn keep_on(on: &mut Call, sha: &str, source: &Bytes) {
    if on.executor.find(SCRIPTS, sha.as_bytes()).is_none_or(|row| ends_soon(on, &row))
        && !on.executor.is_disk_full(SCRIPTS)
    {
        keep(on, sha, source, Some(on.executor.now_ms() + KEPT_MS));
    }
}

fn ends_soon(on: &Call, script: &Row) -> bool {
    script.expires_at_ms.is_some_and(|end| end <= on.executor.now_ms() + KEPT_MS / 2)
}

/// EVAL_RO, which writes nothing, not even that it was here.
pub(super) fn eval_ro(on: &mut Call) -> CommandResult {
    run(on, &on.args[1].clone(), true)
}

fn keep(on: &mut Call, sha: &str, source: &Bytes, until: Option<u64>) {
    on.executor.put_value(SCRIPTS, sha.as_bytes(), (Kind::String, source.clone()), until);
}

fn by_sha(on: &mut Call) -> Result<Row, CommandError> {
    let sha = on.args[1].to_ascii_lowercase();
    let row = on.executor.find(SCRIPTS, &sha);
    Ok(row.ok_or("NOSCRIPT No matching script. Please use EVAL.")?)
}

/// EVALSHA sha1 numkeys [key ...] [arg ...]
pub(super) fn evalsha(on: &mut Call) -> CommandResult {
    keys_and_args(on.args)?;
    let script = by_sha(on)?;
    if ends_soon(on, &script) {
        let sha = String::from_utf8_lossy(&on.args[1]).to_ascii_lowercase();
        keep_on(on, &sha, &script.value);
    }
    run(on, &script.value, false)
}

pub(super) fn evalsha_ro(on: &mut Call) -> CommandResult {
    keys_and_args(on.args)?;
    let source = by_sha(on)?.value;
    run(on, &source, true)
}

/// SCRIPT LOAD script
pub(super) fn load(on: &mut Call) -> CommandResult {
    let source = on.args[2].clone();
    let sha = with_engine(|engine| engine.check(&source)).map_err(|text| text.to_vec())?;
    let known = on.executor.find(SCRIPTS, sha.as_bytes());
    if known.is_none_or(|row| row.expires_at_ms.is_some()) {
        if source.len() > LOADED_WHEN_FULL_MAX && on.executor.is_disk_full(SCRIPTS) {
            return Err(DISK_FULL.into());
        }
        keep(on, &sha, &source, None);
    }
    Ok(Answer::Bytes(sha.into()))
}

/// SCRIPT EXISTS sha1 [sha1 ...]
pub(super) fn exists(on: &mut Call) -> CommandResult {
    let known =
        |on: &mut Call, sha: &Bytes| on.executor.find(SCRIPTS, &sha.to_ascii_lowercase()).is_some();
    let args = on.args;
    let all = args[2..].iter().map(|sha| Answer::Integer(i64::from(known(on, sha))));
    Ok(Answer::List(all.collect()))
}

/// SCRIPT FLUSH [ASYNC|SYNC]
pub(super) fn flush(on: &mut Call) -> CommandResult {
    match &on.args[2..] {
        [] => {}
        [how] if is(how, "async") || is(how, "sync") => {}
        _ => return Err("ERR SCRIPT FLUSH only support SYNC|ASYNC option".into()),
    }
    on.executor.reset(crate::keyspace::row::space(SCRIPTS));
    Ok(Answer::Done)
}

/// SCRIPT KILL and FUNCTION KILL: whoever is heard is heard between two scripts.
pub(super) fn kill(_: &mut Call) -> CommandResult {
    Err("NOTBUSY No scripts in execution right now.".into())
}
