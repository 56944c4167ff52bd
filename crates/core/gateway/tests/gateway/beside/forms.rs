//! What requests look like, and which answers may differ.
//!
//! A form is a command's words: those in capitals stand for themselves, `[a b]` may be left out,
//! `[a b]*` may come several times, `A|B` is one of them, and small letters are drawn:
//!
//! | letter | what |
//! | --- | --- |
//! | `k` | a key, mostly one of the form's type |
//! | `f` | a field or member |
//! | `v` | a value |
//! | `i` | an integer, `n` one that is seldom negative, `u` a small one |
//! | `s` | a score, `b` a bound of scores, `x` one of names |
//! | `w` | a kind of integer for BITFIELD |
//! | `o`, `a`, `r` | a longitude, a latitude, a radius |
//! | `d`, `j` | an id of a stream's entry, a bound of ids |
//! | `c`, `m` | a group, a consumer |
//! | `q` | a few quarters |
//! | `t` | a short time to wait |

use super::value::Value;
use base::{Bytes, Random};

/// Weight, type, words.
pub const FORMS: &[(u64, &str, &str)] = &[
    // Strings and all types
    (4, "s", "SET k v [NX|XX] [GET]"),
    (3, "s", "GET k"),
    (2, "s", "APPEND k v"),
    (2, "s", "STRLEN k"),
    (1, "s", "MGET k [k]*"),
    (2, "s", "INCRBY k i"),
    (1, "s", "GETRANGE k i i"),
    (1, "s", "SETRANGE k n v"),
    (1, "s", "GETDEL k"),
    (1, "s", "LCS k k"),
    (2, "", "DEL k [k]*"),
    (2, "", "TYPE k"),
    (2, "", "EXISTS k [k]*"),
    (2, "", "OBJECT ENCODING k"),
    (1, "", "RENAME k k"),
    (1, "", "RENAMENX k k"),
    (1, "", "PERSIST k"),
    (1, "", "DBSIZE"),
    // Hashes
    (8, "h", "HSET k f v [f v]*"),
    (1, "h", "HMSET k f v [f v]*"),
    (2, "h", "HSETNX k f v"),
    (3, "h", "HGET k f"),
    (2, "h", "HMGET k f [f]*"),
    (2, "h", "HDEL k f [f]*"),
    (1, "h", "HLEN k"),
    (1, "h", "HSTRLEN k f"),
    (1, "h", "HEXISTS k f"),
    (2, "h", "HGETALL k"),
    (1, "h", "HKEYS k"),
    (1, "h", "HVALS k"),
    (2, "h", "HINCRBY k f i"),
    (1, "h", "HINCRBYFLOAT k f q"),
    (1, "h", "HRANDFIELD k [i] [WITHVALUES]"),
    (1, "h", "HSCAN k 0 COUNT 100000 [MATCH f*]"),
    // Lists
    (6, "l", "LPUSH k v [v]*"),
    (8, "l", "RPUSH k v [v]*"),
    (1, "l", "LPUSHX|RPUSHX k v [v]*"),
    (3, "l", "LPOP|RPOP k [n]"),
    (2, "l", "LLEN k"),
    (3, "l", "LINDEX k i"),
    (2, "l", "LSET k i v"),
    (3, "l", "LRANGE k i i"),
    (1, "l", "LTRIM k i i"),
    (2, "l", "LINSERT k BEFORE|AFTER v v"),
    (2, "l", "LREM k i v"),
    (2, "l", "LPOS k v [RANK i] [COUNT n] [MAXLEN n]"),
    (1, "l", "RPOPLPUSH k k"),
    (2, "l", "LMOVE k k LEFT|RIGHT LEFT|RIGHT"),
    (2, "l", "LMPOP 1 k LEFT|RIGHT [COUNT n]"),
    (1, "l", "LMPOP n k k LEFT|RIGHT [COUNT n]"),
    (1, "l", "BLPOP|BRPOP k [k]* t"),
    (1, "l", "BLMOVE k k LEFT|RIGHT LEFT|RIGHT t"),
    (1, "l", "BRPOPLPUSH k k t"),
    (1, "l", "BLMPOP t 2 k k LEFT|RIGHT [COUNT n]"),
    // Sets
    (8, "e", "SADD k f [f]*"),
    (3, "e", "SREM k f [f]*"),
    (1, "e", "SCARD k"),
    (2, "e", "SISMEMBER k f"),
    (1, "e", "SMISMEMBER k f [f]*"),
    (2, "e", "SMEMBERS k"),
    (1, "e", "SMOVE k k f"),
    (1, "e", "SPOP k [n]"),
    (1, "e", "SRANDMEMBER k [i]"),
    (1, "e", "SSCAN k 0 COUNT 100000 [MATCH f*]"),
    (3, "e", "SINTER|SUNION|SDIFF k [k]*"),
    (2, "e", "SINTERSTORE|SUNIONSTORE|SDIFFSTORE k k [k]*"),
    (1, "e", "SINTERCARD n k [k]* [LIMIT n]"),
    (1, "e", "SINTERCARD 2 k k [LIMIT n]"),
    // Sorted sets
    (10, "z", "ZADD k [NX|XX] [GT|LT] [CH] s f [s f]*"),
    (2, "z", "ZADD k [NX|XX] [GT|LT] [CH] INCR s f"),
    (2, "z", "ZINCRBY k s f"),
    (2, "z", "ZREM k f [f]*"),
    (1, "z", "ZCARD k"),
    (2, "z", "ZSCORE k f"),
    (1, "z", "ZMSCORE k f [f]*"),
    (3, "z", "ZRANK|ZREVRANK k f"),
    (2, "z", "ZCOUNT k b b"),
    (1, "y", "ZLEXCOUNT k x x"),
    (3, "z", "ZRANGE k i i [REV] [WITHSCORES]"),
    (2, "z", "ZRANGE k b b BYSCORE [REV] [LIMIT i i] [WITHSCORES]"),
    (1, "y", "ZRANGE k x x BYLEX [REV] [LIMIT i i]"),
    (1, "y", "ZRANGE k x x [BYSCORE] BYLEX [REV] [LIMIT i i] [WITHSCORES]"),
    (1, "z", "ZRANGE k b b [BYSCORE] [REV] [LIMIT i i] [WITHSCORES]"),
    (1, "z", "ZREVRANGE k i i [WITHSCORES]"),
    (2, "z", "ZRANGEBYSCORE|ZREVRANGEBYSCORE k b b [WITHSCORES] [LIMIT i i]"),
    (3, "y", "ZADD k 0 f [0 f]*"),
    (1, "y", "ZRANGEBYLEX|ZREVRANGEBYLEX k x x [LIMIT i i]"),
    (1, "z", "ZRANGESTORE k k i i [REV]"),
    (1, "z", "ZRANGESTORE k k b b BYSCORE [REV] [LIMIT i i]"),
    (1, "z", "ZREMRANGEBYRANK k i i"),
    (1, "z", "ZREMRANGEBYSCORE k b b"),
    (1, "y", "ZREMRANGEBYLEX k x x"),
    (2, "z", "ZPOPMIN|ZPOPMAX k [n]"),
    (1, "z", "ZMPOP 2 k k MIN|MAX [COUNT n]"),
    (1, "z", "BZPOPMIN|BZPOPMAX k [k]* t"),
    (1, "z", "BZMPOP t 2 k k MIN|MAX [COUNT n]"),
    (1, "z", "ZRANDMEMBER k [i] [WITHSCORES]"),
    (1, "z", "ZSCAN k 0 COUNT 100000 [MATCH f*]"),
    (3, "z", "ZUNION|ZINTER 2 k k [WEIGHTS s s] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]"),
    (1, "z", "ZDIFF 2 k k [WITHSCORES]"),
    (2, "z", "ZUNIONSTORE|ZINTERSTORE k 2 k k [WEIGHTS s s] [AGGREGATE SUM|MIN|MAX]"),
    (1, "z", "ZDIFFSTORE k n k k"),
    (1, "z", "ZINTERCARD 2 k k [LIMIT n]"),
    // Bits
    (2, "s", "SETBIT k n 0|1"),
    (2, "s", "GETBIT k n"),
    (2, "s", "BITCOUNT k"),
    (2, "s", "BITCOUNT k i i [BYTE|BIT]"),
    (3, "s", "BITPOS k 0|1 [i]"),
    (2, "s", "BITPOS k 0|1 i i [BYTE|BIT]"),
    (2, "s", "BITOP AND|OR|XOR|NOT k k [k]*"),
    (3, "s", "BITFIELD k [GET w n]* [OVERFLOW WRAP|SAT|FAIL] [INCRBY w n i]* [SET w #1 i]*"),
    (1, "s", "BITFIELD_RO k GET w n [GET w #2]*"),
    // HyperLogLog
    (3, "p", "PFADD k [f]*"),
    (2, "p", "PFCOUNT k [k]*"),
    (1, "p", "PFMERGE k [k]*"),
    // Geo
    (6, "g", "GEOADD k [NX|XX] [CH] o a f [o a f]*"),
    (1, "g", "GEODIST k f f [M|KM|FT|MI|miles]"),
    (1, "g", "GEOPOS|GEOHASH k f [f]*"),
    (
        4,
        "g",
        "GEOSEARCH k FROMLONLAT o a BYRADIUS r M|KM [ASC|DESC] [WITHDIST] [WITHCOORD] [WITHHASH]",
    ),
    (2, "g", "GEOSEARCH k FROMMEMBER f BYBOX r r KM|MI [ASC|DESC] [COUNT n] [WITHDIST]"),
    (1, "g", "GEOSEARCHSTORE k k FROMLONLAT o a BYRADIUS r KM [STOREDIST]"),
    (1, "g", "GEORADIUS k o a r KM [WITHDIST] [ASC] [STORE k]"),
    (1, "g", "GEORADIUSBYMEMBER_RO|GEORADIUSBYMEMBER k f r KM [WITHDIST] [COUNT n]"),
    (1, "g", "ZRANGE k i i WITHSCORES"),
    // Streams
    (8, "x", "XADD k d f v [f v]*"),
    (3, "x", "XADD k [NOMKSTREAM] [MAXLEN n] [MINID d] d f v"),
    (1, "x", "XADD k MAXLEN|MINID ~ n [LIMIT n] d f v"),
    (1, "x", "XTRIM k MAXLEN|MINID n"),
    (1, "x", "XLEN k"),
    (3, "x", "XRANGE|XREVRANGE k j j [COUNT n]"),
    (2, "x", "XDEL k d [d]*"),
    (3, "x", "XREAD [COUNT n] [BLOCK 1] STREAMS k d"),
    (1, "x", "XREAD [BLOCK 1] STREAMS k k d $"),
    (4, "x", "XGROUP CREATE k c $|0|d [MKSTREAM] [ENTRIESREAD u]"),
    (1, "x", "XGROUP SETID k c $|0|d [ENTRIESREAD u]"),
    (1, "x", "XGROUP DESTROY k c"),
    (1, "x", "XGROUP CREATECONSUMER|DELCONSUMER k c m"),
    (8, "x", "XREADGROUP GROUP c m [COUNT n] [BLOCK 1] [NOACK] STREAMS k >"),
    (2, "x", "XREADGROUP GROUP c m [COUNT n] STREAMS k d"),
    (2, "x", "XACK k c d [d]*"),
    (2, "x", "XPENDING k c"),
    (2, "x", "XPENDING k c [IDLE 0] j j n [m]"),
    (2, "x", "XCLAIM k c m 0 d [d]* [IDLE n] [RETRYCOUNT n] [FORCE] [JUSTID] [LASTID d]"),
    (2, "x", "XAUTOCLAIM k c m 0 j [COUNT n] [JUSTID]"),
    (1, "x", "XSETID k d [ENTRIESADDED u] [MAXDELETEDID d]"),
    (2, "x", "XINFO STREAM k"),
    (1, "x", "XINFO STREAM k FULL [COUNT n]"),
    (2, "x", "XINFO GROUPS k"),
    (1, "x", "XINFO CONSUMERS k c"),
    // Sorting, copying, moving
    (2, "l", "SORT k [ALPHA] [LIMIT i i] [ASC|DESC] [GET #] [GET s*]"),
    (1, "l", "SORT k BY s* [LIMIT i i] [GET #] [GET h*->f1] [DESC]"),
    (1, "l", "SORT k BY nosort [LIMIT i i] [STORE k]"),
    (1, "z", "SORT k ALPHA [LIMIT i i] [DESC] [STORE k]"),
    (1, "e", "SORT_RO k ALPHA [LIMIT i i] [DESC]"),
    (2, "", "COPY k k [REPLACE] [DB 0|1|99]"),
    (1, "", "MOVE k 0|1"),
    (4, "", "DUMP k"),
    (1, "", "MEMORY USAGE k"),
    (1, "", "EXPIRE k 9000|10000|-1 [NX|XX|GT|LT]"),
];

/// Makes requests.
pub struct Maker {
    random: Random,
    only: String,
    /// How often what may come several times may come at most.
    most: u64,
}

impl Maker {
    /// With `large`, values grow large.
    pub fn new(random: Random, large: bool) -> Maker {
        let only = std::env::var("BESIDE_ONLY").unwrap_or_default();
        Maker { random, only, most: if large { 600 } else { 60 } }
    }

    /// The next request.
    pub fn next(&mut self) -> Vec<Bytes> {
        loop {
            let all: u64 = FORMS.iter().map(|(weight, ..)| weight).sum();
            let mut drawn = self.random.below(all);
            let (_, kind, words) = FORMS
                .iter()
                .find(|(weight, ..)| match drawn.checked_sub(*weight) {
                    Some(left) => {
                        drawn = left;
                        false
                    }
                    None => true,
                })
                .expect("the weights were added up");
            if !words.starts_with(&self.only.to_ascii_uppercase()) {
                continue;
            }
            let words: Vec<&str> = words.split(' ').collect();
            let mut request = Vec::new();
            self.phrase(kind, &words, &mut request);
            if self.random.chance(1, 60) && request.len() > 1 {
                let at = 1 + self.random.below(request.len() as u64 - 1) as usize;
                match self.random.below(3) {
                    0 => drop(request.remove(at)),
                    1 => request.insert(at, self.value()),
                    _ => request[at] = self.value(),
                }
            }
            // There C's arithmetic overflows.
            if words[0] == "LPOS" && request.iter().any(|arg| arg == "-9223372036854775808") {
                continue;
            }
            // Where entries are long, Redis trims about as many by their length.
            if self.most > 100 && request.iter().any(|arg| arg == "~") {
                continue;
            }
            // A mistake may make it wait for long, or for ever.
            if state::redis::patience_ms(&request).is_some_and(|ms| !(1..1_000).contains(&ms)) {
                continue;
            }
            return request;
        }
    }

    fn phrase(&mut self, kind: &str, words: &[&str], request: &mut Vec<Bytes>) {
        let mut at = 0;
        while at < words.len() {
            if let Some(first) = words[at].strip_prefix('[') {
                let end = (at..words.len()).find(|end| words[*end].contains(']')).expect("an end");
                let many = words[end].ends_with('*') && words[end].contains("]*");
                let mut group = words[at..=end].to_vec();
                group[0] = first;
                let last = group.len() - 1;
                group[last] = group[last].split(']').next().expect("a word");
                let times = match many {
                    true if self.random.chance(1, 12) => self.random.below(self.most),
                    true => self.random.below(3),
                    false => self.random.below(5) / 3,
                };
                (0..times).for_each(|_| self.phrase(kind, &group, request));
                at = end + 1;
                continue;
            }
            let one_of: Vec<&str> = words[at].split('|').collect();
            let word = *self.random.pick(&one_of).expect("one");
            let drawn = self.word(kind, word);
            request.push(drawn);
            at += 1;
        }
    }

    fn word(&mut self, kind: &str, word: &str) -> Bytes {
        match word {
            "k" => {
                let all = ["s", "h", "l", "e", "z"];
                let any = kind.is_empty() || kind != "y" && self.random.chance(1, 25);
                let kind = match any {
                    true => self.random.pick(&all).expect("one"),
                    false => kind,
                };
                format!("{kind}{}", self.random.below(3)).into()
            }
            "f" => self.field(),
            "v" => self.value(),
            "i" => self.integer(true),
            "n" => self.integer(false),
            "s" => self.score(),
            "b" if self.random.chance(1, 3) => [b"(", &self.score()[..]].concat().into(),
            "b" => self.score(),
            "x" => match self.random.below(12) {
                0..=2 => "-".into(),
                3..=5 => "+".into(),
                6 => self.field(),
                7..=9 => [b"[", &self.field()[..]].concat().into(),
                _ => [b"(", &self.field()[..]].concat().into(),
            },
            "q" => format!("{}", self.random.below(80) as f64 / 4.0 - 10.0).into(),
            "w" => match self.random.below(12) {
                0 => self.value(),
                1 => "i64".into(),
                2 => "u63".into(),
                _ => format!(
                    "{}{}",
                    ["i", "u"][self.random.below(2) as usize],
                    1 + self.random.below(40)
                )
                .into(),
            },
            "o" => format!("{:.3}", self.random.below(363_000) as f64 / 1000.0 - 181.0).into(),
            "a" => format!("{:.3}", self.random.below(171_000) as f64 / 1000.0 - 85.5).into(),
            "r" => match self.random.below(4) {
                0 => self.random.below(100).to_string().into(),
                1 => self.random.below(21_000).to_string().into(),
                _ => self.random.below(3_000).to_string().into(),
            },
            "d" => match self.random.below(40) {
                0 => "abc".into(),
                1 => "0-0".into(),
                2 => format!("{}-*", self.random.below(30)).into(),
                3 => self.random.below(40).to_string().into(),
                _ => format!("{}-{}", self.random.below(40), self.random.below(4)).into(),
            },
            "j" => match self.random.below(8) {
                0..=1 => "-".into(),
                2..=4 => "+".into(),
                5 => [b"(", &self.word(kind, "d")[..]].concat().into(),
                _ => self.word(kind, "d"),
            },
            "u" => self.random.below(40).to_string().into(),
            "c" => format!("group{}", self.random.below(2)).into(),
            "m" => format!("consumer{}", self.random.below(3)).into(),
            "t" => match self.random.below(20) {
                0 => "-1".into(),
                1 => "soon".into(),
                _ => "0.001".into(),
            },
            "f*" => "f*".into(),
            word => Bytes::copy_from_slice(word.as_bytes()),
        }
    }

    fn field(&mut self) -> Bytes {
        match self.random.below(40) {
            0 => "x".repeat(65 + self.random.below(3) as usize).into(),
            1 => self.random.below(1 << 40).to_string().into(),
            2..=8 => self.random.below(20).to_string().into(),
            9..=20 => format!("f{}", self.random.below(900)).into(),
            21 => Bytes::new(),
            _ => format!("f{}", self.random.below(8)).into(),
        }
    }

    fn value(&mut self) -> Bytes {
        match self.random.below(16) {
            0 => Bytes::new(),
            1 => format!("{}.{}", self.random.below(100), self.random.below(100)).into(),
            2 => "v".repeat(self.random.below(120) as usize).into(),
            3 => (0..self.random.below(9)).map(|_| self.random.u64() as u8 | 1).collect(),
            4..=9 => self.random.below(12).to_string().into(),
            _ => format!("v{}", self.random.below(6)).into(),
        }
    }

    fn integer(&mut self, signed: bool) -> Bytes {
        let far = match self.random.below(10) {
            0..=6 => 6,
            7 | 8 => 40,
            _ => 1500,
        };
        let number = self.random.below(far) as i64;
        match self.random.below(90) {
            0 => "abc".into(),
            1 => "9223372036854775807".into(),
            2 => "1.5".into(),
            3 => "-9223372036854775808".into(),
            _ if signed && self.random.chance(1, 3) => (-1 - number).to_string().into(),
            4 => "-1".into(),
            _ => number.to_string().into(),
        }
    }

    fn score(&mut self) -> Bytes {
        match self.random.below(50) {
            0 => "abc".into(),
            1 => "inf".into(),
            2 => "-inf".into(),
            3 => "+inf".into(),
            4..=8 => format!("{}.{}", self.random.below(9), self.random.below(1000)).into(),
            9 => "1e20".into(),
            10 => "1.1e-7".into(),
            11..=16 => format!("-{}", 1 + self.random.below(9)).into(),
            _ => self.random.below(12).to_string().into(),
        }
    }
}

/// For a command that takes what chance says: what ours is told instead, once theirs has answered.
pub fn follow(name: &str, request: &[Bytes], theirs: &Value) -> Option<Vec<Bytes>> {
    if name == "dump" {
        // What Redis wrote is read here: both have the same value afterwards.
        let Value::Bulk(payload) = theirs else { return None };
        let mut restore: Vec<Bytes> = vec!["RESTORE".into(), request[1].clone(), "0".into()];
        restore.extend([payload.clone().into(), "REPLACE".into()]);
        return Some(restore);
    }
    if name != "spop" {
        return None;
    }
    let gone = match theirs {
        Value::Bulk(member) => vec![member.clone()],
        Value::Many(_, members) if !members.is_empty() => {
            let text = |member: &Value| match member {
                Value::Bulk(member) => member.clone(),
                other => panic!("{other}"),
            };
            members.iter().map(text).collect()
        }
        _ => return None,
    };
    let mut follow: Vec<Bytes> = vec!["SREM".into(), request[1].clone()];
    follow.extend(gone.into_iter().map(Bytes::from));
    Some(follow)
}

/// Whether a Redis overlooked some places that we found: it does where a wide search reaches a pole.
fn overlooked(request: &[Bytes], theirs: &Value, ours: &Value) -> bool {
    let given = request.iter().position(|arg| arg.eq_ignore_ascii_case(b"fromlonlat"));
    let at = given.or(request[0].eq_ignore_ascii_case(b"georadius").then_some(1));
    let latitude = at.and_then(|at| std::str::from_utf8(request.get(at + 2)?).ok()?.parse().ok());
    // A member may be anywhere.
    let far = latitude.is_none_or(|latitude: f64| latitude.abs() > 70.0);
    match (theirs, ours) {
        (Value::Many(_, a), Value::Many(_, b)) if far => a.iter().all(|place| b.contains(place)),
        _ => false,
    }
}

/// Whether the answers are the same, as far as they must be.
pub fn same(request: &[Bytes], name: &str, theirs: &Value, ours: &Value) -> bool {
    if theirs == ours || name.contains('z') && theirs.without_minus_zero() == *ours {
        return true;
    }
    if name.starts_with("geo") && overlooked(request, theirs, ours) {
        return true;
    }
    match name {
        // A set has no order of its own.
        "sort" if request.iter().any(|arg| arg == "nosort") => {
            matches!((theirs, ours), (Value::Many(_, a), Value::Many(_, b)) if a.len() == b.len())
        }
        // Nor does any other pattern without a star give it one.
        "sort" if request.windows(2).any(|it| it[0] == "BY" && !it[1].contains(&b'*')) => {
            theirs.sorted(1) == ours.sorted(1)
        }
        // Beside nineteen digits, Redis' 80 bits have no room for a fraction.
        "hincrbyfloat" => matches!(
            (theirs, ours),
            (Value::Bulk(a), Value::Bulk(b)) if a.len() >= 19 && b.starts_with(&a[..18])
        ),
        // C's strings end at a zero byte, and those that are the same until there have no order.
        "sort" | "sort_ro" if theirs.to_string().contains("\\x00") => {
            theirs.sorted(1) == ours.sorted(1)
        }
        // Redis tells of its own trees, and a moment passes.
        "xinfo" | "xpending" => theirs.without_inner_facts() == ours.without_inner_facts(),
        // Redis has no order there, once a value is large.
        "hkeys" | "hvals" | "smembers" | "sinter" | "sunion" | "sdiff" => {
            theirs.sorted(1) == ours.sorted(1)
        }
        // Of members at one place, any may be among the nearest.
        "geosearch" | "georadiusbymember" | "georadiusbymember_ro"
            if request.iter().any(|arg| arg == "COUNT") =>
        {
            matches!((theirs, ours), (Value::Many(_, a), Value::Many(_, b)) if a.len() == b.len())
        }
        // Without an order of their own, places come as the map is cut.
        "geosearch" | "georadius" | "georadiusbymember" | "georadiusbymember_ro" => {
            theirs.sorted(1) == ours.sorted(1)
        }
        "memory" => matches!((theirs, ours), (Value::Integer(_), Value::Integer(_))),
        "hgetall" => theirs.sorted(2) == ours.sorted(2),
        "hscan" | "zscan" | "sscan" => match (theirs, ours) {
            (Value::Many(_, a), Value::Many(_, b)) if a.len() == 2 && b.len() == 2 => {
                let size = if name == "sscan" { 1 } else { 2 };
                // A count or cursor that was drawn makes pages, of which ours are others.
                request[2] != "0"
                    || a[0] != Value::Bulk(b"0".to_vec())
                    || a[0] == b[0] && a[1].without_minus_zero().sorted(size) == b[1].sorted(size)
            }
            _ => false,
        },
        // Left to chance: as many, of the same form.
        "hrandfield" | "srandmember" | "zrandmember" => match (theirs, ours) {
            (Value::Many(a, theirs), Value::Many(b, ours)) => a == b && theirs.len() == ours.len(),
            (Value::Bulk(_), Value::Bulk(_)) => true,
            _ => false,
        },
        // Redis remembers how a string came about.
        "object" => matches!((theirs, ours), (Value::Bulk(_), Value::Bulk(ours)) if ours != b"raw"),
        // We say how long it would be, and say so first.
        "setrange" if matches!((theirs, ours), (Value::Error(_), Value::Error(_))) => true,
        _ => false,
    }
}
