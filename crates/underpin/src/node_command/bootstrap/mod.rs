//! `underpin node bootstrap`: formats a data directory only when that is known to be safe.
//!
//! A container that starts with an empty volume is either new or has lost its data. If it formatted
//! in both cases, two nodes with lost volumes would form an empty cluster of their own. So an empty
//! node first asks all other founding nodes, and formats only if none of them can have known it.
//! While it waits, it tells them on its Redis ports that it is empty too.
//!
//! If the number of containers can change, a container is known by its peer address. The cluster
//! never gives a node's number out twice, so the number cannot be in a file that is written in advance.
//!
//! | module | what it does |
//! | --- | --- |
//! | `waiting` | answers other nodes and health checks |
//! | `survey` | asks the other nodes, and decides what to do with an empty directory |
//! | `membership` | joins, recognizes a removed node's directory, and notes the node's number |

mod membership;
mod survey;
mod waiting;

use super::read_identity;
use crate::cli::Done;
use crate::config::Config;
use crate::config_command::From;
use crate::connect::Connect;
use crate::format::{draw_incarnation, format_founder, format_joining};
use crate::report::{Exit, Failed, put, say};
use crate::signals::{self, Hangups};
use client::Options;
use std::io;
use std::path::PathBuf;
use std::sync::mpsc::channel;
use std::time::Duration;
use survey::{Role, Survey, Verdict};

/// Wait until this node has a data directory, and format one if the cluster is new
///
/// For containers: run it before `underpin server` at every start, with the addresses of all
/// founding nodes in --endpoint. If the directory exists, it does nothing. Otherwise it formats
/// one once all other nodes have answered that they never knew this node. If they did, the data was
/// lost, and it waits until you run `underpin node replace`. Meanwhile /livez succeeds and /readyz
/// fails.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Join the cluster if it has no node with this peer address, and write the node's number and
    /// its peers to FILE, as environment variables for the server. The directory of a removed node
    /// is moved aside first. --endpoint must name all nodes
    #[arg(long, value_name = "FILE")]
    member_file: Option<PathBuf>,
    /// This node is not a founding node, so it can only join
    #[arg(long, requires = "member_file")]
    join: bool,
    #[command(flatten)]
    from: From,
    #[command(flatten)]
    connect: Connect,
}

/// The time between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(500);

/// Runs the command.
pub fn run(args: &Args) -> Done {
    let config = args.from.config()?;
    if args.member_file.is_none() && has_data(&config) {
        return Ok(());
    }
    let mut options = args.connect.options(0)?;
    // A waiting node is recognized by its answer to AUTH, so there is always a password.
    options.password = Some(options.password.or(config.password.clone()).unwrap_or_default());
    membership::move_aside_if_removed(&config, &options)?;
    if !has_data(&config) {
        await_directory(args, &config, &options)?;
    }
    match (&args.member_file, read_identity(&config.data)) {
        (Some(file), Ok(identity)) => membership::write(file, identity.node, &identity.members),
        _ => Ok(()),
    }
}

fn await_directory(args: &Args, config: &Config, options: &Options) -> Done {
    // It may be process 1 of a container, which has no default action for SIGTERM.
    let (sender, stop) = channel();
    signals::watch(sender, Hangups::AsInherited, || ())?;
    waiting::answer(config)?;
    let role = match (&args.member_file, args.join) {
        (None, _) => Role::Fixed,
        (Some(_), false) => Role::Founder,
        (Some(_), true) => Role::Joiner,
    };
    // The cluster answers a repeated request to join with the same number.
    let (incarnation, mut said) = (draw_incarnation()?, String::new());
    loop {
        let survey = Survey::take(config, options);
        // `node replace` has made a directory, and has told the cluster to expect it.
        if read_identity(&config.data).is_ok_and(|it| survey.expects(it.incarnation)) {
            return Ok(());
        }
        let obstacle = match survey.verdict(config, role, incarnation) {
            Verdict::Found => {
                format_founder(config)?;
                return put(&format!("formatted {} for {}", config.data.display(), config.node));
            }
            Verdict::Join(peers) => match membership::join(config, options, incarnation, peers) {
                Ok(joined) => {
                    format_joining(&joined, incarnation)?;
                    return put(&format!("joined the cluster as {}", joined.node));
                }
                Err(failed) => format!("it has not joined yet: {}", failed.what),
            },
            Verdict::Lost { node, peers } => {
                if let Some(file) = &args.member_file {
                    membership::write(file, node, &peers)?;
                }
                format!(
                    "the cluster knows it as {node}, so its data was lost. Waiting for `underpin \
                     node replace`; if most nodes lost their data, run `underpin recover` first"
                )
            }
            Verdict::Wait(why) => why,
        };
        if obstacle != said {
            say(&format!("this node has no data: {obstacle}"));
            said = obstacle;
        }
        if stop.recv_timeout(PAUSE).is_ok() {
            return Err(Failed::new(Exit::No, "stopped before the node had a data directory"));
        }
    }
}

/// Whether the directory has anything in it. The server reports what may be wrong with that.
fn has_data(config: &Config) -> bool {
    match config.data.read_dir() {
        Ok(mut entries) => entries.next().is_some(),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}
