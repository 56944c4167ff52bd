//! `underpin balance`: a load balancer in the foreground, and what its algorithms do.

mod cluster;
mod file;
mod service;
mod spread;
mod stored;

use crate::cluster::Cluster;
use crate::config::Config;
use crate::registry::Registry;
use crate::source::Source;
use crate::{Accepting, Balance};
use clap::{ArgMatches, CommandFactory, FromArgMatches};
use cluster::Shared;
use cmdline::Done;
use cmdline::connect::Connect;
use cmdline::descriptors;
use cmdline::logs::Tape;
use cmdline::signals::{self, Hangups};
use cmdline::tree;
use file::File;
use kit::cli::report::{Exit, Failed, put};
use kit::cli::{Command, Remote};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;
use stored::Stored;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;
use tracing::Level;

/// The balancer's commands. `balance` needs a cluster only for some configurations, so it has the
/// connection flags among its own.
pub const COMMANDS: &[Command] = &[
    Command { grammar: Args::command, connects: false, run },
    Command { grammar: service::Verb::command, connects: false, run: service::run },
];

/// Connections that are open when we are asked to stop have so long to end.
const PATIENCE: Duration = Duration::from_secs(10);

/// Spread requests over servers: HTTP, TCP, DNS, packets
///
/// It runs from a file, without a cluster. Changes of the file apply at once and close no connection.
/// SIGHUP reloads the configuration and reopens the access log.
/// `underpin balance spread` compares the algorithms.
#[derive(Debug, clap::Parser)]
#[command(name = "balance", args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    run: Run,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Compare the algorithms: how they share requests, and how many clients move when a server leaves
    Spread(spread::Spread),
    /// On a server: take packets for a balancer's address (direct routing), until it is stopped
    Accept(Accept),
}

#[derive(Debug, clap::Args)]
struct Accept {
    /// The balancer's address
    address: Ipv4Addr,
}

#[derive(Debug, clap::Args)]
struct Run {
    /// The configuration's file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// A key of a cluster that holds the configuration, in place of a file
    #[arg(long, value_name = "KEY", conflicts_with = "config")]
    key: Option<String>,
    /// A node of the coordination tree that holds the configuration, in place of a file
    #[arg(long, value_name = "PATH", conflicts_with_all = ["config", "key"])]
    path: Option<String>,
    /// For --path: nodes' addresses for ZooKeeper's clients [default: UNDERPIN_ZOOKEEPER, or 127.0.0.1:2181]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', requires = "path")]
    zookeeper: Vec<String>,
    /// For --path: a ZooKeeper login, as digest:USER:PASSWORD
    #[arg(long, value_name = "LOGIN", requires = "path")]
    auth: Vec<String>,
    /// Check the configuration and the files that it names, then exit
    #[arg(long)]
    check: bool,
    /// Only print what the kernel would be told: rules for packets, addresses
    #[arg(long, conflicts_with = "check")]
    dry_run: bool,
    /// Threads that serve requests [default: one for each processor]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=512))]
    threads: Option<u16>,
    #[command(flatten)]
    connect: Connect,
}

fn parse<T: FromArgMatches>(matches: &ArgMatches) -> Result<T, Failed> {
    T::from_arg_matches(matches).map_err(|error| Failed::new(Exit::Usage, error.to_string()))
}

fn run(matches: &ArgMatches, _: &dyn Remote) -> Done {
    let args: Args = parse(matches)?;
    let run = &args.run;
    match (&args.verb, &run.config, &run.key, &run.path) {
        (Some(Verb::Spread(spread)), ..) => spread::run(spread),
        (Some(Verb::Accept(accept)), ..) => accept.run(),
        (None, Some(path), ..) => run.source(&File(path.clone())),
        (None, None, Some(key), _) => run.source(&Stored::key(run.connect.client(0)?, key)),
        (None, None, None, Some(path)) => {
            let timeout = run.connect.options(0)?.timeout;
            run.source(&Stored::path(tree::Connect::new(&run.zookeeper, &run.auth, timeout), path))
        }
        (None, None, None, None) => Err(Failed::new(Exit::Usage, "there is nothing to run")
            .help("name a configuration: underpin balance --config FILE")),
    }
}

impl Accept {
    fn run(&self) -> Done {
        Tape::new(true).install(Level::INFO);
        let (stop, stopped) = channel();
        signals::watch(stop, Hangups::Stop, || ())?;
        let accepting = Accepting::start(self.address).map_err(|why| Failed::new(Exit::No, why))?;
        tracing::info!("taking packets for {}", self.address);
        // The sender lives in a thread that never ends: this is a signal.
        let _ = stopped.recv();
        drop(accepting);
        Ok(())
    }
}

impl Run {
    fn source(&self, source: &impl Source) -> Done {
        let failed =
            |error: std::io::Error| Failed::new(Exit::No, format!("cannot start: {error}"));
        let threads = self.threads.map(usize::from);
        let threads = threads.or_else(|| std::thread::available_parallelism().ok().map(Into::into));
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(threads.unwrap_or(1))
            .thread_name("balance")
            .enable_all()
            .build()
            .map_err(failed)?;
        let text = runtime.block_on(source.read()).map_err(|why| Failed::new(Exit::No, why))?;
        let wrong = |why: String| Failed::new(Exit::Usage, format!("{}: {why}", source.name()));
        let config = Config::parse(&text).map_err(wrong)?;
        if self.check {
            crate::check(&config).map_err(wrong)?;
            return put("the configuration is right");
        }
        if self.dry_run {
            let registry = Registry::default();
            registry.define(&config.service);
            let rules = crate::packet_rules(&config.packets, &registry).map_err(wrong)?;
            let addresses = config.address.iter().map(crate::address_plan);
            let all: Vec<String> =
                std::iter::once(rules.trim_end().to_owned()).chain(addresses).collect();
            return put(all.join("\n").trim());
        }
        Tape::new(true).install(Level::INFO);
        descriptors::raise();
        let cluster: Option<Arc<dyn Cluster>> = match self.connect.options(0) {
            Ok(options) => Some(Arc::new(Shared::new(options))),
            Err(failed) if config.needs_cluster() => return Err(failed),
            Err(_) => None,
        };
        let (stop, stopped) = channel();
        signals::watch(stop, Hangups::AsInherited, || ())?;
        runtime.block_on(async {
            let mut hangups = signal(SignalKind::hangup()).map_err(failed)?;
            let reload = Notify::new();
            let reloading = async {
                while hangups.recv().await.is_some() {
                    reload.notify_one();
                }
            };
            let started = Balance::start_beside(config, cluster).await;
            let mut balance = started.map_err(|why| Failed::new(Exit::No, why))?;
            tracing::info!("{} is up", source.name());
            let asked = tokio::task::spawn_blocking(move || stopped.recv());
            tokio::select! {
                () = balance.follow(source, text, &reload) => {}
                () = reloading => {}
                _ = asked => {}
            }
            tracing::info!(
                "asked to stop: open connections have {} s to finish",
                PATIENCE.as_secs()
            );
            balance.stop(PATIENCE).await;
            Ok(())
        })
    }
}
