//! `underpin mount`: a bucket or a prefix as a directory, through FUSE.
//!
//! A file is an object, and a directory is a prefix or an empty object whose key ends in `/`. Reads
//! fetch ranges. Writes go to a temporary file, which replaces the object when the file is closed
//! or synced, unless another client has changed the object meanwhile.
//!
//! | module | what it does |
//! | --- | --- |
//! | `fuse` | turns the kernel's requests into calls of the tree |
//! | `workers` | the threads that carry them out |
//! | `tree` | inodes, names and open handles, and which requests may run together |
//! | `kept` | keeps open files readable after their objects are gone |
//! | `posix` | kinds, modes, owners and times as metadata |
//! | `staged` | the local copy of a file that is being written |
//! | `locks`, `waiters` | file locks, also between mounts, and the programs that wait for them |
//! | `leases` | what the mount holds in the cluster for its locks and for the names of new files |
//! | `process` | who has sent a request |

mod fuse;
mod kept;
mod leases;
mod locks;
mod posix;
mod process;
mod staged;
mod tree;
mod waiters;
mod workers;

use crate::{Client, Url};
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser};
use fuser::{Config, MountOption, Session, SessionACL, SessionUnmounter};
use kit::cli::report::{self, Exit, Failed};
use kit::cli::{Command, Remote};
use leases::{Leases, Purpose};
use locks::Locks;
use posix::{Access, Kind};
use rustix::process::{getgid, getuid};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// The command's declaration.
pub const MOUNT: Command = Command { grammar: Mount::command, connects: true, run };

/// The name under which the system lists these mounts.
const FILE_SYSTEM: &str = "underpin";

/// Show an S3 bucket as a directory, until Ctrl-C or until it is unmounted
#[derive(Debug, Parser)]
#[command(name = "mount")]
struct Mount {
    /// s3://BUCKET or s3://BUCKET/PREFIX
    url: Url,
    /// An existing directory
    directory: PathBuf,
    /// Refuse all changes
    #[arg(long)]
    read_only: bool,
    /// Let all users of this machine read and write with your login
    #[arg(long)]
    allow_other: bool,
    /// For how long this mount keeps its file locks if it dies or cannot reach the cluster
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=3_600))]
    lock_lease: u64,
}

/// The directories of this machine on which a bucket is mounted.
pub fn mount_points() -> Vec<PathBuf> {
    let mounts = std::fs::read("/proc/self/mounts").unwrap_or_default();
    let point = |line: &str| {
        let escaped = line.strip_prefix(FILE_SYSTEM)?.strip_prefix(' ')?.split(' ').next()?;
        let escapes = [(r"\040", " "), (r"\011", "\t"), (r"\012", "\n"), (r"\134", r"\")];
        Some(escapes.iter().fold(escaped.to_owned(), |it, (from, to)| it.replace(from, to)).into())
    };
    String::from_utf8_lossy(&mounts).lines().filter_map(point).collect()
}

fn run(matches: &ArgMatches, remote: &dyn Remote) -> Result<(), Failed> {
    let args = Mount::from_arg_matches(matches);
    let args = args.map_err(|error| Failed::new(Exit::Usage, error.to_string()))?;
    let (client, root) = (Client::new(remote.session()?), args.url.join(""));
    // A wrong bucket or login should fail here, and not in the first program that uses the mount.
    client.first_keys(&root)?;
    let failed = |error: io::Error| Failed::file("mount", &args.directory, &error);
    if !args.directory.metadata().map_err(failed)?.is_dir() {
        return Err(failed(io::ErrorKind::NotADirectory.into()));
    }
    let mut config = Config::default();
    config.mount_options = vec![MountOption::FSName(FILE_SYSTEM.into()), MountOption::NoAtime];
    // The kernel enforces modes. Whoever can write to the bucket can set any of them.
    config.mount_options.extend([MountOption::DefaultPermissions, MountOption::NoSuid]);
    config.mount_options.extend(args.read_only.then_some(MountOption::RO));
    config.acl = if args.allow_other { SessionACL::All } else { SessionACL::Owner };
    let mode = if args.allow_other { 0o666 } else { 0o644 };
    let defaults =
        Access { kind: Kind::File, mode, user: getuid().as_raw(), group: getgid().as_raw() };
    let ttl = Duration::from_secs(args.lock_lease);
    let [leases, reservations] = [Purpose::Lock, Purpose::Reservation]
        .map(|purpose| Arc::new(Leases::new(client.clone(), purpose, ttl)));
    let checked = Arc::clone(&leases);
    let pins = kept::Pins::start(client.clone());
    let client = client.guarded(Arc::new(move || checked.check()));
    let shared = Arc::new(tree::Shared::new(
        client,
        Arc::clone(&pins),
        Arc::clone(&reservations),
        root,
        defaults,
    ));
    let (sender, events) = mpsc::channel();
    let files = fuse::Files::new(Arc::clone(&shared), sender);
    let needs = |error| failed(error).help("mounting needs /dev/fuse and the package fuse3");
    let mut session = Session::new(files, &args.directory, &config).map_err(needs)?;
    unmount_on_signal(session.unmount_callable()).map_err(failed)?;
    let kernel = session.notifier();
    let (tree, locks) = (Arc::clone(&shared), Locks::new(Arc::clone(&leases)));
    let waiters = std::thread::spawn(move || waiters::serve(&tree, locks, &events, &kernel));
    for renewed in [&leases, &reservations].map(Arc::clone) {
        std::thread::spawn(move || renewed.keep_renewing());
    }
    report::say(&format!("{} is mounted on {}", args.url, args.directory.display()));
    let ended = session.run().map_err(failed);
    // Files that were closed last may still be uploading.
    drop(waiters.join());
    shared.wait_until_idle();
    leases.release_all();
    reservations.release_all();
    pins.end_all();
    ended
}

fn unmount_on_signal(mut unmounter: SessionUnmounter) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let entered = runtime.enter();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    drop(entered);
    let mut wait = move || {
        runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        });
    };
    std::thread::spawn(move || {
        wait();
        if let Err(error) = unmounter.unmount() {
            report::say(&format!("cannot unmount: {error}"));
        }
        report::say("unmounting; a second signal ends at once and loses files that are open");
        wait();
        std::process::exit(1);
    });
    Ok(())
}
