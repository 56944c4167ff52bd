//! `underpin server`: one or several nodes in the foreground, until they are told to stop.

mod group;
mod zones;

use crate::cli::Done;
use crate::config::{Address, Config, Tls};
use crate::config_command::Files;
use crate::logs::Tape;
use crate::report::{Exit, Failed};
use crate::signals::{self, Hangups};
use crate::traces;
use gateway::zookeeper;
use group::{Event, Group};
use host::descriptors::Connections;
use host::local::Setup;
use host::memory;
use host::services::Threads;
use host::tls::{self, peers};
use resources::tasks;
use runtime::{Bind, ClockTest};
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc::channel;

/// Run a node
///
/// The data directory must have been created by `underpin format`. The server never creates one, so
/// that a wrong path cannot start an empty node. On SIGTERM or Ctrl-C, it hands its leaderships
/// over and stops.
///
/// With several configuration files, it runs all their nodes in this process, to use more cores.
/// Nodes without a zone then get their host as their zone, so that the replicas of a shard are kept
/// on different machines.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    files: Files,
    /// For tests: the wall clock is off by so many milliseconds
    #[arg(long, hide = true, default_value_t = 0, allow_negative_numbers = true)]
    test_clock_offset_ms: i64,
    /// For tests: the wall clock runs too fast by so many parts per million
    #[arg(long, hide = true, default_value_t = 0, allow_negative_numbers = true)]
    test_clock_rate_ppm: i64,
    /// For tests: the monotonic clock runs too fast by so many parts per million
    #[arg(long, hide = true, default_value_t = 0, allow_negative_numbers = true)]
    test_clock_mono_ppm: i64,
    /// For tests: a file in this directory makes the task or the listener with its name panic
    #[arg(long, hide = true)]
    test_panics: Option<std::path::PathBuf>,
}

/// Runs it.
pub fn run(args: &Args) -> Done {
    let configs = args.files.configs()?;
    let most_verbose = configs.iter().map(|config| config.log_level).max();
    Tape::new(true).install(most_verbose.expect("there is at least one file"));
    for warning in configs.iter().flat_map(Config::warnings) {
        tracing::warn!("{warning}");
    }
    let clock = ClockTest {
        offset_ms: args.test_clock_offset_ms,
        rate_ppm: args.test_clock_rate_ppm,
        mono_ppm: args.test_clock_mono_ppm,
    };
    memory::look_after()?;
    tasks::catch_panics();
    args.test_panics.clone().into_iter().for_each(tasks::inject_panics_from);
    let (events_in, events) = channel();
    signals::watch(events_in.clone(), Hangups::AsInherited, || Event::Signal)?;
    let threads = Threads::start()?;
    let nodes = configs.len() as u64;
    let connections = Connections::of_process(nodes, crate::services::ALL);
    let setups = configs.iter().map(|config| setup(config, nodes, &threads, &connections, clock));
    let group = Group::start(setups.collect::<Result<_, Failed>>()?, &events_in)?;
    for (config, cluster) in configs.iter().zip(group.clusters()) {
        crate::lockout::warn_if_locked_out(config, cluster);
        tracing::info!(
            node = %config.node,
            resp = %config.resp,
            zookeeper = %config.zookeeper,
            peer = %config.peer,
            http = %config.http,
            "version {} is up",
            env!("CARGO_PKG_VERSION"),
        );
    }
    if configs.len() > 1 {
        threads.handle().spawn(zones::assign(group.clusters()));
    }
    group.run(&events)
}

fn tls_setup(tls: &Tls, config: &Config) -> Result<tls::Setup, Failed> {
    // Unusable files should stop the server before it joins its cluster.
    tls.files.acceptors().map_err(no_tls)?;
    let options = tls::Options {
        keepalive_s: config.number("limits.keepalive_s"),
        names_users: tls.names_users,
    };
    let listeners = tls.listeners.iter().map(|(name, at)| Ok((*name, resolve(at)?)));
    let listeners = listeners.collect::<Result<_, Failed>>()?;
    Ok(tls::Setup { files: tls.files.clone(), listeners, options })
}

fn no_tls(why: String) -> Failed {
    Failed::new(Exit::Usage, format!("TLS: {why}"))
}

/// What one of the `nodes` nodes of this process is started with.
fn setup(
    config: &Config,
    nodes: u64,
    threads: &Threads,
    connections: &Connections,
    clock: ClockTest,
) -> Result<Setup, Failed> {
    let peer_tls = config.peer_tls.as_ref().map(|tls| peers::start(&tls.files, tls.required));
    let traces = config.collector.clone().map(|collector| traces::start(collector, config.node));
    let traces = traces.transpose();
    let traces =
        traces.map_err(|error| Failed::new(Exit::No, format!("starting a thread: {error}")))?;
    let listeners = config.listeners.iter().chain([(&"http", &config.http)]);
    let listeners = listeners.map(|(name, at)| Ok((*name, Bind::Address(resolve(at)?))));
    Ok(Setup {
        data: config.data.clone(),
        resp: Bind::Address(resolve(&config.resp)?),
        zookeeper: Bind::Address(resolve(&config.zookeeper)?),
        peer: Bind::Address(resolve(&config.peer)?),
        listeners: listeners.collect::<Result<_, Failed>>()?,
        tls: config.tls.as_ref().map(|tls| tls_setup(tls, config)).transpose()?,
        advertised: config.advertised.clone(),
        dev: false,
        declarations: crate::services::ALL,
        settings: crate::tuning::settings(config, nodes),
        peers: config.peers.iter().map(|(node, peer)| (*node, peer.to_string())).collect(),
        client_address: config.resp_advertised.as_ref().map(Address::to_string).unwrap_or_default(),
        secret: config.secret.clone(),
        peer_tls: peer_tls.transpose().map_err(no_tls)?,
        password: config.password.clone(),
        login_required: config.login_required,
        security: config.security.clone(),
        audit: config.audit.clone(),
        certificates: (config.tls.iter().map(|tls| &tls.files))
            .chain(config.peer_tls.iter().map(|tls| &tls.files))
            .flat_map(|files| [&files.certificate].into_iter().chain(&files.client_ca).cloned())
            .collect(),
        traces,
        tree: zookeeper(config),
        tuning: crate::tuning::among(config, nodes),
        connections: connections.clone(),
        threads: threads.clone(),
        clock,
    })
}

fn zookeeper(config: &Config) -> zookeeper::Options {
    let mut options = zookeeper::Options {
        super_digest: config.zookeeper_super.clone(),
        passwords: config.zookeeper_users.clone(),
        is_open_to_anyone: config.zookeeper_open_to_anyone,
        names: config.zookeeper_names,
        ..zookeeper::Options::default()
    };
    if config.zookeeper_words {
        options.words = vec!["*".into()];
    }
    options
}

fn resolve(address: &Address) -> Result<SocketAddr, Failed> {
    let found = (address.host.as_str(), address.port).to_socket_addrs();
    let found = found.ok().and_then(|mut found| found.next());
    found.ok_or_else(|| {
        Failed::new(Exit::Usage, format!("`{}` is not an address of this machine", address.host))
            .help("listen on an IP address, such as 127.0.0.1 or 0.0.0.0")
    })
}
