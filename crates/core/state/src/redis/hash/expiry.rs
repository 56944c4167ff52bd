//! Commands about the expiry of hash fields: Redis 7.4's HEXPIRE family, and HSETEX, HGETEX and
//! HGETDEL of Redis 8 and Valkey 9.

use super::value_or_nil;
use crate::executor::CommandError;
use crate::keyspace::{Answer, row};
use crate::redis::args::{Unit, at_least, integer, is, natural};
use crate::redis::errors::invalid_expire;
use crate::redis::{Call, CommandResult};
use base::Bytes;

/// The latest expiry that Redis takes for a field, in milliseconds since the Unix epoch.
pub const FIELD_EXPIRY_MS_MAX: u64 = (1 << 46) - 1;

/// The name of the internal command with which the leader removes fields that have expired.
pub(crate) const PURGE: &str = "\0hpurge";

const NO_SUCH_FIELD: i64 = -2;
const NO_EXPIRY: i64 = -1;
const NOT_POSITIVE: &str = "ERR Number of fields must be a positive integer";

/// `FIELDS count field [field ...]`, and nothing after it.
fn fields<'a>(args: &'a [Bytes], not_positive: &'static str) -> Result<&'a [Bytes], CommandError> {
    let [word, count, fields @ ..] = args else { return Err(no_fields()) };
    if !is(word, "fields") {
        return Err(no_fields());
    }
    match at_least(count, 1, not_positive)? == fields.len() as i64 {
        true => Ok(fields),
        false => Err("ERR The `numfields` parameter must match the number of arguments".into()),
    }
}

fn no_fields() -> CommandError {
    "ERR Mandatory argument FIELDS is missing or not at the right position".into()
}

/// The time that an argument names, in milliseconds since the Unix epoch.
fn expiry_ms(on: &Call, unit: Unit, arg: &[u8], now_ms: u64) -> Result<u64, CommandError> {
    let number = u64::try_from(integer(arg)?).or(Err("ERR invalid expire time, must be >= 0"))?;
    let expiry_ms = match unit {
        Unit::Seconds => number.saturating_mul(1000).saturating_add(now_ms),
        Unit::Millis => number.saturating_add(now_ms),
        Unit::AtSeconds => number.saturating_mul(1000),
        Unit::AtMillis => number,
    };
    if expiry_ms > FIELD_EXPIRY_MS_MAX { Err(invalid_expire(on.name)) } else { Ok(expiry_ms) }
}

/// HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT: key time [NX|XX|GT|LT] FIELDS count field ...
pub(in crate::redis) fn hexpire(on: &mut Call) -> CommandResult {
    let (key, mut hash) = (&on.args[1], on.hash(&on.args[1])?);
    let unit = match on.name {
        "hexpire" => Unit::Seconds,
        "hpexpire" => Unit::Millis,
        "hexpireat" => Unit::AtSeconds,
        _ => Unit::AtMillis,
    };
    let new = expiry_ms(on, unit, &on.args[2], hash.now_ms)?;
    let condition = ["nx", "xx", "gt", "lt"].into_iter().find(|word| is(&on.args[3], word));
    let rest = &on.args[3 + usize::from(condition.is_some())..];
    let fields = fields(rest, "ERR Parameter `numFields` should be greater than 0")?;
    hash.prefetch(on, fields)?;
    let mut answers = Vec::with_capacity(fields.len());
    for field in fields {
        if hash.get(on, field)?.is_none() {
            answers.push(NO_SUCH_FIELD);
            continue;
        }
        let old = hash.expiry(on, field)?;
        let holds = match condition {
            Some("nx") => old.is_none(),
            Some("xx") => old.is_some(),
            Some("gt") => old.is_some_and(|old| new > old),
            Some(_) => old.is_none_or(|old| new < old),
            None => true,
        };
        if holds {
            hash.expire(on, field, new)?;
        }
        answers.push(i64::from(holds) * if new <= hash.now_ms { 2 } else { 1 });
    }
    on.executor.name_events(if new <= hash.now_ms { &["hdel"] } else { &["hexpire"] });
    hash.close(on, key)?;
    Ok(integers(answers))
}

/// HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME: key FIELDS count field ...
pub(in crate::redis) fn httl(on: &mut Call) -> CommandResult {
    let mut hash = on.hash(&on.args[1])?;
    let fields = fields(&on.args[2..], NOT_POSITIVE)?;
    let is_relative = on.name.ends_with("ttl");
    let base_ms = if is_relative { on.executor.now_ms_of(on.bucket, &on.args[1]) } else { 0 };
    let unit_ms = if on.name.starts_with("hp") { 1 } else { 1000 };
    hash.prefetch(on, fields)?;
    let mut answers = Vec::with_capacity(fields.len());
    for field in fields {
        answers.push(match (hash.get(on, field)?, hash.expiry(on, field)?) {
            (None, _) => NO_SUCH_FIELD,
            (_, None) => NO_EXPIRY,
            (_, Some(ms)) => ms.saturating_sub(base_ms).div_ceil(unit_ms) as i64,
        });
    }
    Ok(integers(answers))
}

/// HPERSIST key FIELDS count field ...
pub(in crate::redis) fn hpersist(on: &mut Call) -> CommandResult {
    let mut hash = on.hash(&on.args[1])?;
    let fields = fields(&on.args[2..], NOT_POSITIVE)?;
    hash.prefetch(on, fields)?;
    let mut answers = Vec::with_capacity(fields.len());
    for field in fields {
        answers.push(match hash.get(on, field)? {
            None => NO_SUCH_FIELD,
            Some(_) => hash.persist(on, field)?.map_or(NO_EXPIRY, |_| 1),
        });
    }
    hash.close(on, &on.args[1])?;
    Ok(integers(answers))
}

/// HGETDEL key FIELDS count field ...
pub(in crate::redis) fn hgetdel(on: &mut Call) -> CommandResult {
    let mut hash = on.hash(&on.args[1])?;
    let fields = fields(&on.args[2..], NOT_POSITIVE)?;
    hash.prefetch(on, fields)?;
    let values = fields.iter().map(|field| hash.remove(on, field).map(value_or_nil));
    let values = values.collect::<Result<_, _>>()?;
    on.executor.name_events(&["hdel"]);
    hash.close(on, &on.args[1])?;
    Ok(Answer::List(values))
}

/// What HGETEX and HSETEX do to the expiry of their fields.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NewExpiry {
    Keep,
    Never,
    AtMs(u64),
}

/// The arguments of HGETEX and HSETEX, which may come in any order.
struct Options<'a> {
    expiry: Option<NewExpiry>,
    /// FXX or FNX: all fields must exist, or none.
    fields_exist: Option<bool>,
    /// Valkey's XX or NX: the key must exist, or must not.
    key_exists: Option<bool>,
    /// Fields, for HSETEX each followed by its value.
    words: &'a [Bytes],
}

impl<'a> Options<'a> {
    fn read(on: &Call<'a, '_>, now_ms: u64) -> Result<Options<'a>, CommandError> {
        let sets = on.name == "hsetex";
        let (flag, of_flag) = match sets {
            true => ("KEEPTTL", NewExpiry::Keep),
            false => ("PERSIST", NewExpiry::Never),
        };
        let expiries = format!("EX, PX, EXAT, PXAT or {flag}");
        let mut it = Options { expiry: None, fields_exist: None, key_exists: None, words: &[] };
        let mut rest = &on.args[2..];
        while let [word, after @ ..] = rest {
            rest = after;
            if let (Some(unit), [time, after @ ..]) = (Unit::of_option(word), after) {
                let expiry = NewExpiry::AtMs(expiry_ms(on, unit, time, now_ms)?);
                set_once(&mut it.expiry, expiry, &expiries)?;
                rest = after;
            } else if word.eq_ignore_ascii_case(flag.as_bytes()) {
                set_once(&mut it.expiry, of_flag, &expiries)?;
            } else if sets && (is(word, "fxx") || is(word, "fnx")) {
                set_once(&mut it.fields_exist, is(word, "fxx"), "FXX or FNX")?;
            } else if sets && (is(word, "xx") || is(word, "nx")) {
                set_once(&mut it.key_exists, is(word, "xx"), "XX or NX")?;
            } else if let (true, [], [count, after @ ..]) = (is(word, "fields"), it.words, after) {
                let count = at_least(count, 1, "ERR invalid number of fields")? as usize;
                let words = after.split_at_checked(count.saturating_mul(1 + usize::from(sets)));
                (it.words, rest) = words.ok_or("ERR wrong number of arguments")?;
            } else {
                return Err(CommandError::quoting("ERR unknown argument: ", word, ""));
            }
        }
        if it.words.is_empty() {
            return Err(no_fields());
        }
        Ok(it)
    }
}

fn set_once<T>(option: &mut Option<T>, value: T, names: &str) -> Result<(), CommandError> {
    match option.replace(value) {
        None => Ok(()),
        Some(_) => Err(format!("ERR Only one of {names} arguments can be specified").into()),
    }
}

/// HGETEX key [EX|PX|EXAT|PXAT time|PERSIST] FIELDS count field ...
pub(in crate::redis) fn hgetex(on: &mut Call) -> CommandResult {
    let mut hash = on.hash(&on.args[1])?;
    let Options { expiry, words: fields, .. } = Options::read(on, hash.now_ms)?;
    hash.prefetch(on, fields)?;
    let mut values = Vec::with_capacity(fields.len());
    for field in fields {
        let value = hash.get(on, field)?;
        match expiry.filter(|_| value.is_some()) {
            Some(NewExpiry::AtMs(ms)) => hash.expire(on, field, ms)?,
            Some(NewExpiry::Never) => drop(hash.persist(on, field)?),
            Some(NewExpiry::Keep) | None => {}
        }
        values.push(value_or_nil(value));
    }
    on.executor.name_events(match expiry {
        Some(NewExpiry::AtMs(ms)) if ms <= hash.now_ms => &["hdel"],
        Some(NewExpiry::AtMs(_)) => &["hexpire"],
        _ => &["hpersist"],
    });
    hash.close(on, &on.args[1])?;
    Ok(Answer::List(values))
}

/// HSETEX key [NX|XX] [FNX|FXX] [EX|PX|EXAT|PXAT time|KEEPTTL] FIELDS count field value ...
pub(in crate::redis) fn hsetex(on: &mut Call) -> CommandResult {
    let mut hash = on.hash(&on.args[1])?;
    let Options { expiry, fields_exist, key_exists, words } = Options::read(on, hash.now_ms)?;
    hash.prefetch(on, words.iter().step_by(2))?;
    let mut holds = key_exists.is_none_or(|wanted| wanted == (hash.len() > 0));
    if let Some(wanted) = fields_exist {
        for field in words.iter().step_by(2) {
            holds &= hash.get(on, field)?.is_some() == wanted;
        }
    }
    for pair in words.as_chunks::<2>().0.iter().filter(|_| holds) {
        let (field, value) = (&pair[0], pair[1].clone());
        match expiry {
            Some(NewExpiry::Keep) => hash.update(on, field, value)?,
            _ => drop(hash.set(on, field, value)?),
        }
        if let Some(NewExpiry::AtMs(ms)) = expiry {
            hash.expire(on, field, ms)?;
        }
    }
    on.executor.name_events(match expiry {
        Some(NewExpiry::AtMs(ms)) if ms <= hash.now_ms => &["hset", "hdel"],
        Some(NewExpiry::AtMs(_)) => &["hset", "hexpire"],
        _ => &["hset"],
    });
    hash.close(on, &on.args[1])?;
    Ok(Answer::Integer(i64::from(holds)))
}

/// The internal command [`PURGE`] `key time count`: the key's row in the index of field expiries is
/// due. If more than `count` fields have expired, storing the hash puts it into the index again.
pub(in crate::redis) fn purge(on: &mut Call) -> CommandResult {
    let (key, due_ms, count_max) = (&on.args[1], natural(&on.args[2])?, natural(&on.args[3])?);
    if due_ms > on.executor.stamp().millis() {
        return Ok(Answer::Done);
    }
    let is_hash = on.executor.find(on.bucket, key).is_some_and(|row| row.kind == row::Kind::Hash);
    let mut hash = is_hash.then(|| on.hash(key)).transpose()?;
    if let Some(hash) = &mut hash {
        hash.purge(on, count_max)?;
    }
    on.executor.put_other(row::field_expiry_index(due_ms, on.bucket, key), None);
    if let Some(hash) = hash {
        on.executor.name_events(&["hexpired"]);
        hash.close(on, key)?;
    }
    Ok(Answer::Done)
}

fn integers(numbers: Vec<i64>) -> Answer {
    Answer::List(numbers.into_iter().map(Answer::Integer).collect())
}
