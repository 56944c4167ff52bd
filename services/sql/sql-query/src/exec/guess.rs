//! Guesses which row a locking scan is going to return, before the row is locked.

use bytes::Bytes;

use super::found::Found;
use super::ranges::only_key;
use super::run::Run;
use crate::ir::Scan;
use crate::layout::PRIMARY;

/// If a scan looks up one primary key, puts the row that it is likely to return into the slots, and
/// returns its key. Only the choice of locks may depend on that row.
pub(crate) async fn load_guessed_row(scan: &Scan, run: &mut Run<'_>) -> Option<Bytes> {
    let filter = scan.residual();
    if filter.is_some_and(|it| it.waits || it.volatile) {
        return None;
    }
    let key = Bytes::from(only_key(scan, run)?);
    let row = Found::new(scan, PRIMARY, key.clone(), run.transaction.guess(&key).await?).ok()?;
    let own = run.begin_trial();
    let matches =
        row.load(scan, run).and_then(|()| filter.map_or(Ok(true), |it| run.holds_now(it)));
    *run.cx = own;
    matches.ok()?.then_some(key)
}
