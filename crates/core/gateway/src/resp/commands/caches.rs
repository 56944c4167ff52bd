//! UNDERPIN.BUCKET LIMIT and LIMITS: the size limits that make databases and buckets caches.

use super::config::memory;
use crate::resp::reply::errors::CommandError;
use crate::resp::reply::format::{Format, Plan};
use crate::resp::reply::status::StatusFormat;
use api::Call;
use base::Bytes;
use state::keyspace::cache::{CacheLimit, Policy};
use state::meta::{CACHE_BYTES_MIN, Command};

const POLICIES: &str = "allkeys-lru, volatile-lru, volatile-ttl or noeviction";

/// UNDERPIN.BUCKET LIMIT name size policy | LIMIT name 0
pub fn limit(name: String, size: &Bytes, policy: Option<&Bytes>) -> Plan {
    let bytes = std::str::from_utf8(size).ok().and_then(memory);
    let bytes = bytes.filter(|it| *it == 0 || (CACHE_BYTES_MIN..=i64::MAX as u64).contains(it));
    let bytes = bytes.ok_or_else(|| {
        let after =
            "' is not a size limit; give at least 64kb, such as 100mb or 2gb, or 0 for none";
        CommandError::quoting("ERR '", size, after)
    })?;
    let read = |name: &Bytes| {
        let after = format!("' is not an eviction policy; use {POLICIES}");
        Policy::named(name).ok_or_else(|| CommandError::quoting("ERR '", name, &after))
    };
    let limit = match (bytes, policy.map(read).transpose()?) {
        (0, _) => None,
        (bytes, Some(policy)) => Some(CacheLimit { bytes, policy }),
        (_, None) => return Err(format!("ERR a size limit needs a policy; add {POLICIES}").into()),
    };
    Ok((Call::Members(Box::new(Command::SetCache { name, limit })), Format::Done))
}

/// UNDERPIN.BUCKET LIMITS
pub fn limits() -> Plan {
    Ok((Call::Status, Format::Status(StatusFormat::Caches)))
}
