//! UNDERPIN.CONSISTENCY and UNDERPIN.TOKEN: the consistency level of a connection's reads, and its
//! session token.

use crate::resp::conn::settings::State;
use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::{CommandError, SYNTAX};
use crate::resp::reply::format::{Format, Plan};
use api::{Call, Consistency, WITHIN_MAX};
use base::Bytes;
use state::redis::args::{is, natural};
use wire::resp::Out;

/// The levels by name. Some promise different things where data lies on many shards or copies take
/// writes; with one log the same way of reading keeps them all.
const LEVELS: [(&str, Consistency); 8] = [
    ("strong", Consistency::Strong),
    ("sequential", Consistency::Session),
    ("causal", Consistency::Session),
    ("session", Consistency::Session),
    ("monotonic-reads", Consistency::Monotonic),
    ("monotonic-writes", Consistency::Ordered),
    ("eventual", Consistency::Eventual),
    ("bounded", Consistency::Within { ms: 0 }),
];

/// UNDERPIN.CONSISTENCY level | bounded milliseconds
pub fn consistency(state: &mut State, args: &[Bytes], out: &mut Out) {
    let result = level(&args[1..]).map(|level| {
        state.consistency = level;
        "OK"
    });
    write_status(out, result);
}

fn level(args: &[Bytes]) -> Result<Consistency, CommandError> {
    let known = LEVELS.iter().find(|(name, _)| is(&args[0], name)).map(|(_, level)| *level);
    match (known, &args[1..]) {
        (Some(Consistency::Within { .. }), [ms]) => match natural(ms) {
            Ok(ms @ 1..) if u128::from(ms) <= WITHIN_MAX.as_millis() => {
                Ok(Consistency::Within { ms })
            }
            _ => Err("ERR the staleness must be a number of milliseconds, up to a day".into()),
        },
        (Some(Consistency::Within { .. }), _) => {
            Err("ERR the staleness is missing: UNDERPIN.CONSISTENCY bounded milliseconds".into())
        }
        (Some(level), []) => Ok(level),
        (Some(_), _) => Err("ERR only 'bounded' takes a number".into()),
        (None, _) => {
            let names = LEVELS.map(|(name, _)| name).join(", ");
            Err(format!("ERR unknown level; there are: {names}").into())
        }
    }
}

/// UNDERPIN.TOKEN [token]
pub fn token(args: &[Bytes]) -> Plan {
    match &args[1..] {
        [] => Ok((Call::Token(None), Format::Plain)),
        [token] => Ok((Call::Token(Some(token.clone())), Format::Plain)),
        _ => Err(SYNTAX),
    }
}
