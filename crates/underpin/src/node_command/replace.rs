//! `underpin node rebuild` and `replace`: bringing a node back whose data directory is damaged or gone.
//!
//! A node may never come back empty under its old identity: it would have forgotten votes and
//! entries that it promised to keep. So it gets a fresh directory with a fresh incarnation, and the
//! cluster is told to expect that one instead of the old. Its replicas then start as learners, which
//! promise nothing until they have caught up.

use super::stopping::{self, Step};
use crate::cli::Done;
use crate::config::Config;
use crate::config_command::From;
use crate::connect::Connect;
use crate::format::format_again;
use crate::report::{Exit, Failed, put};
use base::Incarnation;
use client::{Client, Command, Options};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use storage::directory::{self, DirectoryLock, Identity};
use storage::disk::RealDisk;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Go on even if the old directory has the last copy of some data, or a quorum needs it
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    from: From,
    #[command(flatten)]
    connect: Connect,
}

/// Takes a fresh directory for a damaged one.
pub fn rebuild(args: &Args) -> Done {
    let config = args.from.config()?;
    if is_missing(&config.data)? {
        return Err(Failed::new(
            Exit::No,
            format!("{} has nothing to rebuild", config.data.display()),
        )
        .help("for a lost disk, use `underpin node replace`"));
    }
    // Whoever holds the lock is a server that still uses the directory.
    let lock = DirectoryLock::take(&config.data)
        .map_err(|error| Failed::new(Exit::Conflict, error.to_string()))?;
    check_owner(&config)?;
    check_cluster(args, &config)?;
    check_safe(args, &config)?;
    let aside = move_aside(&config.data, "damaged")?;
    drop(lock);
    let incarnation = fresh(&config)?;
    tell(args, &config, incarnation)?;
    put(&format!("\nOnce the node has caught up, {} can be deleted.", aside.display()))
}

/// Makes a fresh directory for a lost one.
pub fn replace(args: &Args) -> Done {
    let config = args.from.config()?;
    let incarnation = match is_missing(&config.data)? {
        true => {
            check_cluster(args, &config)?;
            check_safe(args, &config)?;
            fresh(&config)?
        }
        false => match existing(args, &config)? {
            Some(incarnation) => incarnation,
            None => return rebuild(args),
        },
    };
    tell(args, &config, incarnation)
}

fn fresh(config: &Config) -> Result<Incarnation, Failed> {
    let incarnation = format_again(config)?;
    put(&format!(
        "formatted {} for {}, incarnation {incarnation}",
        config.data.display(),
        config.node
    ))?;
    Ok(incarnation)
}

/// The incarnation of a directory that an earlier try made; `None` for one that was formatted although the
/// cluster knew the node, which it will never take back.
fn existing(args: &Args, config: &Config) -> Result<Option<Incarnation>, Failed> {
    let identity = read_identity(&config.data).map_err(|why| {
        Failed::new(Exit::No, why).help("if it is damaged: `underpin node rebuild`")
    })?;
    check_owner(config)?;
    let known = known(args, config)?;
    let data = config.data.display();
    if !identity.founder {
        put(&format!("{data} is there already, incarnation {}", identity.incarnation))?;
        return Ok(Some(identity.incarnation));
    }
    if known.is_some_and(|known| known != identity.incarnation) {
        return Ok(None);
    }
    Err(Failed::new(Exit::Conflict, format!("{data} is there and belongs to the cluster"))
        .help("`underpin server` starts it; if it is damaged: `underpin node rebuild`"))
}

/// The incarnation under which the cluster knows the node, if it ever came.
fn known(args: &Args, config: &Config) -> Result<Option<Incarnation>, Failed> {
    let status = check_cluster(args, config)?;
    let mut nodes = status["nodes"].as_array().into_iter().flatten();
    let node = nodes.find(|node| node["node"].as_u64() == Some(config.node.0));
    let known = node.and_then(|node| u64::from_str_radix(node["incarnation"].as_str()?, 16).ok());
    Ok(known.filter(|known| *known != 0).map(Incarnation))
}

/// Before anything is moved: the cluster answers, and it is the node's own. Returns its status.
fn check_cluster(args: &Args, config: &Config) -> Result<Value, Failed> {
    let answer = client(args, config)?.call(&Command::read(["UNDERPIN.STATUS", "JSON"]));
    let answer = answer.map_err(|error| Failed::call(error).help("nothing was changed"))?;
    let status = answer.text().and_then(|text| serde_json::from_str(text).ok());
    let status: Value = status.unwrap_or_default();
    let seen = status["cluster"].as_str().unwrap_or("unknown");
    if seen == config.cluster.to_string() {
        return Ok(status);
    }
    let what =
        format!("the cluster that answers is {seen}, and {} is of {}", config.node, config.cluster);
    Err(Failed::new(Exit::Conflict, what)
        .help("name nodes of its own cluster with --endpoint; nothing was changed"))
}

/// Tells the cluster which incarnation to expect.
fn tell(args: &Args, config: &Config, incarnation: Incarnation) -> Done {
    let node = config.node.0.to_string();
    // Telling it the same incarnation twice changes nothing.
    let command =
        Command::repeatable(["UNDERPIN.REPLACE".to_owned(), node, incarnation.to_string()]);
    client(args, config)?.call(&command).map_err(|error| {
        Failed::call(error)
            .help("the directory is ready; tell the cluster with `underpin node replace`")
    })?;
    put(&format!("the cluster expects {} under incarnation {incarnation}", config.node))?;
    put(&format!("\nNext:  underpin server --config {}", args.from.config.display()))
}

/// Before anything is moved: the cluster can do without the old directory.
fn check_safe(args: &Args, config: &Config) -> Done {
    match args.force {
        true => Ok(()),
        false => stopping::check(&options(args, config)?, config.node.0, Step::Replace),
    }
}

fn client(args: &Args, config: &Config) -> Result<Client, Failed> {
    options(args, config).map(Client::new)
}

/// A client's options; the node's own configuration knows the password.
fn options(args: &Args, config: &Config) -> Result<Options, Failed> {
    let mut options = args.connect.options(0)?;
    options.password = options.password.or_else(|| config.password.clone());
    Ok(options)
}

/// Whose a data directory is.
pub fn read_identity(data: &Path) -> Result<Identity, String> {
    directory::read(&mut RealDisk::new(data)).map_err(|error| error.to_string())
}

/// A directory that says whose it is must be this node's. One too damaged to say is taken on trust.
fn check_owner(config: &Config) -> Done {
    match read_identity(&config.data) {
        Ok(owner) if (owner.node, owner.cluster) != (config.node, config.cluster) => {
            let data = config.data.display();
            let what = format!("{data} belongs to {} of cluster {}", owner.node, owner.cluster);
            Err(Failed::new(Exit::Conflict, what).help("correct `node.data` or `node.id`"))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

fn is_missing(data: &Path) -> Result<bool, Failed> {
    match std::fs::read_dir(data) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(Failed::file("read", data, &error)),
    }
}

/// Renames a data directory, adding the reason and the time. Returns its new path.
pub(super) fn move_aside(data: &Path, reason: &str) -> Result<PathBuf, Failed> {
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let mut name = data.as_os_str().to_owned();
    name.push(format!(".{reason}-{seconds}"));
    let aside = PathBuf::from(name);
    std::fs::rename(data, &aside).map_err(|error| Failed::file("move", data, &error))?;
    put(&format!("moved {} to {}", data.display(), aside.display()))?;
    Ok(aside)
}
