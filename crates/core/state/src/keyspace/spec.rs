//! The description of a Redis command: its arity, flags and keys, as `COMMAND` reports them.
//!
//! Permissions and keyspace notifications need only this description. The commands themselves are
//! listed in `redis/table.rs`.

use base::Bytes;

/// A command.
#[derive(Clone, Copy, Debug)]
pub struct Spec<R: 'static> {
    /// In lower case; a subcommand's has its family's in front: `object|encoding`.
    pub name: &'static str,
    /// How many arguments it has, its name included; negative: at least so many.
    pub arity: i8,
    /// Bits of this module.
    pub flags: u32,
    /// Where its keys are: first, last (negative: from the end), step. All zero: it has none, or
    /// only its arguments tell ([`MOVABLE`]).
    pub keys: (i8, i8, i8),
    /// What it belongs to.
    pub group: Group,
    /// The version of Redis that had it first.
    pub since: &'static str,
    /// What it does, in a few words.
    pub summary: &'static str,
    /// What to do.
    pub run: R,
}

/// What commands belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// Connections.
    Connection,
    /// The server.
    Server,
    /// Strings.
    Strings,
    /// Bits of strings.
    Bitmaps,
    /// Keys of any type.
    Generic,
    /// Hashes.
    Hashes,
    /// Lists.
    Lists,
    /// Sets.
    Sets,
    /// Sorted sets.
    SortedSets,
    /// Streams.
    Streams,
    /// Places on Earth.
    Geo,
    /// Estimates of how many different things there are.
    HyperLogLog,
    /// Publish and subscribe.
    PubSub,
    /// Scripts.
    Scripting,
    /// Transactions.
    Transactions,
    /// What Redis does not have.
    Underpin,
}

impl Group {
    /// Its name in COMMAND DOCS.
    pub fn name(self) -> &'static str {
        match self {
            Group::Connection => "connection",
            Group::Server => "server",
            Group::Strings => "string",
            Group::Bitmaps => "bitmap",
            Group::Generic => "generic",
            Group::Hashes => "hash",
            Group::Lists => "list",
            Group::Sets => "set",
            Group::SortedSets => "sorted-set",
            Group::Streams => "stream",
            Group::Geo => "geo",
            Group::HyperLogLog => "hyperloglog",
            Group::PubSub => "pubsub",
            Group::Scripting => "scripting",
            Group::Transactions => "transactions",
            Group::Underpin => "underpin",
        }
    }
}

/// It may change rows.
pub const WRITE: u32 = 1;
/// It reads rows and changes none.
pub const READ: u32 = 1 << 1;
/// It may take space.
pub const DENY_OOM: u32 = 1 << 2;
/// For whoever runs the server.
pub const ADMIN: u32 = 1 << 3;
/// Not for scripts.
pub const NO_SCRIPT: u32 = 1 << 4;
/// While a server loads.
pub const LOADING: u32 = 1 << 5;
/// While a replica is behind.
pub const STALE: u32 = 1 << 6;
/// Not in the slow log.
pub const SKIP_SLOWLOG: u32 = 1 << 7;
/// It takes little time, however much there is.
pub const FAST: u32 = 1 << 8;
/// Also for clients that have not said who they are.
pub const NO_AUTH: u32 = 1 << 9;
/// While a script runs for long.
pub const ALLOW_BUSY: u32 = 1 << 10;
/// It may wait for what others write.
pub const BLOCKING: u32 = 1 << 11;
/// Only its arguments tell where its keys are.
pub const MOVABLE: u32 = 1 << 12;
/// About channels.
pub const PUBSUB: u32 = 1 << 13;
/// It may have no keys.
pub const NO_MANDATORY_KEYS: u32 = 1 << 14;
/// Not shown by MONITOR.
pub const SKIP_MONITOR: u32 = 1 << 15;
/// It is about the connection itself. COMMAND does not show this flag.
pub const CONNECTION: u32 = 1 << 18;

const FLAG_NAMES: [(u32, &str); 16] = [
    (WRITE, "write"),
    (READ, "readonly"),
    (DENY_OOM, "denyoom"),
    (ADMIN, "admin"),
    (PUBSUB, "pubsub"),
    (NO_SCRIPT, "noscript"),
    (BLOCKING, "blocking"),
    (LOADING, "loading"),
    (STALE, "stale"),
    (SKIP_MONITOR, "skip_monitor"),
    (SKIP_SLOWLOG, "skip_slowlog"),
    (FAST, "fast"),
    (NO_AUTH, "no_auth"),
    (NO_MANDATORY_KEYS, "no_mandatory_keys"),
    (MOVABLE, "movablekeys"),
    (ALLOW_BUSY, "allow_busy"),
];

impl<R> Spec<R> {
    /// Whether the command may have so many arguments, its name included.
    pub fn takes(&self, count: usize) -> bool {
        let count = count as i64;
        let arity = i64::from(self.arity);
        if arity < 0 { count >= -arity } else { count == arity }
    }

    /// Whether it has one of these flags.
    pub fn has(&self, flag: u32) -> bool {
        self.flags & flag != 0
    }

    /// The keys among the arguments.
    pub fn keys_of<'a>(&self, args: &'a [Bytes]) -> impl Iterator<Item = &'a Bytes> + use<'a, R> {
        let places = match self.has(MOVABLE) {
            true => movable(self.name, args),
            false => Places::of(self.keys, args.len()),
        };
        let one = places.one.and_then(|at| args.get(at));
        let (start, end) = (places.start.min(args.len()), places.end.min(args.len()));
        one.into_iter().chain(args[start.min(end)..end].iter().step_by(places.step.max(1)))
    }

    /// The flags' names, in Redis' order.
    pub fn flag_names(&self) -> impl Iterator<Item = &'static str> {
        let flags = self.flags;
        FLAG_NAMES.into_iter().filter(move |(flag, _)| flags & flag != 0).map(|(_, name)| name)
    }
}

/// Where keys stand: perhaps one by itself, then some at even steps.
#[derive(Default)]
struct Places {
    one: Option<usize>,
    start: usize,
    end: usize,
    step: usize,
}

impl Places {
    fn of((first, last, step): (i8, i8, i8), count: usize) -> Places {
        if first == 0 {
            return Places::default();
        }
        let end = match last {
            last if last < 0 => count.saturating_sub(usize::from(last.unsigned_abs()) - 1),
            last => last as usize + 1,
        };
        Places { one: None, start: first as usize, end, step: usize::from(step.unsigned_abs()) }
    }

    /// As many as the argument at `at` says, behind it.
    fn counted(args: &[Bytes], at: usize) -> Places {
        let count = args.get(at).and_then(|count| crate::keyspace::number::parse_integer(count));
        let count = count.and_then(|count| usize::try_from(count).ok()).unwrap_or(0);
        Places { one: None, start: at + 1, end: (at + 1).saturating_add(count), step: 1 }
    }
}

/// The keys of commands whose arguments alone tell where they are.
fn movable(name: &str, args: &[Bytes]) -> Places {
    // Where options stand. What one takes is no option, whatever it is called.
    let options = |from: usize| {
        let next = move |at: &usize| {
            let among = |words: &[&str]| {
                args.get(*at).is_some_and(|arg| words.iter().any(|word| is(arg, word)))
            };
            let takes_one = among(&["by", "get", "store", "storedist"]);
            Some(at + if among(&["group"]) { 3 } else { 1 + usize::from(takes_one) })
        };
        std::iter::successors(Some(from), next).take_while(|at| at + 1 < args.len())
    };
    // The last one counts.
    let behind = |words: &[&str], from: usize| {
        let found = options(from).filter(|at| words.iter().any(|word| is(&args[*at], word)));
        found.last().map(|at| at + 1)
    };
    match name {
        "zunionstore" | "zinterstore" | "zdiffstore" => {
            Places { one: Some(1), ..Places::counted(args, 2) }
        }
        "blmpop" | "bzmpop" | "eval" | "eval_ro" | "evalsha" | "evalsha_ro" | "fcall"
        | "fcall_ro" => Places::counted(args, 2),
        "msetex" => {
            let pairs = Places::counted(args, 1);
            Places { end: pairs.end.saturating_add(pairs.end - pairs.start), step: 2, ..pairs }
        }
        "xread" | "xreadgroup" => {
            let first =
                options(1).find(|at| is(&args[*at], "streams")).map_or(args.len(), |at| at + 1);
            Places { one: None, start: first, end: first + (args.len() - first) / 2, step: 1 }
        }
        "sort" | "sort_ro" => Places { one: behind(&["store"], 2), ..Places::of((1, 1, 1), 2) },
        "georadius" | "georadiusbymember" => {
            Places { one: behind(&["store", "storedist"], 4), ..Places::of((1, 1, 1), 2) }
        }
        _ => Places::counted(args, 1),
    }
}

/// Whether `arg` is `word`, which is in lower case, in letters of any case.
pub fn is(arg: &[u8], word: &str) -> bool {
    arg.eq_ignore_ascii_case(word.as_bytes())
}
