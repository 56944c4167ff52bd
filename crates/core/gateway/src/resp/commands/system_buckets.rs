//! Access to system buckets for `underpin backup` and `underpin restore`.
//!
//! ```text
//! UNDERPIN.BUCKET SYSTEM LIST                      like UNDERPIN.BUCKET LIST
//! UNDERPIN.BUCKET SYSTEM CREATE _name option …     like UNDERPIN.BUCKET CREATE
//! UNDERPIN.BUCKET SYSTEM SELECT _name              like SELECT
//! UNDERPIN.BUCKET SYSTEM COPIES _name n            like UNDERPIN.BUCKET COPIES
//! ```
//!
//! System buckets hold the state of all services, secret keys included. These commands, every
//! command in a selected system bucket, and their pages of a snapshot need `+@all ~*`.

use super::{buckets, shards};
use crate::resp::reply::errors::SYNTAX;
use crate::resp::reply::format::Plan;
use base::Bytes;
use state::meta::Replicated;
use state::redis::args::is;

/// Plans `UNDERPIN.BUCKET SYSTEM …`.
pub fn plan(args: &[Bytes]) -> Plan {
    match &args[2..] {
        [word] if is(word, "list") => Ok(buckets::list(true)),
        [word, name] if is(word, "select") && name.starts_with(b"_") => Ok(buckets::find(name)),
        [word, name, options @ ..] if is(word, "create") && name.starts_with(b"_") => {
            let name = String::from_utf8(name.to_vec()).map_err(|_| SYNTAX)?;
            shards::create_any(name, options)
        }
        [word, name, count] if is(word, "copies") && name.starts_with(b"_") => {
            let name = String::from_utf8(name.to_vec()).map_err(|_| SYNTAX)?;
            shards::set_replicas(Replicated::Bucket(name), count)
        }
        _ => Err(SYNTAX),
    }
}
