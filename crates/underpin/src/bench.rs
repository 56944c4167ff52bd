//! `underpin bench`. The load generator is the crate `loadgen`.

use crate::cli::Done;
use crate::connect::Connect;
use crate::signals::{self, Hangups};
use cmdline::session::Session;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, mpsc};

/// Measure the throughput and latency of your cluster, and how stale its reads are
///
/// For each operation it finds the peak rate, and then measures latency at 25, 50, 75 and 90 % of
/// it. The peak slows other clients down; use --rate on a cluster in production. It touches only
/// temporary keys, locks, topics, files and tables, and deletes them at the end.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    plan: loadgen::Args,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let (redis, interrupted) = (args.connect.options(0)?, Arc::new(AtomicBool::new(false)));
    let flag = Arc::clone(&interrupted);
    signals::watch(mpsc::channel().0, Hangups::StopUnlessIgnored, move || {
        flag.store(true, Relaxed)
    })?;
    let http = Arc::new(Session::new(redis.clone()));
    loadgen::run(&args.plan, &loadgen::Target { redis, http, interrupted })
}
