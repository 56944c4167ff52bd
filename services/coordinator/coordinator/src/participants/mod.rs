//! Calls from the coordinator to participants.

mod address;
pub mod allow;
pub mod answer;
pub mod connect;
pub mod network;

use crate::error::Result;
use crate::transaction::progress::{Call, Outcome};
use crate::transaction::{Protocol, Transaction};
use futures_util::future::BoxFuture;

/// The way to participants: the [network](network::Network), or a simulation of it.
pub trait Participants: Send + Sync + 'static {
    /// Checks an address when a client names it, in the request's field `field`.
    fn check(&self, field: &str, url: &str, protocol: Protocol) -> Result<()>;

    /// Makes one call. The caller drops the future when the call's time is over.
    fn call<'a>(&'a self, txn: &'a Transaction, call: &'a Call) -> BoxFuture<'a, Outcome>;
}
