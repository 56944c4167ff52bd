//! Requests about logs.

use crate::Link;
use handle::Later;
use handle::db::Error;
use handle::db::log::{Answer, LogBackend, LogId, Placement, Query, Write};
use std::time::Duration;

fn missing<T>() -> Later<Result<T, Error>> {
    Box::pin(async { Err(Error::Refused("this node cannot host logs".into())) })
}

impl LogBackend for Link {
    fn create(&self, _: u128, _: u32, _: Duration) -> Later<Result<(), Error>> {
        missing()
    }
    fn delete(&self, _: u128, _: Duration) -> Later<Result<(), Error>> {
        missing()
    }
    fn list(&self, _: Option<u128>, _: Duration) -> Later<Result<Vec<Placement>, Error>> {
        missing()
    }
    fn write(&self, _: LogId, _: Write, _: Duration) -> Later<Result<Answer, Error>> {
        missing()
    }
    fn query(&self, _: LogId, _: Query, _: Duration) -> Later<Result<Answer, Error>> {
        missing()
    }
}
