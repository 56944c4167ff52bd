//! SCAN and LOCK.SCAN for a user who may not see all keys.
//!
//! An ordinary page ends after a fixed number of keys were examined, and its cursor is the hash of
//! the next key. Both reveal something about keys that did not match. So pages are collected here
//! until more keys match than were requested, and the reply is cut at one of those. The reply is
//! then independent of the hidden keys.
//!
//! Ordered buckets do not need this, because a scan there stays within the prefix of its pattern.

use super::scan;
use crate::resp::conn::partial_scan::PartialScan;
use crate::resp::reply::errors::CommandError;
use crate::resp::reply::format::Format;
use crate::resp::table::Context;
use api::Call;
use api::leaderless::Ask;
use base::Bytes;
use state::kv::scan::{Walk, WalkReply};
use state::leaderless::is_leaderless;

/// Keys in one answer at most.
const KEYS_MAX: u64 = 1_000;

/// What a filtered scan does next.
pub enum ScanStep {
    /// It replies with this page; without its keys if `keys` is false.
    Reply { page: WalkReply, keys: bool },
    /// It fetches another page, and the command runs again afterwards.
    Fetch(Call),
}

/// Continues the scan whose earlier pages are in `partial`.
pub fn step(
    partial: &mut Option<Box<PartialScan>>,
    context: &Context,
    args: &[Bytes],
) -> Result<ScanStep, CommandError> {
    let plan = if context.spec.name == "scan" { scan::scan } else { scan::locks };
    let (mut request, keys) = match plan(context, args)? {
        (Call::Walk(request), Format::Scan { keys }) => (request, keys),
        _ => unreachable!("{} is a walk", context.spec.name),
    };
    let Walk::Page { cursor, count, .. } = &mut request.walk else {
        unreachable!("{} asks for pages", context.spec.name)
    };
    let (mut partial_scan, wanted) = (partial.take().unwrap_or_default(), (*count).min(KEYS_MAX));
    if let Some(page) = partial_scan.page(wanted as usize) {
        return Ok(ScanStep::Reply { page, keys });
    }
    if partial_scan.pages > 0 {
        *cursor = partial_scan.next;
    }
    // The fewer match, the longer the pages.
    *count = (wanted + 1) << partial_scan.pages.min(12);
    *partial = Some(partial_scan);
    let call = match is_leaderless(request.bucket) {
        true => Call::Leaderless(Box::new(Ask::Walk(request))),
        false => Call::Walk(request),
    };
    Ok(ScanStep::Fetch(call))
}
