//! Encodes the replies of the ID commands.
//!
//! Many clients keep numbers as doubles, which are rounded from 2^53 on. If a namespace's layout
//! can exceed that, all of its IDs are bulk strings. The IDs of other namespaces are integers below
//! 2^53, and bulk strings from there on.

use api::Reply;
use api::snowflake::Recipe;
use state::id::{Answer, Described, Kind};
use wire::resp::Out;

/// How an answer about ids is shown.
#[derive(Debug)]
pub enum IdFormat {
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

impl IdFormat {
    /// Writes the reply to a command about ids.
    pub fn write(&self, reply: &Reply, out: &mut Out) {
        match (self, reply) {
            (IdFormat::Ids { list: false }, Reply::Ids(runs)) => match runs.first() {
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
            (IdFormat::Ids { list: false }, Answer::Range { first, .. }) => out.exact(*first),
            (IdFormat::Ids { list: true }, Answer::Range { first, count }) => {
                out.array(*count as usize);
                (*first..first + count).for_each(|id| out.exact(id));
            }
            (IdFormat::Explained(id), Answer::Described(described)) => {
                explained(described, *id, out)
            }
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
    use api::snowflake::Layout;
    use bytes::BytesMut;

    fn shown(shown: IdFormat, reply: &Reply) -> String {
        let mut buffer = BytesMut::new();
        shown.write(reply, &mut Out::new(&mut buffer, false));
        String::from_utf8(buffer.to_vec()).expect("text")
    }

    /// A client that keeps numbers as doubles would give 921845038453882880 and its neighbours out as one.
    #[test]
    fn ids_that_a_client_would_round_are_strings_from_the_first_one_on() {
        let one = |first, wide| {
            let run = Run { wide, ..Run::of_numbers(first, 1) };
            shown(IdFormat::Ids { list: false }, &Reply::Ids(vec![run]))
        };
        assert_eq!(one(921_845_038_453_882_881, true), "$18\r\n921845038453882881\r\n");
        assert_eq!(one(1, true), "$1\r\n1\r\n", "its namespace goes beyond 2^53 later");
        assert_eq!(one(1_000, false), ":1000\r\n");
        let list = shown(IdFormat::Ids { list: true }, &Reply::Ids(vec![Run::of_numbers(7, 2)]));
        assert_eq!(list, "*2\r\n:7\r\n:8\r\n");
        let range = Answer::Range { first: (1 << 53) - 1, count: 2 };
        let range = shown(IdFormat::Answer, &Reply::Id(Box::new(range)));
        assert_eq!(range, "*2\r\n:9007199254740991\r\n$16\r\n9007199254740992\r\n");
    }

    #[test]
    fn only_layouts_of_more_than_53_bits_are_rounded() {
        assert_eq!(Layout::JAVASCRIPT.bits(), 53);
        assert!(Layout::NAMED.iter().all(|(name, of)| *name == "javascript" || of.bits() > 53));
    }
}
