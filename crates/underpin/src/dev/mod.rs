//! `underpin dev`: a whole cluster in this process, for a first look and for tests of software that
//! uses one.
//!
//! The nodes are real: each has its data directory, its log, its sockets, and talks to the others
//! over them; only the process is shared. So killing one (`k`) shows what an outage is like, and
//! healing it (`h`) what a recovery is.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `cluster`, `place`, `ports` | the nodes, their data and their ports |
//! | `listen` | `--listen`: the advertised address and the password |
//! | `card`, `events`, `keys` | what a person sees and presses |
//! | `init/` | `--init` and `--database` |
//! | `command`, `signals` | `-- COMMAND` |
//! | `programs`, `environment` | the processes of both, and their variables |
//! | `control`, `links` | `--control`: faults for a test |

mod card;
mod cluster;
mod command;
mod control;
mod environment;
mod events;
mod init;
mod keys;
mod links;
mod listen;
mod place;
mod ports;
mod programs;
mod signals;
mod temporary;

pub use temporary::with_temporary_node;

use crate::cli::Done;
use crate::logs::Tape;
use crate::report::{Failed, put, say};
use crate::signals::Hangups;
use card::KEYS;
use clap::builder::{ArgPredicate, NonEmptyStringValueParser};
use cluster::Cluster;
use host::memory;
use init::{Init, Unfinished};
use keys::Keys;
use programs::Programs;
use rustix::process::Signal;
use std::ffi::OsString;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Run a cluster in this process, for a first look and for tests
///
/// Its data is temporary unless --data names a folder; a later start on the same folder goes on
/// with what is there. It listens on loopback unless --listen names another address.
///
/// With a command, the cluster uses free ports and lives as long as that command. The command finds
/// it through REDIS_URL, DATABASE_URL, KAFKA_BOOTSTRAP_SERVERS, AWS_ENDPOINT_URL and other
/// variables, and `underpin dev` exits with the command's exit code.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Keep the data in this folder
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// How many nodes [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: Option<u64>,
    /// Set the cluster up before it is ready: from a file for `underpin apply`, or from a folder's
    /// *.apply.toml, *.sql and *.sh files in the order of their names
    #[arg(long, value_name = "PATH")]
    init: Option<PathBuf>,
    /// Create this SQL database, for DATABASE_URL and the files of --init [default: dev, with a
    /// command, --init or --control]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    database: Option<String>,
    /// The IP address to listen on, such as 0.0.0.0. Off loopback, every client must log in
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1", value_parser = listen::ip)]
    listen: IpAddr,
    /// The name or address under which clients reach this machine; Kafka's clients are sent there
    /// [default: that of --listen, or for 0.0.0.0 this machine's address]
    #[arg(long, value_name = "HOST", value_parser = listen::host_name)]
    advertise: Option<String>,
    /// Redis clients connect here and on the next ports; busy ones are replaced by free ones, and 0
    /// asks for free ones
    #[arg(long, value_name = "PORT", default_value_t = 6379)]
    #[arg(default_value_ifs = for_programs("0"))]
    resp_port: u16,
    /// ZooKeeper's clients connect here and on the next ports
    #[arg(long, value_name = "PORT", default_value_t = 2181)]
    #[arg(default_value_ifs = for_programs("0"))]
    zookeeper_port: u16,
    /// Health and metrics, the first node's here and the others' on the next ports
    #[arg(long, value_name = "PORT", default_value_t = 7480)]
    #[arg(default_value_ifs = for_programs("0"))]
    http_port: u16,
    #[command(flatten)]
    service_ports: ports::ServicePorts,
    /// The password that clients must log in with [default: none on loopback; otherwise
    /// UNDERPIN_PASSWORD, or a random one that is printed]
    #[arg(long)]
    password: Option<String>,
    /// Print one JSON object once it is ready, for programs
    #[arg(long)]
    json: bool,
    /// Like --json, but use free ports, and read the commands `kill NODE`, `cut NODE NODE`, `heal`
    /// and `status` from standard input until it ends
    #[arg(long)]
    control: bool,
    /// How much is logged; only errors with a command or --control
    #[arg(long, value_name = "LEVEL", default_value = "info")]
    #[arg(default_value_ifs = for_programs("error"))]
    log: tracing::Level,
    /// The command to run, with its arguments
    #[arg(last = true, conflicts_with_all = ["json", "control"])]
    command: Vec<OsString>,
}

impl Args {
    /// The database to create, if there is a use for one.
    fn database(&self) -> Option<&str> {
        let is_needed = self.init.is_some() || self.control || !self.command.is_empty();
        self.database.as_deref().or(is_needed.then_some("dev"))
    }
}

/// Another default for a flag, if the cluster belongs to one program.
fn for_programs(value: &'static str) -> [(&'static str, ArgPredicate, Option<&'static str>); 2] {
    let control = ArgPredicate::Equals("true".into());
    [("command", ArgPredicate::IsPresent, Some(value)), ("control", control, Some(value))]
}

/// Why the main thread wakes.
enum Event {
    Signal(Signal),
    /// A signal from the terminal, which a running command has got too.
    Typed(Signal),
    Key(u8),
    /// A command of `--control`.
    Line(String),
}

/// How often the nodes are looked at for events.
const LOOK: Duration = Duration::from_millis(50);

/// Runs it until it is told to stop, or until its command ends.
pub fn run(args: &Args) -> Done {
    match exit_code(args)? {
        0 => Ok(()),
        code => std::process::exit(code),
    }
}

/// Runs it, and cleans up on every way out.
fn exit_code(args: &Args) -> Result<i32, Failed> {
    let started = Instant::now();
    let init = Init::plan(args)?;
    let has_command = !args.command.is_empty();
    let keys_wanted = !args.json && !args.control && !has_command && Keys::present();
    // On a terminal logs wait for `l`; anywhere else they are all that anyone will see.
    let tape = Tape::new(!keys_wanted && !args.json);
    tape.install(args.log);
    memory::look_after()?;
    resources::tasks::catch_panics();
    let (events_in, events) = channel();
    if has_command {
        signals::watch(events_in.clone())?;
    } else {
        // Without a terminal whoever started this may want it to stay when they leave (nohup).
        let hangups = if keys_wanted { Hangups::Stop } else { Hangups::AsInherited };
        crate::signals::watch(events_in.clone(), hangups, || Event::Signal(Signal::TERM))?;
    }

    let mut cluster = Cluster::start(args)?;
    cluster.await_ready()?;
    let programs = args.database().map(|it| Programs::new(cluster.environment(it))).transpose()?;
    if let Some((init, programs)) = init.as_ref().zip(programs.as_ref()) {
        if cluster.is_new() && args.init.is_some() {
            cluster.await_version();
        }
        match init.run(cluster.is_new(), programs, &events) {
            Ok(()) => cluster.finish_setup()?,
            Err(Unfinished::Failed(failed)) => return Err(failed),
            Err(Unfinished::Stopped(signal)) => return Ok(128 + signal.as_raw()),
        }
        if has_command {
            return Ok(command::run(&args.command, programs, &events));
        }
    }
    let card = cluster.card(started.elapsed(), keys_wanted);
    put(&match args.database() {
        Some(database) if args.control => control::greeting(&card, database).to_string(),
        _ if args.json => card.json().to_string(),
        _ => card.text(),
    })?;
    if args.control {
        control::read(events_in.clone());
    }
    let keys = if keys_wanted { Keys::read(events_in, Event::Key) } else { None };
    serve(&mut cluster, &tape, &events)?;
    drop((keys, programs));
    say(&cluster.stop());
    Ok(0)
}

/// Obeys keys and commands until it is told to stop.
fn serve(cluster: &mut Cluster, tape: &Tape, events: &Receiver<Event>) -> Done {
    loop {
        match events.recv_timeout(LOOK) {
            Ok(Event::Signal(_) | Event::Typed(_)) => return Ok(()),
            // With caps lock on they mean the same.
            Ok(Event::Key(key)) => match key.to_ascii_lowercase() {
                b'q' => return Ok(()),
                b'k' => told(cluster.kill_leader()),
                b'h' => told(cluster.heal()),
                b'l' => say(match tape.toggle(20) {
                    true => "logs are on; l turns them off",
                    false => "logs are off",
                }),
                b'?' => say(KEYS),
                key if key.is_ascii_graphic() => {
                    say(&format!("{} does nothing here: {KEYS}", char::from(key)));
                }
                _ => {}
            },
            Ok(Event::Line(line)) => put(&control::answer(cluster, &line).to_string())?,
            Err(RecvTimeoutError::Timeout) => {}
            // The signals' thread holds the other end for as long as we live.
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
        programs::reap(None);
        told(cluster.look());
    }
}

/// Says what happened, each line with the time.
fn told(lines: Vec<String>) {
    for line in lines {
        say(&format!("{}  {line}", time_of_day(SystemTime::now())));
    }
}

/// The time in UTC, as the log has it: `14:02:07Z`.
fn time_of_day(now: SystemTime) -> String {
    let seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() % 86_400;
    format!("{:02}:{:02}:{:02}Z", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}
