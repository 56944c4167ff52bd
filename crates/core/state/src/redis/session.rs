//! Sessions that belong to a user.
//!
//! Only the user who opened a [session](crate::keyspace::session) may close it or send requests in it, since
//! its rows hold that user's answers. The owner is part of the session's id, so every node can
//! check it without reading a row, and the session's rows are like those of any other session:
//!
//! ```text
//! 0 | 1 | 30 bits: hash of the user's name | 32 bits: random
//! ```
//!
//! The id of a session without an owner is a stamp, whose second bit is 0 until the year 2116. Such
//! sessions are opened while the cluster has no users, and anybody may use them.

use super::args::natural;
use super::{Call, CommandResult};
use crate::keyspace::{Answer, session};
use base::checksum::hash64;
use base::{Bytes, Random};

/// The name of the internal command that opens a session. Clients and scripts cannot call it.
pub(super) const OPEN: &str = "\0session";

const HAS_OWNER: u64 = 1 << 62;
const RANDOM_BITS: u32 = 32;

/// The command that opens a session for a user and answers its id.
pub fn open_command(ttl_ms: u64, user: &[u8]) -> Vec<Bytes> {
    vec![OPEN.into(), ttl_ms.to_string().into(), Bytes::copy_from_slice(user)]
}

/// Whether a user may send requests in a session, and close it.
pub fn may_use(user: &[u8], id: u64) -> bool {
    id & HAS_OWNER == 0 || id >> RANDOM_BITS == owner_bits(user) >> RANDOM_BITS
}

pub(super) fn open(on: &mut Call) -> CommandResult {
    let ttl_ms = natural(&on.args[1])?;
    session::check_ttl(ttl_ms)?;
    let mut random = Random::new(on.executor.lot());
    let id = loop {
        let id = owner_bits(&on.args[2]) | random.below(1 << RANDOM_BITS);
        if on.executor.other(&session::session_place(id)).is_none() {
            break id;
        }
    };
    for (place, row) in session::new_rows(id, on.executor.stamp(), ttl_ms) {
        on.executor.put_other(place, Some(row));
    }
    Ok(Answer::Bytes(id.to_string().into()))
}

fn owner_bits(user: &[u8]) -> u64 {
    HAS_OWNER | hash64(user, 0) >> 34 << RANDOM_BITS
}
