//! The operations on keys and their answers, which all client protocols share.
//!
//! A client sends a [`Batch`]: one or more operations that take effect together, or not at all if a
//! condition fails. A batch of reads never enters the log.

use super::{Bucket, BucketKind};
use base::{Bytes, Key, Refusal, ShardId};

/// Operations that take effect together, in order, each seeing what those before it did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Batch {
    /// All must hold, or the batch changes nothing and answers [`Outcome::Aborted`].
    pub conditions: Vec<Condition>,
    /// What to do, each in its bucket.
    pub ops: Vec<(Bucket, Op)>,
}

/// A key's version must be what the client last saw.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Condition {
    /// The key's bucket; [`super::lock::BUCKET`]: the key is a lock's name; [`Bucket::range`]: it is what
    /// a range of keys begins with.
    pub bucket: Bucket,
    /// The key.
    pub key: Key,
    /// The version it must have: the stamp of its last write; 0 if it must not exist. Of a lock: the
    /// fence under which it must be held.
    pub version: u64,
}

impl Condition {
    /// No key with this prefix changed on one of a bucket's own shards after it had this version.
    pub fn on_shard(bucket: Bucket, prefix: &[u8], shard: ShardId, version: u64) -> Condition {
        let key = [&shard.0.to_be_bytes(), prefix].concat().into();
        Condition { bucket: bucket.range(), key, version }
    }

    /// The shard and the prefix of such a one.
    pub fn of_shard(&self) -> Option<(ShardId, Key)> {
        self.bucket.of_range().filter(|bucket| super::sharded::is_sharded(*bucket))?;
        Some((ShardId(u64::from_be_bytes(*self.key.first_chunk()?)), self.key.slice(8..)))
    }
}

/// When a key ends. An operation that stores or answers a value (Set, CompareAndSet, GetExpire)
/// refuses times that are not positive as InvalidExpiry, as Redis does; Expire takes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Expiry {
    /// Never.
    Never,
    /// As before the operation.
    Keep,
    /// So many milliseconds after the operation's stamp. Not positive: at once.
    InMs(i64),
    /// At this many milliseconds since the Unix epoch. In the past: at once.
    AtMs(i64),
}

/// When a write of a value takes place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum When {
    /// Always.
    Always,
    /// Only if the key does not exist.
    Absent,
    /// Only if the key exists.
    Present,
    /// Only if the key's version is this (0: it does not exist).
    Version(u64),
}

/// When a change of an expiry takes place, seen against the expiry that the key has. A key without
/// one counts as ending never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ExpiryWhen {
    /// Only if the key has no expiry.
    pub none: bool,
    /// Only if the key has an expiry.
    pub some: bool,
    /// Only if the new expiry is later.
    pub later: bool,
    /// Only if the new expiry is earlier.
    pub earlier: bool,
}

/// One operation on one bucket. In brackets: the answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// The value. [Bytes or Nil]
    Get(Key),
    /// The values of several keys. [List of Bytes or Nil]
    GetMany(Vec<Key>),
    /// The value with its version and expiry. [List(Integer version, Integer expiry in ms or -1,
    /// Bytes) or Nil]
    GetVersioned(Key),
    /// Stores a value. [Done, or Nil if `when` did not hold; with `old`: the old Bytes or Nil]
    Set {
        /// The key.
        key: Key,
        /// Its new value.
        value: Bytes,
        /// When it ends.
        expiry: Expiry,
        /// Under which condition.
        when: When,
        /// Answer the old value instead of Done or Nil.
        old: bool,
    },
    /// Compare and set on a version. [Integer: the new version; Conflict with the version that the
    /// key has if it is another]
    CompareAndSet {
        /// The key.
        key: Key,
        /// The version that it must have; 0 if it must not exist.
        version: u64,
        /// Its new value; `None` deletes it.
        value: Option<Bytes>,
        /// When it ends.
        expiry: Expiry,
    },
    /// Stores several values. With `absent`: only if none of the keys exists.
    /// [Done; with `absent`: Integer 1 or 0]
    SetMany {
        /// Keys with their values; of a key given twice the last counts.
        pairs: Vec<(Key, Bytes)>,
        /// Only if none of the keys exists.
        absent: bool,
    },
    /// The value, and the key is gone. [Bytes or Nil]
    GetDelete(Key),
    /// The value, and the key ends as told; [`Expiry::Keep`] changes nothing, `Never` persists.
    /// [Bytes or Nil]
    GetExpire(Key, Expiry),
    /// Appends to the value, an absent one being empty. [Integer: the new length in bytes]
    Append(Key, Bytes),
    /// Length in bytes; 0 if absent. [Integer]
    Length(Key),
    /// A part of the value from `start` to `end`, both included, negative from the end.
    /// [Bytes, empty if out of range or absent]
    GetRange {
        /// The key.
        key: Key,
        /// First byte.
        start: i64,
        /// Last byte.
        end: i64,
    },
    /// Overwrites a part of the value, padding with zero bytes. [Integer: the new length]
    SetRange {
        /// The key.
        key: Key,
        /// Where the part begins, not negative (Refused OutOfRange otherwise).
        offset: i64,
        /// The part; empty changes nothing.
        value: Bytes,
    },
    /// Adds to an integer; an absent one is 0. [Integer, or Refused NotAnInteger / Overflow]
    Add(Key, i64),
    /// Adds to a decimal number exactly; an absent one is 0. The text is the client's increment.
    /// [Bytes: the new value in plain notation, or Refused NotANumber / Overflow]
    AddDecimal(Key, Bytes),
    /// Longest common subsequence of two values (absent ones are empty), cost-limited.
    Lcs {
        /// The first key.
        a: Key,
        /// The second key.
        b: Key,
        /// What to answer.
        want: LcsWant,
    },
    /// Deletes keys. [Integer: how many existed, unless it is a
    /// [bulk delete](super::sharded::is_bulk_delete)]
    Delete(Vec<Key>),
    /// How many of the keys exist, a key given twice counting twice. [Integer]
    Exists(Vec<Key>),
    /// The type's name: "string" or "none". [Text]
    Type(Key),
    /// Milliseconds until the key ends; -1 if never, -2 if it does not exist. [Integer]
    TimeToLive(Key),
    /// When the key ends, ms since the Unix epoch; -1 if never, -2 if it does not exist. [Integer]
    ExpiresAt(Key),
    /// Changes when the key ends ([`Expiry::Never`] persists). [Integer 1, or 0 if it does not
    /// exist, `when` did not hold, or there was nothing to persist]
    Expire(Key, Expiry, ExpiryWhen),
    /// Gives the key another name, overwriting that. [Done, or Refused NoSuchKey;
    /// with `absent`: Integer 1, or 0 if the new name exists]
    Rename {
        /// The key.
        from: Key,
        /// Its new name.
        to: Key,
        /// Only if the new name does not exist.
        absent: bool,
    },
    /// Copies a key with its expiry. [Integer 1 or 0]
    Copy {
        /// The key.
        from: Key,
        /// The copy's bucket.
        bucket: Bucket,
        /// The copy's name.
        to: Key,
        /// Overwrite an existing one.
        replace: bool,
    },
    /// The key's version (0 if absent), for a later [`Condition`]. [Integer per key, in a List]
    Versions(Vec<Key>),
    /// Milliseconds of shard time since the key was last written. Only the nodes and logs of release
    /// 0.4.0 and earlier have it. [Integer or Nil]
    IdleTime(Key),
    /// The encoding that Redis would name: "int", "embstr" or "raw". [Text or Nil]
    Encoding(Key),
    /// Empties the bucket by giving it fresh ground. [Done]
    Flush,
    /// Empties all buckets. [Done]
    FlushAll,
    /// A command of Redis, as the client sent it, its name first; see [`crate::redis`]. It is never
    /// logged: the leader runs it and logs the rows that changed ([`Batch::computed`]). [as Redis
    /// answers]
    Command(Vec<Bytes>),
    /// An answer that needs no row but must keep its place in a batch (PING in MULTI). [as given]
    Say(Box<Answer>),
}

/// What [`Op::Lcs`] answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LcsWant {
    /// The subsequence. [Bytes]
    Text,
    /// Its length. [Integer]
    Length,
    /// Where it matches. [List(Text "matches", List of matches, Text "len", Integer), each match
    /// List(List(a start, a end), List(b start, b end)[, length])], last match first
    Matches {
        /// Matches shorter than this are left out.
        length_min: i64,
        /// Each match with its length.
        with_length: bool,
    },
}

/// What one operation answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// Done, with nothing to say.
    Done,
    /// There is no value.
    Nil,
    /// A number.
    Integer(i64),
    /// A value.
    Bytes(Bytes),
    /// A word of ours, one of [`crate::kv::pack::WORDS`].
    Text(&'static str),
    /// Several answers.
    List(Vec<Answer>),
    /// Keys, each with its value behind it.
    Map(Vec<Answer>),
    /// Several answers, each once.
    Set(Vec<Answer>),
    /// Things, each with what belongs to it behind it: flat in RESP2, a list of pairs in RESP3.
    Pairs(Vec<Answer>),
    /// Keys, each with its value behind it: a list of pairs in RESP2, a map in RESP3.
    PairsOrMap(Vec<Answer>),
    /// There is no list.
    NilList,
    /// A short word without line breaks that is no value: `OK`.
    Status(Bytes),
    /// An error in Redis' words, the first of them in capitals.
    Error(Bytes),
    /// A number with a fraction.
    Double(Double),
    /// The same, as a text that is more exact or shorter.
    Decimal(Bytes),
    /// A truth.
    Boolean(bool),
    /// A text that is to be shown as it is.
    Verbatim(Bytes),
    /// An integer that may need more than 64 bits, in decimal.
    BigNumber(Bytes),
    /// The version is another: the one that the key has.
    Conflict(u64),
    /// This operation can't be done as asked and changed nothing; those beside it in the batch
    /// took effect.
    Refused(Refusal),
}

/// A floating-point number in an answer: equal to another one if their bits are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Double(u64);

impl Double {
    /// This number.
    pub fn of(number: f64) -> Double {
        Double(number.to_bits())
    }

    /// The number.
    pub fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

/// What a batch answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// One answer per operation.
    Answers(Vec<Answer>),
    /// A condition did not hold; nothing changed.
    Aborted,
    /// There is nothing to take yet: the batch is to be run again when one of the keys was written.
    Wait(Box<Wait>),
}

/// What a batch waits for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Wait {
    /// Keys: it goes on when one of them is written.
    pub keys: Vec<(Bucket, Key)>,
    /// How long to wait in milliseconds, after which the batch is run once more, in a hurry
    /// ([`Batch::hurry`]). 0: for ever.
    pub timeout_ms: u64,
    /// It looks again after so many milliseconds in any case. 0: it need not.
    pub again_ms: u64,
    /// The command that is to be run then in place of the one that was sent, unless this is empty.
    pub instead: Vec<Bytes>,
}

/// What an essential batch says at its end.
const ESSENTIAL: Answer = Answer::Integer(i64::MIN);

impl Batch {
    /// A batch of one operation.
    pub fn one(bucket: Bucket, op: Op) -> Batch {
        Batch { conditions: Vec::new(), ops: vec![(bucket, op)] }
    }

    /// Whether there is a condition on a range of keys.
    pub(crate) fn has_ranges(&self) -> bool {
        self.conditions.iter().any(|condition| condition.bucket.of_range().is_some())
    }

    /// Whether the batch may wait for something to take: it is one command, and not in a hurry.
    /// (Deleting nothing, which takes a read along the log, is no hurry.)
    pub fn patient(&self) -> bool {
        let (mut commands, mut others) = (0, 0);
        for (_, op) in &self.ops {
            match op {
                Op::Command(_) => commands += 1,
                Op::Delete(keys) if keys.is_empty() => {}
                _ => others += 1,
            }
        }
        commands == 1 && others == 0
    }

    /// It waited for long enough: run again, it says that there is nothing to take. It has one more
    /// answer then, which nobody needs.
    pub fn hurry(&mut self) {
        self.ops.push((Bucket(0), Op::Say(Box::new(Answer::Done))));
    }

    /// It has begun to wait: what it means by "from now on" stays as it is now.
    pub fn go_on_as(&mut self, wait: &Wait) {
        if let Some((_, Op::Command(args))) = self.ops.first_mut()
            && !wait.instead.is_empty()
        {
            args.clone_from(&wait.instead);
        }
    }

    /// The same for a command that must not wait at all, as in a transaction.
    pub fn never_wait(&mut self) {
        self.ops.push((Bucket(0), Op::Say(Box::new(Answer::Nil))));
    }

    /// Gives the batch a random number of its own. Draws are seeded by the time, which is the same
    /// for all reads of one turn, so without this they would all pick the same elements. The batch
    /// has one more answer then, which nobody needs.
    pub fn add_salt(&mut self, salt: u64) {
        let bucket = self.ops.first().map_or(Bucket(0), |(bucket, _)| *bucket);
        self.ops.push((bucket, Op::Say(Box::new(Answer::Integer(salt as i64)))));
    }

    /// Lets the batch use the reserve of a full disk. It has one more answer then, which nobody needs.
    pub fn make_essential(&mut self) {
        let bucket = self.ops.first().map_or(Bucket(0), |(bucket, _)| *bucket);
        self.ops.push((bucket, Op::Say(Box::new(ESSENTIAL))));
    }

    /// Whether [`Batch::make_essential`] was called last, on a batch of a system bucket.
    pub fn is_essential(&self) -> bool {
        matches!(self.ops.last(), Some((bucket, Op::Say(answer)))
            if bucket.kind() == BucketKind::System && **answer == ESSENTIAL)
    }

    /// What [`Batch::add_salt`] was given, or 0.
    pub(crate) fn salt(&self) -> u64 {
        let result = self.ops.iter().rev().map_while(|(_, op)| match op {
            Op::Say(answer) => Some(&**answer),
            _ => None,
        });
        result
            .fold(0, |salt, it| if let Answer::Integer(it) = it { salt ^ *it as u64 } else { salt })
    }

    /// Whether [`Batch::hurry`] was called.
    pub(crate) fn hurried(&self) -> bool {
        let result = |op: &Op| matches!(op, Op::Say(answer) if **answer == Answer::Done);
        self.ops.len() > 1 && self.ops.last().is_some_and(|(_, op)| result(op))
    }
}

impl Answer {
    /// How many answers are in it.
    pub(crate) fn parts(&self) -> usize {
        self.items().iter().map(|item| 1 + item.parts()).sum()
    }

    /// About how many bytes the answer takes.
    pub fn bytes(&self) -> usize {
        match self {
            Answer::Bytes(bytes) | Answer::Error(bytes) | Answer::Verbatim(bytes) => {
                4 + bytes.len()
            }
            _ => 12 + self.items().iter().map(Answer::bytes).sum::<usize>(),
        }
    }

    /// The answers within this one.
    pub fn items(&self) -> &[Answer] {
        match self {
            Answer::List(items)
            | Answer::Map(items)
            | Answer::Set(items)
            | Answer::Pairs(items)
            | Answer::PairsOrMap(items) => items,
            _ => &[],
        }
    }
}
