//! Work that a restore has paused, because it acts on other systems.
//!
//! A restored cluster may be a trial copy whose original is still in use. So before a restore stores
//! a row that makes a service call another system, it writes a *mark* for that piece of work. The
//! service reads the row first and then the mark, and leaves marked work alone. `underpin resume`
//! deletes all marks. Work that clients begin in the restored cluster has none.
//!
//! ```text
//! local/paused/NAME/PIECE     in the bucket of roles; the value says what kind of work it is
//! ```
//!
//! No restore stores the keys below `local/`, so the marks of one cluster never reach another.

use base::Bytes;
use handle::db::{Database, Error, Range};

pub use crate::role::BUCKET;

/// How the keys of all marks begin.
pub const PREFIX: &str = "local/paused/";
/// The command that deletes them.
pub const RESUME: &str = "underpin resume";

/// A kind of work that acts on other systems. A service declares it as a
/// [rule](crate::restore::Rule::Paused).
#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// Its name in the keys of marks, without a slash. It never changes.
    pub name: &'static str,
    /// What it is, for messages: `replication from the SQL source`, for example.
    pub what: &'static str,
    /// The name of the bucket with its rows.
    pub bucket: &'static str,
    /// Names the piece of work that a row with this key and value sets off, if there is one.
    pub piece: for<'a> fn(&'a [u8], &Bytes) -> Option<&'a [u8]>,
}

impl Work {
    /// The key of a piece's mark.
    pub fn mark(&self, piece: &[u8]) -> Bytes {
        [PREFIX.as_bytes(), self.name.as_bytes(), b"/", piece].concat().into()
    }

    /// Whether a piece is paused.
    pub async fn is_paused(&self, db: &Database, piece: &[u8]) -> Result<bool, Error> {
        Ok(db.get(&BUCKET, self.mark(piece)).await?.is_some())
    }

    /// How many pieces are paused, up to a limit.
    pub async fn count(&self, db: &Database, limit: usize) -> Result<usize, Error> {
        Ok(db.range(&BUCKET, &Range::prefix(self.mark(b"")).limit(limit)).await?.len())
    }
}

/// The name of the kind of work in a mark's key.
pub fn name_in(key: &[u8]) -> &[u8] {
    let rest = key.get(PREFIX.len()..).unwrap_or_default();
    rest.split(|byte| *byte == b'/').next().unwrap_or_default()
}

/// Says what is paused, with one text for each kind of work.
pub async fn kinds(db: &Database) -> Result<Vec<String>, Error> {
    let (mut range, mut found) = (Range::prefix(PREFIX).limit(1), Vec::new());
    while let Some((key, what)) = db.range(&BUCKET, &range).await?.pop() {
        found.push(String::from_utf8_lossy(&what).into_owned());
        // The digit follows the slash, so this lies behind all marks of that name.
        range = range.after([PREFIX.as_bytes(), name_in(&key), b"0"].concat());
    }
    Ok(found)
}
