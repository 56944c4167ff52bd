//! Sessions, which make a retried request take effect only once.
//!
//! A client that has lost a reply cannot know whether its request took effect. In a session,
//! requests have numbers, and a repeated number gets the first reply again. `dispatch/wrappers.rs`
//! runs UNDERPIN.ONCE.
//!
//! ```text
//! UNDERPIN.SESSION OPEN 60000            -> 7
//! UNDERPIN.ONCE 7 1 INCRBY balance -5    -> 95        (the answer is lost)
//! UNDERPIN.ONCE 7 1 INCRBY balance -5    -> 95        (nothing is taken twice)
//! MULTI, ..., UNDERPIN.ONCE 7 2 EXEC                  (a whole transaction)
//! ```
//!
//! Once the cluster has users, a session belongs to the user who opened it.

use crate::guard::Guard;
use crate::resp::conn::settings::State;
use crate::resp::reply::errors::{CommandError, SYNTAX};
use crate::resp::reply::format::{Format, Plan};
use api::Call;
use base::{Bytes, Refusal};
use state::kv::{Batch, Bucket, Op};
use state::redis::args::{is, natural};
use state::redis::session as owner;

/// UNDERPIN.SESSION OPEN ttl-ms | CLOSE session
pub fn session(state: &State, guard: &Guard, args: &[Bytes]) -> Plan {
    let number = natural(&args[2])?;
    if is(&args[1], "open") && !guard.is_ruled() {
        return Ok((Call::SessionOpen { ttl_ms: number }, Format::Plain));
    }
    if is(&args[1], "open") {
        let open = Op::Command(owner::open_command(number, &state.user));
        return Ok((Call::Kv(Batch::one(Bucket(0), open)), Format::Session));
    }
    if is(&args[1], "close") {
        return Ok((Call::SessionClose { session: own(&state.user, number)? }, Format::Done));
    }
    Err(SYNTAX)
}

/// The session, unless it is another user's: that one is treated as if it did not exist.
pub fn own(user: &[u8], session: u64) -> Result<u64, CommandError> {
    match owner::may_use(user, session) {
        true => Ok(session),
        false => Err(Refusal::NoSuchSession.into()),
    }
}
