//! An office with a few seats, which numbers its receipts without a gap.
//!
//! ```text
//! seat:GUEST       it sits there; never more than SEATS do
//! receipt:GUEST    the number that it got when it left
//! served           the last such number
//! ```
//!
//! Two guests who enter write different keys, so only the condition on the range keeps them from taking
//! the same last seat. Each step knows by its key that it was done, and may be repeated after an unknown
//! outcome.

use resp_client::{Bytes, Cluster, Error, Range};

/// How many may sit at a time.
pub const SEATS: usize = 2;

/// What a step came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// This call did it, with this result.
    Now(u64),
    /// An earlier one had.
    Before(u64),
    /// No seat is free.
    Full,
}

/// Takes a seat; the result is how many sit there with the guest.
pub async fn enter(cluster: &Cluster, guest: &str) -> Result<Step, Error> {
    cluster
        .transact(|mut transaction| async move {
            let mine = format!("seat:{guest}");
            let seats = transaction.range(&Range::prefix("seat:")).await?;
            if seats.iter().any(|(seat, _)| *seat == mine) {
                return Ok(Step::Before(seats.len() as u64));
            }
            if seats.len() >= SEATS {
                return Ok(Step::Full);
            }
            transaction.set(mine, "taken");
            Ok(Step::Now(seats.len() as u64 + 1))
        })
        .await
}

/// Gives the seat up; the result is the number of the receipt.
pub async fn leave(cluster: &Cluster, guest: &str) -> Result<Step, Error> {
    cluster
        .transact(|mut transaction| async move {
            let receipt = format!("receipt:{guest}");
            if let Some(given) = transaction.get(&receipt).await? {
                return Ok(Step::Before(number(&given)?));
            }
            let next = transaction.get("served").await?.as_ref().map_or(Ok(0), number)? + 1;
            transaction.set("served", next.to_string());
            transaction.set(receipt, next.to_string());
            transaction.delete(format!("seat:{guest}"));
            Ok(Step::Now(next))
        })
        .await
}

/// A stored number.
pub fn number(value: &Bytes) -> Result<u64, Error> {
    let number = std::str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    number.ok_or_else(|| Error::refused(&format!("ERR {value:?} is stored where a number belongs")))
}
