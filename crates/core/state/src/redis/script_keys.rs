//! `SCAN` and `KEYS` inside a script, on the listings that [`crate::keyspace::listing`] describes.

use super::args::{integer, is};
use super::errors::SYNTAX;
use super::{Call, CommandResult};
use crate::executor::CommandError;
use crate::keyspace::cursor::Cursor;
use crate::keyspace::listing::{ListRequest, Listed, Listing};
use crate::keyspace::{Answer, row};
use base::{Bytes, Key};

const UNAVAILABLE: &str = "ERR a script can call SCAN and KEYS only if all its keys are in the \
                           databases 0 to 15; scan from the client and pass the keys to the script";
const TOO_MANY: &str =
    "ERR KEYS in a script matches more than 100000 keys; use SCAN in several scripts";
/// The first listing of a `SCAN` looks at no fewer keys than this.
const FIRST_COUNT: u64 = 100;

/// What one run of a script remembers between its calls of `SCAN`.
#[derive(Default)]
pub(super) struct Scanner {
    listing: Option<Listing>,
    /// A listing is being made, so this run cannot go on.
    pub must_wait: bool,
}

impl Scanner {
    /// KEYS pattern
    pub fn keys(&mut self, on: &mut Call, matching: &Bytes) -> CommandResult {
        let (bucket, matching) = (on.bucket, matching.clone());
        let listing =
            self.list(on, ListRequest { bucket, matching, from: Cursor(0), count: u64::MAX })?;
        if listing.until < Cursor::END {
            return Err(TOO_MANY.into());
        }
        Ok(existing(on, listing.keys.into_iter().map(|(_, key)| key), None))
    }

    /// SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]
    pub fn scan(&mut self, on: &mut Call, args: &[Bytes]) -> CommandResult {
        let cursor = str::from_utf8(&args[1]).ok().and_then(|text| text.parse().ok());
        let from = Cursor::of_number(cursor.ok_or("ERR invalid cursor")?).min(Cursor::END);
        let (mut matching, mut count, mut kind) = (Bytes::from_static(b"*"), 10, None);
        for option in args[2..].chunks(2) {
            match option {
                [name, value] if is(name, "match") => matching = value.clone(),
                [name, value] if is(name, "type") => kind = Some(value),
                [name, value] if is(name, "count") && integer(value)? > 0 => {
                    count = integer(value)?
                }
                _ => return Err(SYNTAX),
            }
        }
        let request = ListRequest { bucket: on.bucket, matching, from, count: count as u64 };
        let listing = self.covering(on, request)?;
        let (keys, next) = page(&listing, from, count as usize);
        self.listing = Some(listing);
        let next = if next == Cursor::END { 0 } else { next.number() };
        Ok(Answer::List(vec![Answer::Bytes(next.to_string().into()), existing(on, keys, kind)]))
    }

    /// A listing that has the beginning of a request. Each further one of a run is four times as
    /// long, so a loop over a whole database starts again only a few times.
    fn covering(
        &mut self,
        on: &mut Call,
        mut request: ListRequest,
    ) -> Result<Listing, CommandError> {
        let is_alike = |it: &Listing| {
            (it.request.bucket, &it.request.matching) == (request.bucket, &request.matching)
        };
        let before = match self.listing.take().filter(is_alike) {
            Some(known) if (known.request.from..known.until).contains(&request.from) => {
                return Ok(known);
            }
            known => known.map_or(0, |known| known.request.count),
        };
        request.count = request.count.max(FIRST_COUNT).max(before.saturating_mul(4));
        self.list(on, request)
    }

    /// Gets a listing, and has the rows of its keys brought together.
    fn list(&mut self, on: &mut Call, request: ListRequest) -> Result<Listing, CommandError> {
        let listed = if request.bucket.is_database() {
            on.executor.list(&request)
        } else {
            Listed::Unavailable
        };
        match listed {
            Listed::Unavailable => Err(UNAVAILABLE.into()),
            Listed::Pending => {
                self.must_wait = true;
                Ok(Listing::new(request))
            }
            Listed::Ready(listing) => {
                let rows = listing.keys.iter().map(|(_, key)| row::place(request.bucket, key));
                on.executor.ask(&rows.collect::<Vec<_>>());
                Ok(listing)
            }
        }
    }
}

/// About `count` keys from a cursor on, and the cursor behind them.
fn page(listing: &Listing, from: Cursor, count: usize) -> (Vec<Key>, Cursor) {
    let (mut keys, mut step) = (Vec::new(), from);
    for (slot, key) in listing.keys.range((from.0, Bytes::new())..) {
        if keys.len() >= count && Cursor::at(*slot) != step {
            return (keys, Cursor::at(*slot));
        }
        step = Cursor::at(*slot);
        keys.push(key.clone());
    }
    (keys, listing.until)
}

/// Those of the candidates that exist and have the type of this name.
fn existing(on: &mut Call, keys: impl IntoIterator<Item = Key>, kind: Option<&Bytes>) -> Answer {
    let fits = |row: row::Row| kind.is_none_or(|name| row::Kind::of_name(name) == Some(row.kind));
    let found = keys.into_iter().filter(|key| on.executor.find(on.bucket, key).is_some_and(fits));
    Answer::List(found.map(Answer::Bytes).collect())
}
