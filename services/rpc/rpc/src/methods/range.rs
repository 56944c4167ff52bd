//! Pages of keys in order.

use crate::call::Call;
use crate::error::{Result, check};
use crate::limits::{self, PAGE_BYTES};
use crate::proto::{RangeRequest, RangeResponse};
use crate::reply;
use bytes::Bytes;
use prost::Message;
use resp_client::{Command, ErrorCode, Value};

const LIMIT_DEFAULT: usize = 1_000;
const LIMIT_MAX: i64 = 10_000;
/// How many values are read in one exchange. It bounds what is read beyond the end of a page.
const VALUES_AT_ONCE: usize = 16;

pub async fn range(call: &Call, request: RangeRequest) -> Result<RangeResponse> {
    let limit = match limits::within("limit", request.limit.into(), 0..=LIMIT_MAX)? {
        0 => LIMIT_DEFAULT,
        limit => limit as usize,
    };
    let bounds = Bounds::of(&request);
    if bounds.end.as_ref().is_some_and(|end| *end <= bounds.start) {
        return Ok(RangeResponse::default());
    }
    let (keys, next_key) = match ordered_keys(call, &request.bucket, &bounds, limit).await? {
        Some(page) => page,
        None => scanned_keys(call, &request.bucket, &bounds, limit).await?,
    };
    let (mut entries, mut bytes) = (Vec::new(), 0);
    for keys in keys.chunks(VALUES_AT_ONCE) {
        let read = |key| Command::read(["UNDERPIN.GET"]).word(key);
        let reads: Vec<Command> = keys.iter().map(read).collect();
        for (key, found) in keys.iter().zip(call.pipeline(&request.bucket, reads).await?) {
            if matches!(&found, Value::Error(text) if ErrorCode::of(text) == ErrorCode::WrongType) {
                continue;
            }
            let Some(entry) = reply::entry(key.clone(), &check(found)?)? else { continue };
            bytes += entry.encoded_len();
            if bytes > PAGE_BYTES && !entries.is_empty() {
                return Ok(RangeResponse { entries, next_key: Some(entry.key) });
            }
            entries.push(entry);
        }
    }
    Ok(RangeResponse { entries, next_key })
}

/// Keys in order, and the key at which the range continues.
type Page = (Vec<Bytes>, Option<Bytes>);

/// Reads the first keys of a range. Returns `None` if the bucket is not ordered.
async fn ordered_keys(
    call: &Call,
    bucket: &str,
    bounds: &Bounds,
    limit: usize,
) -> Result<Option<Page>> {
    if Call::is_database(bucket) {
        return Ok(None);
    }
    let end = bounds.end.as_ref().map_or(b"+".to_vec(), |end| [b"(", &end[..]].concat());
    let command = Command::read(["UNDERPIN.RANGE"])
        .word([b"[", &bounds.start[..]].concat())
        .word(end)
        .word("COUNT")
        .word(limit.to_string());
    let page = match call.run_unchecked(bucket, command).await? {
        Value::Error(text) if ErrorCode::of(&text) == ErrorCode::Err => return Ok(None),
        page => check(page)?,
    };
    let [next, keys] = reply::tuple(&page)?;
    let keys = reply::items(keys)?.iter().filter_map(reply::optional).collect();
    // The gateway writes the next key as the inclusive bound "[key".
    Ok(Some((keys, reply::optional(next).map(|bound| bound.slice(1..)))))
}

/// Finds the first keys of a range by a scan of the bucket.
async fn scanned_keys(call: &Call, bucket: &str, bounds: &Bounds, limit: usize) -> Result<Page> {
    let found = call.run(bucket, Command::read(["KEYS"]).word(bounds.pattern())).await?;
    let keys = reply::items(&found)?.iter().filter_map(reply::optional);
    let mut keys: Vec<Bytes> = keys.filter(|key| bounds.contains(key)).collect();
    keys.sort_unstable();
    let next = keys.get(limit).cloned();
    keys.truncate(limit);
    Ok((keys, next))
}

/// The intersection of a request's prefix and its range.
#[derive(Debug, PartialEq, Eq)]
struct Bounds {
    start: Bytes,
    end: Option<Bytes>,
    /// What all keys in the range start with.
    prefix: Bytes,
}

impl Bounds {
    fn of(request: &RangeRequest) -> Bounds {
        let start = request.start_key.clone().max(request.prefix.clone());
        let end_key = Some(request.end_key.clone()).filter(|end| !end.is_empty());
        let end = [end_key, end_of_prefix(&request.prefix)].into_iter().flatten().min();
        let shared = start.iter().zip(end.iter().flatten()).take_while(|(a, b)| a == b).count();
        let prefix = start.slice(..shared.max(request.prefix.len()).min(start.len()));
        Bounds { start, end, prefix }
    }

    fn contains(&self, key: &Bytes) -> bool {
        self.start <= *key && self.end.as_ref().is_none_or(|end| key < end)
    }

    /// A glob pattern that matches at least the range.
    fn pattern(&self) -> Vec<u8> {
        let mut pattern = Vec::with_capacity(self.prefix.len() + 1);
        for byte in &self.prefix {
            if b"*?[]\\".contains(byte) {
                pattern.push(b'\\');
            }
            pattern.push(*byte);
        }
        pattern.push(b'*');
        pattern
    }
}

/// The first key after all keys with this prefix, if there is one.
fn end_of_prefix(prefix: &[u8]) -> Option<Bytes> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&prefix[..last], &[prefix[last] + 1]].concat().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_select_exactly_the_keys_that_satisfy_all_three_fields() {
        let letters = [0, b'a', b'b', u8::MAX];
        let pairs = letters.iter().flat_map(|a| letters.map(|b| vec![*a, b]));
        let words = [vec![]].into_iter().chain(letters.map(|a| vec![a])).chain(pairs);
        let words: Vec<Bytes> = words.map(Bytes::from).collect();
        for (prefix, start) in words.iter().flat_map(|a| words.iter().map(move |b| (a, b))) {
            for end in &words {
                let bounds = Bounds::of(&RangeRequest {
                    prefix: prefix.clone(),
                    start_key: start.clone(),
                    end_key: end.clone(),
                    ..RangeRequest::default()
                });
                for key in &words {
                    let wanted =
                        key.starts_with(prefix) && key >= start && (end.is_empty() || key < end);
                    let found = bounds.contains(key) && key.starts_with(&bounds.prefix);
                    assert_eq!(found, wanted, "{key:?} in {bounds:?}");
                }
            }
        }
    }
}
