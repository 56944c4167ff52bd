//! Access to system buckets for `underpin backup` and `underpin restore`.
//!
//! ```text
//! UNDERPIN.BUCKET SYSTEM LIST                      like UNDERPIN.BUCKET LIST
//! UNDERPIN.BUCKET SYSTEM CREATE _name option …     like UNDERPIN.BUCKET CREATE
//! UNDERPIN.BUCKET SYSTEM SELECT _name              like SELECT
//! ```
//!
//! System buckets hold the state of all services, secret keys included. These commands, every
//! command in a selected system bucket, and their pages of a snapshot need `+@all ~*`.

use super::errors::SYNTAX;
use super::slot::Want;
use super::table::Spec;
use super::{buckets, shards};
use api::Call;
use api::copies::Ask;
use base::Bytes;
use state::kv::sharded::is_system;
use state::kv::{Answer, Bucket};
use state::redis::args::{is, natural};

/// Whether a command is `UNDERPIN.BUCKET SYSTEM …`.
pub(super) fn is_command(spec: &Spec, args: &[Bytes]) -> bool {
    spec.name == "underpin.bucket" && args.get(1).is_some_and(|word| is(word, "system"))
}

/// Whether a command, sent with `selected` selected, reaches a system bucket.
pub(super) fn are_reached(selected: Bucket, spec: &Spec, args: &[Bytes]) -> bool {
    let of_snapshot = || natural(args.get(5)?).ok().and_then(|it| u16::try_from(it).ok());
    is_system(selected)
        || is_command(spec, args)
        || spec.name == "underpin.moment" && of_snapshot().is_some_and(|it| is_system(Bucket(it)))
}

/// Plans `UNDERPIN.BUCKET SYSTEM …`.
pub(super) fn plan(args: &[Bytes]) -> shards::Plan {
    match &args[2..] {
        [word] if is(word, "list") => Ok(list(true)),
        [word, name] if is(word, "select") && name.starts_with(b"_") => Ok(buckets::find(name)),
        [word, name, options @ ..] if is(word, "create") && name.starts_with(b"_") => {
            let name = String::from_utf8(name.to_vec()).map_err(|_| SYNTAX)?;
            shards::create_any(name, options)
        }
        _ => Err(SYNTAX),
    }
}

/// Lists either the system buckets or all others.
pub(super) fn list(system: bool) -> (Call, Want) {
    (Call::Copies(Box::new(Ask::List)), Want::Buckets { system })
}

/// Whether an item of that list is a system bucket.
pub(super) fn describes_one(bucket: &Answer) -> bool {
    let Answer::Map(fields) = bucket else { return false };
    fields.chunks_exact(2).any(|field| match field {
        [Answer::Bytes(label), Answer::Bytes(name)] => label == "name" && name.starts_with(b"_"),
        _ => false,
    })
}
