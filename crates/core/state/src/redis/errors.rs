//! What went wrong with a command, in Redis' words.
//!
//! Clients match on the first word and sometimes on the whole text, so every text reads as Redis 7
//! words it. What a single Redis server never has to say (no quorum, unknown outcome) is the
//! gateway's.

pub use crate::executor::quotable;

use crate::executor::CommandError;
use crate::keyspace::cache::OUT_OF_MEMORY;
use crate::keyspace::limits::{APPLY_BYTES_MAX, LCS_CELLS_MAX, READ_BYTES_MAX};
use base::Refusal;

impl From<Refusal> for CommandError {
    fn from(refused: Refusal) -> CommandError {
        refusal("", &refused)
    }
}

/// The arguments can't be read.
pub const SYNTAX: CommandError = CommandError::of("ERR syntax error");
/// FLUSHALL was sent with a bucket selected.
pub const FLUSHALL_IN_BUCKET: CommandError = CommandError::of(
    "ERR FLUSHALL empties only the databases 0 to 15, and a bucket is selected; select a database \
     first, or use FLUSHDB to empty a sharded bucket",
);
/// A number is no integer.
pub const NOT_AN_INTEGER: CommandError =
    CommandError::of("ERR value is not an integer or out of range");
/// A number is none.
pub const NOT_A_NUMBER: CommandError = CommandError::of("ERR value is not a valid float");
/// There is no such database.
pub const DB_RANGE: CommandError = CommandError::of("ERR DB index is out of range");
/// A number does not fit 32 bits.
pub const INT_RANGE: CommandError =
    CommandError::of("ERR value is out of range, value must between -2147483648 and 2147483647");
/// A copy or a move would end where it begins.
pub const SAME_OBJECT: CommandError =
    CommandError::of("ERR source and destination objects are the same");
/// The key holds another type.
pub const WRONG_TYPE: CommandError =
    CommandError::of("WRONGTYPE Operation against a key holding the wrong kind of value");
/// The key must exist.
pub const NO_SUCH_KEY: CommandError = CommandError::of("ERR no such key");
/// What OBJECT FREQ says of every key.
pub const NO_FREQUENCY: CommandError = CommandError::of(
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when \
     switching between policies at runtime LRU and LFU data will take some time to adjust.",
);
/// What OBJECT IDLETIME says of every key. Any replica may serve a read, so no node knows when a key
/// was last used. Redis also answers with an error when it does not track that time.
pub const NO_IDLE_TIME: CommandError = CommandError::of(
    "ERR Reads are not recorded, idle time not tracked. To remove idle keys, give them a TTL that \
     GETEX or EXPIRE renews, or make the database a cache with UNDERPIN.BUCKET LIMIT.",
);

/// A command has too few or too many arguments.
pub fn arity(name: &str) -> CommandError {
    format!("ERR wrong number of arguments for '{name}' command").into()
}

/// A time to live is none.
pub fn invalid_expire(name: &str) -> CommandError {
    format!("ERR invalid expire time in '{name}' command").into()
}

/// Something is larger than it may be.
pub fn too_large(what: &str, seen: u64, allowed: u64) -> CommandError {
    format!("ERR {what} of {seen} bytes is larger than the {allowed} bytes allowed").into()
}

/// What is too much work reads like, in the words of the command.
fn too_costly(name: &str, seen: u64, allowed: u64) -> CommandError {
    let what = match () {
        () if allowed == LCS_CELLS_MAX => {
            "the values are too long to be compared: the product of their lengths"
        }
        () if allowed == APPLY_BYTES_MAX as u64 || allowed == READ_BYTES_MAX as u64 => {
            "the values that it reads are too large: their bytes"
        }
        () => "it names too many keys: their number",
    };
    format!("ERR '{name}' can't be done at once, {what} would be {seen}, and {allowed} is allowed")
        .into()
}

/// What `refusal` of the command `name` reads like.
pub fn refusal(name: &str, refusal: &Refusal) -> CommandError {
    match refusal {
        Refusal::TooLarge { what, seen, allowed } => match name {
            "append" | "setrange" if *what == "value" => format!(
                "ERR string exceeds maximum allowed size (proto-max-bulk-len): {seen} bytes of \
                 {allowed}"
            )
            .into(),
            _ if *what == "request" => format!(
                "ERR '{name}' has {seen} bytes of keys and values, and {allowed} can take effect at \
                 once; send it in parts"
            )
            .into(),
            _ => too_large(what, *seen, *allowed),
        },
        Refusal::NotAnInteger => NOT_AN_INTEGER,
        Refusal::NotANumber => NOT_A_NUMBER,
        Refusal::Overflow => match name {
            "incrbyfloat" => CommandError::of("ERR increment would produce NaN or Infinity"),
            _ => CommandError::of("ERR increment or decrement would overflow"),
        },
        Refusal::OutOfRange(what) => match name {
            "setrange" => CommandError::of("ERR offset is out of range"),
            _ => format!("ERR {what} is out of range").into(),
        },
        Refusal::InvalidExpiry => invalid_expire(name),
        Refusal::NoSuchKey => NO_SUCH_KEY,
        Refusal::WrongType => match name {
            "lcs" => CommandError::of("ERR The specified keys must contain string values"),
            _ => WRONG_TYPE,
        },
        Refusal::NoSuchSession => CommandError::of(
            "NOSESSION no such session: it never existed, was closed, or has expired",
        ),
        Refusal::NumberForgotten => CommandError::of(
            "UNKNOWN the outcome is no longer known: the request's number lies below the \
             session's window",
        ),
        Refusal::AnswerForgotten => {
            CommandError::of("DONE this was done before, but its answer was too large to be kept")
        }
        Refusal::NumberReused => {
            CommandError::of("ERR this number was used for another request of the session")
        }
        Refusal::TooCostly { seen, allowed } => too_costly(name, *seen, *allowed),
        Refusal::Invalid(OUT_OF_MEMORY) => CommandError::of(OUT_OF_MEMORY),
        Refusal::Unsupported(text) | Refusal::Invalid(text) => format!("ERR {text}").into(),
        Refusal::Meta(refusal) => format!("ERR {}", refusal.text()).into(),
    }
}
