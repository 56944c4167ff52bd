//! Ids: a cluster's unique numbers.
//!
//! ```text
//! ID.NEXT                                    -> 874311938785280      a Snowflake id
//! ID.NEXT default COUNT 1000                 -> a thousand of them
//! ID.CREATE orders RANGES FIRST 1000 STRICT
//! ID.NEXT orders                             -> 1000                 and then 1001
//! ID.EXPLAIN default 874311938785280         -> its time, worker and sequence number
//! ```
//!
//! Many clients keep numbers as doubles and round from 2^53 on. So ids whose layout can pass that are
//! byte strings, all of them; those of other namespaces are integers, and byte strings from there on.
//!
//! `ID.SUPPLY` is for programs that make ids by themselves, such as our SDK: it gives them what a node
//! makes ids of.

use super::Resp;
use super::conn::Conn;
use super::errors::{SYNTAX, Wrong};
use super::slot::Want;
use super::table::Context;
use api::snowflake::{Layout, Policy, Recipe};
use api::{Call, IDS_MAX, Reply};
use base::Bytes;
use base::time::MILLISECOND;
use state::id::{Answer, Command, Described, Kind, WORKERS_MAX};
use state::redis::args::{is, natural};
use wire::resp::Out;

type Plan = Result<(Call, Want), Wrong>;

/// How an answer about ids is shown.
#[derive(Debug)]
pub(super) enum Shown {
    /// New ids: as a list, or the only one by itself.
    Ids {
        /// As a list.
        list: bool,
    },
    /// Whatever it is.
    Answer,
    /// An id taken apart.
    Explained(u64),
}

/// ID.NEXT [namespace [COUNT n]]
pub(super) fn next(_: &mut Conn, _: &mut Resp, _: &Context, args: &[Bytes]) -> Plan {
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
    Ok((call, Want::Ids(Shown::Ids { list: count.is_some() })))
}

/// ID.CREATE namespace RANGES [FIRST n] [STRICT]
/// ID.CREATE namespace SNOWFLAKE [LAYOUT name] [BITS time worker sequence] [START ms]
///     [WAIT ms | BORROW ms | FAIL]
pub(super) fn create(_: &mut Conn, _: &mut Resp, context: &Context, args: &[Bytes]) -> Plan {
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

fn ranges(words: &[Bytes]) -> Result<Kind, Wrong> {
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
fn recipe(words: &[Bytes]) -> Result<(Recipe, Recipe), Wrong> {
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
                recipe.layout =
                    known.ok_or_else(|| Wrong::from(format!("ERR LAYOUT is one of {names}")))?.1;
            }
            word if is(word, "bits") => {
                let mut bits_of = || Ok::<_, Wrong>(natural(value()?)?.min(64) as u32);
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
    let wrong = |why| Wrong::from(format!("ERR BITS time worker sequence: {why}"));
    Ok((of(recipe.layout).map_err(wrong)?, of(recipe.layout.former()).map_err(wrong)?))
}

/// ID.NAMES
pub(super) fn names(_: &mut Conn, _: &mut Resp, _: &Context, _: &[Bytes]) -> Plan {
    log(Command::List)
}

/// ID.INFO namespace
pub(super) fn info(_: &mut Conn, _: &mut Resp, _: &Context, args: &[Bytes]) -> Plan {
    log(Command::Describe { name: args[1].clone() })
}

/// ID.EXPLAIN namespace id
pub(super) fn explain(_: &mut Conn, _: &mut Resp, _: &Context, args: &[Bytes]) -> Plan {
    let id = natural(&args[2])?;
    let call = Call::Id(Command::Describe { name: args[1].clone() });
    Ok((call, Want::Ids(Shown::Explained(id))))
}

/// ID.RANGE namespace count
pub(super) fn range(_: &mut Conn, _: &mut Resp, _: &Context, args: &[Bytes]) -> Plan {
    log(Command::Take { name: args[1].clone(), count: natural(&args[2])? })
}

/// ID.SKIP namespace number
pub(super) fn skip(_: &mut Conn, _: &mut Resp, _: &Context, args: &[Bytes]) -> Plan {
    log(Command::Skip { name: args[1].clone(), to: natural(&args[2])? })
}

/// ID.EPOCH number
pub(super) fn epoch(_: &mut Conn, _: &mut Resp, _: &Context, args: &[Bytes]) -> Plan {
    log(Command::Epoch(natural(&args[1])?.try_into().unwrap_or(u32::MAX)))
}

/// ID.SUPPLY namespace count [worker fence]
pub(super) fn supply(_: &mut Conn, _: &mut Resp, _: &Context, args: &[Bytes]) -> Plan {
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
    Ok((Call::Id(command), Want::Ids(Shown::Answer)))
}

impl Shown {
    /// Writes the reply to a command about ids.
    pub(super) fn write(&self, reply: &Reply, out: &mut Out) {
        match (self, reply) {
            (Shown::Ids { list: false }, Reply::Ids(runs)) => match runs.first() {
                Some(run) => write_id(run.first, run.wide, out),
                None => out.null(),
            },
            (_, Reply::Ids(runs)) => {
                out.array(runs.iter().map(|run| run.count as usize).sum());
                for run in runs {
                    run.ids().for_each(|id| write_id(id, run.wide, out));
                }
            }
            (_, Reply::Id(answer)) => self.write_answer(answer, out),
            (_, reply) => out.error(format!("ERR unexpected answer: {reply:?}").as_bytes()),
        }
    }

    fn write_answer(&self, answer: &Answer, out: &mut Out) {
        match (self, answer) {
            (Shown::Ids { list: false }, Answer::Range { first, .. }) => out.exact(*first),
            (Shown::Ids { list: true }, Answer::Range { first, count }) => {
                out.array(*count as usize);
                (*first..first + count).for_each(|id| out.exact(id));
            }
            (Shown::Explained(id), Answer::Described(described)) => explained(described, *id, out),
            (_, answer) => write_any(answer, out),
        }
    }
}

/// Writes an id; `wide`: of a namespace whose ids can pass 2^53.
fn write_id(id: u64, wide: bool, out: &mut Out) {
    match wide {
        true => out.bulk_integer(id as i64),
        false => out.exact(id),
    }
}

fn explained(described: &Described, id: u64, out: &mut Out) {
    let Ok(Recipe { layout, .. }) = Recipe::decode(described.about.clone()) else {
        return out.error(b"ERR ids of this namespace are numbers and have no parts");
    };
    let parts = layout.parts(id);
    let pairs = [
        ("unix_ms", parts.unix_ms),
        ("epoch", parts.epoch.into()),
        ("worker", parts.worker.into()),
        ("sequence", parts.sequence),
    ];
    map(&pairs, out);
}

fn map(pairs: &[(&str, u64)], out: &mut Out) {
    out.map(pairs.len());
    for (name, number) in pairs {
        out.bulk(name.as_bytes());
        out.exact(*number);
    }
}

fn write_any(answer: &Answer, out: &mut Out) {
    match answer {
        Answer::Done => out.simple("OK"),
        Answer::Range { first, count } => {
            out.array(2);
            out.exact(*first);
            out.exact(first + count - 1);
        }
        Answer::Worker { worker, epoch, fence, now_ms, until_ms, about } => {
            out.map(6);
            for (name, number) in [
                ("worker", u64::from(*worker)),
                ("epoch", u64::from(*epoch)),
                ("now_ms", *now_ms),
                ("until_ms", *until_ms),
            ] {
                out.bulk(name.as_bytes());
                out.exact(number);
            }
            out.bulk(b"fence");
            out.bulk(fence.to_string().as_bytes());
            out.bulk(b"recipe");
            out.bulk(about);
        }
        Answer::Strict => out.simple("STRICT"),
        Answer::Names(names) => {
            out.array(names.len());
            names.iter().for_each(|name| out.bulk(name));
        }
        Answer::Described(Described { kind, held, .. }) => match kind {
            Kind::Ranges { first, strict } => {
                map(&[("next", *first), ("strict", u64::from(*strict))], out);
            }
            Kind::Workers { limit } => {
                map(&[("workers", u64::from(*held)), ("workers_max", u64::from(*limit))], out);
            }
        },
        Answer::NoSuchNamespace => out.error(
            b"NONAMESPACE there is no such namespace of ids; create it: ID.CREATE name SNOWFLAKE \
              | RANGES",
        ),
        Answer::Exists => out.error(b"ERR a namespace of that name exists, with other settings"),
        Answer::Exhausted => out.error(
            b"TRYAGAIN this namespace is exhausted: all numbers are given out, or all workers \
              have an owner",
        ),
        Answer::LeaseLost => {
            out.error(b"NOLEASE the worker's lease has expired; request a new one")
        }
        Answer::Invalid(why) => out.error(format!("ERR {why}").as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::Run;
    use bytes::BytesMut;

    fn shown(shown: Shown, reply: &Reply) -> String {
        let mut buffer = BytesMut::new();
        shown.write(reply, &mut Out::new(&mut buffer, false));
        String::from_utf8(buffer.to_vec()).expect("text")
    }

    /// A client that keeps numbers as doubles would give 921845038453882880 and its neighbours out as one.
    #[test]
    fn ids_that_a_client_would_round_are_strings_from_the_first_one_on() {
        let one = |first, wide| {
            let run = Run { wide, ..Run::of_numbers(first, 1) };
            shown(Shown::Ids { list: false }, &Reply::Ids(vec![run]))
        };
        assert_eq!(one(921_845_038_453_882_881, true), "$18\r\n921845038453882881\r\n");
        assert_eq!(one(1, true), "$1\r\n1\r\n", "its namespace goes beyond 2^53 later");
        assert_eq!(one(1_000, false), ":1000\r\n");
        let list = shown(Shown::Ids { list: true }, &Reply::Ids(vec![Run::of_numbers(7, 2)]));
        assert_eq!(list, "*2\r\n:7\r\n:8\r\n");
        let range = Answer::Range { first: (1 << 53) - 1, count: 2 };
        let range = shown(Shown::Answer, &Reply::Id(Box::new(range)));
        assert_eq!(range, "*2\r\n:9007199254740991\r\n$16\r\n9007199254740992\r\n");
    }

    #[test]
    fn only_layouts_of_more_than_53_bits_are_rounded() {
        assert_eq!(Layout::JAVASCRIPT.bits(), 53);
        assert!(Layout::NAMED.iter().all(|(name, of)| *name == "javascript" || of.bits() > 53));
    }
}
