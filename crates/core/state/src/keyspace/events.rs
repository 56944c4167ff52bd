//! Keyspace notifications, as the setting `notify-keyspace-events` selects them.
//!
//! ```text
//! SET k v EX 10     __keyspace@0__:k  set        __keyevent@0__:set     k
//!                   __keyspace@0__:k  expire     __keyevent@0__:expire  k
//! ... 10 s later    __keyspace@0__:k  expired    __keyevent@0__:expired k
//! ```
//!
//! They are published like the [messages](super::channel) of a transaction: by the node that proposed the
//! command, once it is applied.

use super::row::Row;
use super::row::trailer::Trailer;
use super::sharded::is_system;
use super::spec::Group;
use super::{Bucket, Expiry, Op, channel};
use crate::changes::{Change, Changes};
use crate::keyspace::spec::is;
use base::{Bytes, Stamp};

/// The letters of `notify-keyspace-events`, in the order in which Redis shows them.
const LETTERS: &[u8; 14] = b"g$lshzxetdnKEm";
/// What `A` stands for: the first ten.
const ALL: u16 = (1 << 10) - 1;

/// Which keyspace notifications to publish.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Events(pub u16);

impl Events {
    /// What these letters ask for.
    pub fn of(letters: &[u8]) -> Option<Events> {
        letters.iter().try_fold(Events::default(), |events, letter| match letter {
            b'A' => Some(Events(events.0 | ALL)),
            letter => Some(Events(events.0 | bit(*letter)?)),
        })
    }

    /// The letters, as Redis shows them.
    pub fn letters(self) -> String {
        let all = self.0 & ALL == ALL;
        let shown = LETTERS.iter().enumerate().filter(|(at, _)| {
            let has = self.0 & (1 << at) != 0;
            has && !(all && *at <= 10)
        });
        let shown = shown.map(|(_, letter)| char::from(*letter));
        all.then_some('A').into_iter().chain(shown).collect()
    }

    /// Whether there is any to be said at all.
    pub fn any(self) -> bool {
        self.0 & ALL != 0 && (self.has(b'K') || self.has(b'E'))
    }

    /// Whether those of this letter are said.
    pub fn has(self, letter: u8) -> bool {
        bit(letter).is_some_and(|bit| self.0 & bit != 0)
    }

    /// Channels and messages that tell of an event.
    pub(crate) fn messages(
        self,
        letter: u8,
        name: &str,
        (bucket, key): (Bucket, &Bytes),
    ) -> impl Iterator<Item = (Bytes, Bytes)> {
        let (class, db) = (self.has(letter) && !is_system(bucket), bucket.0);
        let of_key = (class && self.has(b'K')).then(|| {
            let channel = [format!("__keyspace@{db}__:").as_bytes(), key].concat();
            (channel.into(), Bytes::copy_from_slice(name.as_bytes()))
        });
        let of_name = (class && self.has(b'E'))
            .then(|| (format!("__keyevent@{db}__:{name}").into(), key.clone()));
        of_key.into_iter().chain(of_name)
    }
}

fn bit(letter: u8) -> Option<u16> {
    LETTERS.iter().position(|known| *known == letter).map(|at| 1 << at)
}

/// The letter and name of what an operation did to a key that is there after it.
pub(crate) fn of_op(op: &Op) -> (u8, &'static str) {
    match op {
        Op::Append(..) => (b'$', "append"),
        Op::SetRange { .. } => (b'$', "setrange"),
        Op::Add(..) => (b'$', "incrby"),
        Op::AddDecimal(..) => (b'$', "incrbyfloat"),
        Op::GetExpire(_, Expiry::Never) | Op::Expire(_, Expiry::Never, _) => (b'g', "persist"),
        Op::GetExpire(..) | Op::Expire(..) => (b'g', "expire"),
        Op::Rename { .. } => (b'g', "rename_to"),
        Op::Copy { .. } => (b'g', "copy_to"),
        _ => (b'$', "set"),
    }
}

/// The letters and names of the events that tell of an expired row.
pub(crate) fn of_expiry(row: &Row) -> &'static [(u8, &'static str)] {
    let trailer = Trailer::of(row.kind, &row.value);
    match trailer.is_some_and(|it| it.key_ms != row.expires_at_ms) {
        true => &[(b'h', "hexpired"), (b'g', "del")],
        false => &[(b'x', "expired")],
    }
}

/// Adds the messages that tell of an expired row to the changes of a command with this stamp.
pub(crate) fn publish_expiry(
    events: Events,
    stamp: Stamp,
    (key, row): ((Bucket, &Bytes), &Row),
    changes: &mut Changes,
) {
    for (letter, name) in of_expiry(row) {
        for (channel, text) in events.messages(*letter, name, key) {
            let place = channel::place(stamp, changes.len() as u64, false, &channel);
            changes.push(Change::Put(place, text));
        }
    }
}

/// Whether it gave the key an end besides.
pub(crate) fn sets_expiry(op: &Op) -> bool {
    matches!(op, Op::Set { expiry: Expiry::InMs(_) | Expiry::AtMs(_), .. })
}

/// The letter and name of what a command did to a key, if Redis tells of it.
pub(crate) fn of_command(
    group: Group,
    name: &'static str,
    args: &[Bytes],
    key: &Bytes,
) -> Option<(u8, &'static str)> {
    let letter = match group {
        Group::Strings | Group::Bitmaps | Group::HyperLogLog => b'$',
        Group::Lists => b'l',
        Group::Sets => b's',
        Group::Hashes => b'h',
        Group::SortedSets | Group::Geo => b'z',
        Group::Streams => b't',
        Group::Generic => b'g',
        _ => return None,
    };
    let source = args.get(1) == Some(key);
    let end = |at: usize, left, right| {
        if args.get(at).is_some_and(|word| is(word, "left")) { left } else { right }
    };
    let has = |word: &str| args.iter().skip(1).any(|arg| is(arg, word));
    let name = match name {
        "hmset" | "hsetnx" => "hset",
        "lpushx" => "lpush",
        "rpushx" => "rpush",
        "blpop" => "lpop",
        "brpop" => "rpop",
        "lmpop" | "blmpop" => {
            if has("left") {
                "lpop"
            } else {
                "rpop"
            }
        }
        "rpoplpush" | "brpoplpush" => {
            if source {
                "rpop"
            } else {
                "lpush"
            }
        }
        "lmove" | "blmove" if source => end(3, "lpop", "rpop"),
        "lmove" | "blmove" => end(4, "lpush", "rpush"),
        "smove" => {
            if source {
                "srem"
            } else {
                "sadd"
            }
        }
        "bzpopmin" => "zpopmin",
        "bzpopmax" => "zpopmax",
        "zmpop" | "bzmpop" => {
            if has("min") {
                "zpopmin"
            } else {
                "zpopmax"
            }
        }
        "zincrby" => "zincr",
        "zadd" if has("incr") => "zincr",
        "geoadd" => "zadd",
        "georadius" | "georadiusbymember" => "georadiusstore",
        "copy" => "copy_to",
        "bitop" => "set",
        "bitfield" => "setbit",
        "pfmerge" => "pfadd",
        "sort" => return Some((b'l', "sortstore")),
        "xgroup|create" => "xgroup-create",
        "xgroup|createconsumer" => "xgroup-createconsumer",
        "xgroup|delconsumer" => "xgroup-delconsumer",
        "xgroup|destroy" => "xgroup-destroy",
        "xgroup|setid" => "xgroup-setid",
        "xack" | "xclaim" | "xautoclaim" | "xreadgroup" => return None,
        name => name,
    };
    Some((letter, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_are_shown_as_redis_shows_them() {
        let shown = |letters: &str| Events::of(letters.as_bytes()).map(Events::letters);
        assert_eq!(shown("KEA").as_deref(), Some("AKE"));
        assert_eq!(shown("zz").as_deref(), Some("z"));
        assert_eq!(shown("Ex").as_deref(), Some("xE"));
        assert_eq!(shown("").as_deref(), Some(""));
        assert_eq!(shown("KQ"), None);
        assert!(!Events::of(b"K").unwrap().any() && !Events::of(b"g").unwrap().any());
    }
}
