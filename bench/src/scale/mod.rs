//! What a request costs as the cluster grows, and what rebalancing does to latency.
//!
//! All nodes share this machine, so the load is far below what they could serve.

mod curve;
mod load;
mod rebalance;

use crate::options::Timed as Options;
use crate::run;
use std::io;
use std::time::Duration;

/// Measures both, and writes the page.
pub fn run(options: &Options) -> io::Result<()> {
    let folder = run::folder(&options.out, &options.name)?;
    let time = Duration::from_secs(options.seconds as u64);
    let page = format!("# Scale\n\n{}\n{}\n", curve::measure(time)?, rebalance::measure(time)?);
    run::publish(&folder, page)
}
