//! The ID commands, which give out numbers that are unique in the cluster.
//!
//! ```text
//! ID.NEXT                                    -> 874311938785280      a Snowflake id
//! ID.NEXT default COUNT 1000                 -> a thousand of them
//! ID.CREATE orders RANGES FIRST 1000 STRICT
//! ID.NEXT orders                             -> 1000                 and then 1001
//! ID.EXPLAIN default 874311938785280         -> its time, worker and sequence number
//! ```
//!
//! `ID.SUPPLY` is for programs that generate IDs themselves, such as the SDK. It leases them a
//! worker number or a range.

use crate::resp::reply::errors::{CommandError, SYNTAX};
use crate::resp::reply::format::{Format, Plan};
use crate::resp::reply::ids::IdFormat;
use crate::resp::table::Context;
use api::snowflake::{Layout, Policy, Recipe};
use api::{Call, IDS_MAX};
use base::Bytes;
use base::time::MILLISECOND;
use state::id::{Command, Kind, WORKERS_MAX};
use state::redis::args::{is, natural};

/// ID.NEXT [namespace [COUNT n]]
pub fn next(args: &[Bytes]) -> Plan {
    let (name, count) = match &args[1..] {
        [] => (Bytes::from_static(b"default"), None),
        [name] => (name.clone(), None),
        [name, word, count] if is(word, "count") => (name.clone(), Some(natural(count)?)),
        _ => return Err(SYNTAX),
    };
    if count.is_some_and(|count| count == 0 || count > IDS_MAX) {
        return Err(format!("ERR COUNT is 1 to {IDS_MAX}").into());
    }
    let call = Call::Ids { name, count: count.unwrap_or(1) };
    Ok((call, Format::Ids(IdFormat::Ids { list: count.is_some() })))
}

/// ID.CREATE namespace RANGES [FIRST n] [STRICT]
/// ID.CREATE namespace SNOWFLAKE [LAYOUT name] [BITS time worker sequence] [START ms]
///     [WAIT ms | BORROW ms | FAIL]
pub fn create(context: &Context, args: &[Bytes]) -> Plan {
    let (kind, about, former) = match &args[2] {
        kind if is(kind, "ranges") => (ranges(&args[3..])?, Bytes::new(), None),
        kind if is(kind, "snowflake") => {
            let (recipe, former) = recipe(&args[3..])?;
            let (layout, now_ms) = (recipe.layout, context.now.wall.0 / MILLISECOND);
            if layout.tick(now_ms) >= layout.ticks() {
                return Err(
                    "ERR a timestamp of so few BITS has overflowed already; give it more, or a \
                 START"
                        .into(),
                );
            }
            let limit = recipe.layout.workers().min(WORKERS_MAX);
            let former = (former != recipe).then(|| former.encode());
            (Kind::Workers { limit }, recipe.encode(), former)
        }
        _ => return Err("ERR a namespace gives out RANGES or SNOWFLAKE ids".into()),
    };
    log(Command::Create { name: args[1].clone(), kind, about, former })
}

fn ranges(words: &[Bytes]) -> Result<Kind, CommandError> {
    let (mut first, mut strict) = (1, false);
    let mut words = words.iter();
    while let Some(word) = words.next() {
        match word {
            word if is(word, "first") => first = natural(words.next().ok_or(SYNTAX)?)?,
            word if is(word, "strict") => strict = true,
            _ => return Err(SYNTAX),
        }
    }
    Ok(Kind::Ranges { first, strict })
}

/// How ids are to be made; and what the same words meant in the first version.
fn recipe(words: &[Bytes]) -> Result<(Recipe, Recipe), CommandError> {
    let mut recipe = Recipe::default();
    let (mut start_ms, mut bits) = (None, None);
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or(SYNTAX);
        match word {
            word if is(word, "layout") => {
                let name = value()?;
                let known = Layout::NAMED.iter().find(|(known, _)| is(name, known));
                let names = Layout::NAMED.map(|(name, _)| name).join(", ");
                recipe.layout = known
                    .ok_or_else(|| CommandError::from(format!("ERR LAYOUT is one of {names}")))?
                    .1;
            }
            word if is(word, "bits") => {
                let mut bits_of = || Ok::<_, CommandError>(natural(value()?)?.min(64) as u32);
                bits = Some([bits_of()?, bits_of()?, bits_of()?]);
            }
            word if is(word, "start") => start_ms = Some(natural(value()?)?),
            word if is(word, "wait") => recipe.policy = Policy::Wait { max_ms: natural(value()?)? },
            word if is(word, "borrow") => {
                recipe.policy = Policy::Borrow { max_ms: natural(value()?)? };
            }
            word if is(word, "fail") => recipe.policy = Policy::Fail,
            _ => return Err(SYNTAX),
        }
    }
    let of = |mut layout: Layout| {
        layout.start_ms = start_ms.unwrap_or(layout.start_ms);
        if let Some(bits) = bits {
            [layout.time_bits, layout.worker_bits, layout.sequence_bits] = bits;
        }
        layout.check().map(|()| Recipe { layout, ..recipe })
    };
    let wrong = |why| CommandError::from(format!("ERR BITS time worker sequence: {why}"));
    Ok((of(recipe.layout).map_err(wrong)?, of(recipe.layout.former()).map_err(wrong)?))
}

/// ID.NAMES
pub fn names() -> Plan {
    log(Command::List)
}

/// ID.INFO namespace
pub fn info(args: &[Bytes]) -> Plan {
    log(Command::Describe { name: args[1].clone() })
}

/// ID.EXPLAIN namespace id
pub fn explain(args: &[Bytes]) -> Plan {
    let id = natural(&args[2])?;
    let call = Call::Id(Command::Describe { name: args[1].clone() });
    Ok((call, Format::Ids(IdFormat::Explained(id))))
}

/// ID.RANGE namespace count
pub fn range(args: &[Bytes]) -> Plan {
    log(Command::Take { name: args[1].clone(), count: natural(&args[2])? })
}

/// ID.SKIP namespace number
pub fn skip(args: &[Bytes]) -> Plan {
    log(Command::Skip { name: args[1].clone(), to: natural(&args[2])? })
}

/// ID.EPOCH number
pub fn epoch(args: &[Bytes]) -> Plan {
    log(Command::Epoch(natural(&args[1])?.try_into().unwrap_or(u32::MAX)))
}

/// ID.SUPPLY namespace count [worker fence]
pub fn supply(args: &[Bytes]) -> Plan {
    let held = match &args[3..] {
        [] => None,
        [worker, fence] => {
            let worker = u32::try_from(natural(worker)?).map_err(|_| SYNTAX)?;
            Some((worker, natural(fence)?))
        }
        _ => return Err(SYNTAX),
    };
    log(Command::Supply { name: args[1].clone(), held, count: natural(&args[2])? })
}

fn log(command: Command) -> Plan {
    Ok((Call::Id(command), Format::Ids(IdFormat::Answer)))
}
