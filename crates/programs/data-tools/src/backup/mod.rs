//! `underpin backup` and `underpin restore`: a whole cluster in one file, while it goes on working.
//!
//! The file has every key of every database and bucket, functions, namespaces of ids, users,
//! [`settings`] and the tree, as of one [`cut`]; only [`buckets`] without a leader are read afterwards. Services add what
//! they keep outside of buckets through their [`Hooks`]. [`file`] says how it is written. A
//! [`restore`](mod@restore) first compares it with the cluster ([`merge`]), and then stores it in its
//! [`target`], or [`only`] one thing of it, and raises its [`counters`].

mod absent;
mod batches;
pub(crate) mod buckets;
mod cipher;
pub(crate) mod claim;
pub(crate) mod clock;
mod concurrent;
pub(crate) mod counters;
pub(crate) mod cut;
pub(crate) mod file;
pub(crate) mod functions;
pub(crate) mod hooks;
pub(crate) mod ids;
pub(crate) mod journal;
pub(crate) mod keys;
mod leaderless;
pub(crate) mod lease;
mod leftovers;
pub(crate) mod merge;
pub(crate) mod mirror;
mod once;
mod only;
mod only_keys;
mod paused;
pub(crate) mod refusals;
mod remainder;
mod restore;
pub(crate) mod resume;
pub(crate) mod rows;
pub(crate) mod secrets;
pub(crate) mod settings;
pub(crate) mod sliced;
mod snapshot;
pub(crate) mod snapshot_read;
pub(crate) mod target;
pub(crate) mod tree;
pub(crate) mod tree_restore;
mod tree_stats;
pub(crate) mod users;

use crate::archive::secret::Secret;
pub(crate) use claim::transact;
use client::{Client, Command, Options};
pub(crate) use clock::now_ms;
use cmdline::Done;
use cmdline::connect::{Connect, listener_port};
use cmdline::progress::Progress;
use file::{Bucket, Input, Output, Part, Totals};
pub(crate) use file::{Key, STRING};
pub(crate) use functions::libraries;
pub use hooks::Hooks;
pub(crate) use keys::{DATABASES, Sink, any as has_keys};
use kit::cli::report::{Exit, Failed, put, say};
pub use only::{Only, StartNode};
pub use restore::restore;
pub use resume::{Resume, resume};
pub use settings::Replicas;
use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The least time that a request gets. An election may take its time; a backup need not end for it.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// Save the whole cluster to a file: databases, buckets, services, ids, users and the tree
///
/// The cluster keeps serving. An older backup of the same name stays until the new one is whole.
/// `underpin restore FILE --check` reads a backup over. The file holds the hashes of all passwords,
/// so only its owner may read it.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The backup file to write, or - for stdout
    file: PathBuf,
    /// A file with at least 32 random bytes, with which the backup is encrypted
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Store a backup's content in a cluster that has none yet, or one thing of it in any cluster
///
/// The whole file is read over before anything is stored. If the restore is interrupted, the same
/// command continues it.
#[derive(Debug, clap::Args)]
pub struct Restore {
    /// The backup file to read, or - for stdin
    file: PathBuf,
    /// Verify the backup and list its contents, without restoring it. This needs no cluster
    #[arg(long)]
    check: bool,
    /// Restore into a cluster that has data. Items in the backup replace those with the same name,
    /// and all others are kept. The restore is refused if both the backup and the cluster have SQL
    /// data, schemas or jobs
    #[arg(long, conflicts_with = "only")]
    merge: bool,
    /// The file with which the backup was encrypted
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    #[arg(skip)]
    secret: std::cell::OnceCell<Secret>,
    /// Leave out access keys and the passwords of replication sources, as is needed if the cluster
    /// lacks the key that has sealed them
    #[arg(long, conflicts_with = "only")]
    without_secrets: bool,
    #[command(flatten)]
    margin: counters::Margin,
    #[command(flatten)]
    only: Only,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// How a cluster's content is reached.
#[derive(Debug, clap::Args)]
pub(crate) struct ConnectArgs {
    /// Leave the coordination tree out
    #[arg(long)]
    without_tree: bool,
    /// Leave users out
    #[arg(long)]
    pub without_users: bool,
    #[command(flatten)]
    connect: Connect,
    /// A node's address for ZooKeeper clients. Use commas for several nodes [default:
    /// UNDERPIN_ZOOKEEPER, or the HTTP port, or else the port that the endpoint reports]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    zookeeper: Vec<String>,
    /// A ZooKeeper login that may read and write every znode, such as digest:super:PASSWORD
    #[arg(long, value_name = "LOGIN")]
    auth: Vec<String>,
    /// A file with one login for --auth on each line, which keeps passwords off the command line
    #[arg(long, value_name = "FILE")]
    auth_file: Option<PathBuf>,
}

impl ConnectArgs {
    pub fn options(&self) -> Result<Options, Failed> {
        let options = self.connect.options(0)?;
        Ok(Options { timeout: options.timeout.max(PATIENCE), ..options })
    }

    /// The same for a command that may also save a closed cluster.
    pub fn reading_options(&self) -> Result<Options, Failed> {
        Ok(Options { name: Some(wire::visitor::MAINTENANCE.into()), ..self.options()? })
    }

    /// The flags with which another command reaches the same cluster.
    pub fn flags(&self) -> String {
        self.connect.flags()
    }

    pub fn tree(&self, options: &Options) -> Result<Option<tree::Access>, Failed> {
        if self.without_tree {
            return Ok(None);
        }
        let cluster = cluster_id(&mut Client::new(options.clone()))?;
        let mut endpoints = self.zookeeper.clone();
        if endpoints.is_empty() {
            let variable = std::env::var("UNDERPIN_ZOOKEEPER").unwrap_or_default();
            let named = variable.split(',').map(str::trim).filter(|name| !name.is_empty());
            endpoints = named.map(str::to_owned).collect();
        }
        let is_upgraded = endpoints.is_empty() && matches!(tree::upgrade(options), Ok(Some(_)));
        if endpoints.is_empty() && !is_upgraded {
            let at = |endpoint: &str, port: u16| {
                let endpoint = endpoint.trim_start_matches("rediss://");
                format!("{}:{port}", endpoint.rsplit_once(':').map_or(endpoint, |(host, _)| host))
            };
            let ask = |endpoint: &String| {
                let (endpoints, timeout) = (vec![endpoint.clone()], self.connect.timeout());
                let mut client = Client::new(Options { endpoints, timeout, ..options.clone() });
                match listener_port(&mut client, "zookeeper") {
                    Err(Failed { exit: Exit::Unavailable, .. }) => None,
                    port => Some(at(endpoint, port.ok().flatten().unwrap_or(2181))),
                }
            };
            endpoints = options
                .endpoints
                .iter()
                .filter(|it| !options.is_silent(it))
                .filter_map(ask)
                .collect();
            endpoints.dedup();
        }
        let mut proofs = self.auth.clone();
        if let Some(path) = &self.auth_file {
            let text =
                cmdline::text::read(path).map_err(|error| Failed::file("read", path, &error))?;
            proofs.extend(text.lines().filter(|line| !line.is_empty()).map(str::to_owned));
        }
        let through_http = is_upgraded.then(|| options.clone());
        let tree_access =
            tree::Access { through_http, endpoints, proofs, timeout: options.timeout };
        tree_access.check_cluster(&cluster)?;
        Ok(Some(tree_access))
    }
}

fn written(error: io::Error) -> Failed {
    match error.kind() {
        io::ErrorKind::BrokenPipe => Failed::silent(Exit::No),
        _ => Failed::new(Exit::No, format!("cannot write the backup: {error}")),
    }
}

/// Writes a backup.
pub fn run(args: &Args, hooks: &Hooks) -> Done {
    let secret = args.key_file.as_deref().map(Secret::read).transpose()?;
    if secret.as_ref().is_some_and(Secret::is_weak) {
        return Err(Failed::new(Exit::Usage, "the key file is mostly white space")
            .help("make one: openssl rand -hex 32 > FILE"));
    }
    let options = args.connect.reading_options()?;
    crate::archive::standby::refuse_standby(&options)?;
    let mut client = Client::new(options.clone());
    // A restore compares the backup's time with its own cluster's. A user may lack the right to ask.
    drop(clock::follow(&mut client));
    let (began_ms, head) = (now_ms(), head(&mut client)?);
    let conclude = |saved: keys::Saved| saved.whole().map(|()| note_time(&options, began_ms));
    if args.file == Path::new("-") {
        if io::stdout().is_terminal() {
            return Err(Failed::new(
                Exit::Usage,
                "a backup is binary, and is not written to a terminal",
            )
            .help("name a file, or use a pipe: underpin backup - | zstd > FILE"));
        }
        let stdout = io::stdout().as_fd().try_clone_to_owned().map_err(written)?;
        let stdout = File::from(stdout);
        // The shell creates the file of `backup - > FILE` with its own permissions.
        if stdout.metadata().is_ok_and(|facts| facts.is_file())
            && let Err(error) = stdout.set_permissions(Permissions::from_mode(0o600))
        {
            say(&format!("warning: others may be able to read the backup: {error}"));
        }
        let output = Output::begin(stdout, false, secret.as_ref(), &head).map_err(written)?;
        let (totals, _, saved) = save(args, hooks, &options, output)?;
        say(&told(totals));
        return conclude(saved);
    }
    replaceable(&args.file)?;
    let mut partial = args.file.clone().into_os_string();
    partial.push(format!(".partial-{}", std::process::id()));
    let partial = Partial(PathBuf::from(partial));
    // A file that is left over would keep its permissions.
    drop(std::fs::remove_file(&partial.0));
    let file = std::fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&partial.0)
        .map_err(|error| Failed::file("write", &partial.0, &error))?;
    let output = Output::begin(file, true, secret.as_ref(), &head).map_err(written)?;
    let (totals, bytes, saved) = save(args, hooks, &options, output)?;
    let folder = args.file.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."));
    std::fs::rename(&partial.0, &args.file)
        // Its owner may be unable to read the folder.
        .and_then(|()| File::open(folder).map_or(Ok(()), |folder| folder.sync_all()))
        .map_err(|error| Failed::file("write", &args.file, &error))?;
    put(&format!("{}: {}, {} bytes", args.file.display(), told(totals), bytes))?;
    conclude(saved)
}

/// Tells the cluster of a complete backup, for `underpin status`. The backup is good without that.
fn note_time(options: &Options, began_ms: u64) {
    let set = Command::repeatable(["SET", "backup", &began_ms.to_string()]);
    let noted = buckets::open_own(options).and_then(|mut it| it.call(&set).map_err(Failed::call));
    if let Err(failed) = noted {
        say(&format!("note: `underpin status` will not show this backup: {}", failed.what));
    }
}

/// A file that is not whole yet; it goes if it never is.
struct Partial(PathBuf);

impl Drop for Partial {
    fn drop(&mut self) {
        // Once it was renamed there is none.
        drop(std::fs::remove_file(&self.0));
    }
}

/// A backup may take an older one's place, and nothing else's.
fn replaceable(path: &Path) -> Done {
    let Ok(file) = File::open(path) else { return Ok(()) };
    match Input::open(file) {
        Ok(_) => Ok(()),
        Err(why) => {
            Err(Failed::new(Exit::Conflict, format!("{} is there and {why}", path.display()))
                .help("choose another name"))
        }
    }
}

/// The id of the cluster that a client reaches.
pub(crate) fn cluster_id(client: &mut Client) -> Result<String, Failed> {
    Ok(status(client)?["cluster"].as_str().unwrap_or_default().to_owned())
}

fn status(client: &mut Client) -> Result<serde_json::Value, Failed> {
    let answer = client.call(&Command::read(["UNDERPIN.STATUS", "JSON"])).map_err(Failed::call)?;
    Ok(answer.text().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default())
}

fn head(client: &mut Client) -> Result<Part, Failed> {
    Ok(Part::Head {
        cluster: cluster_id(client)?,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        unix_ms: now_ms(),
    })
}

fn save(
    args: &Args,
    hooks: &Hooks,
    options: &Options,
    mut output: Output,
) -> Result<(Totals, u64, keys::Saved), Failed> {
    let tree = args.connect.tree(options)?.map(mirror::Mirror::new);
    let saved = snapshot::save(options, hooks, (tree, !args.connect.without_users), &mut output)?;
    let bytes = output.bytes();
    Ok((output.finish().map_err(written)?, bytes, saved))
}

/// Copies the keys of all databases, as of one moment.
pub(crate) fn save_keys<S: Sink>(options: &Options, output: &mut S) -> Result<keys::Saved, Failed> {
    let mut progress = Progress::new("saved", None);
    let saved = keys::save(options, output, &mut progress)?;
    progress.finish();
    Ok(saved)
}

fn told(totals: Totals) -> String {
    let Totals { buckets, keys, namespaces, nodes } = totals;
    let more = |count: u64| if count == 1 { "" } else { "s" };
    let made = match buckets {
        0 => String::new(),
        _ => format!("{buckets} bucket{}, ", more(buckets)),
    };
    format!(
        "{made}{keys} key{}, {namespaces} namespace{} of ids, {nodes} node{} of the tree",
        more(keys),
        more(namespaces),
        more(nodes),
    )
}

/// What a restore writes with.
pub(crate) struct Writing {
    options: Options,
    /// Buckets that were made, by their numbers in the backup.
    pub buckets: BTreeMap<u32, Bucket>,
    /// The database or bucket that was written last, and its client.
    client: Option<(u32, Client)>,
    /// The collection whose slices are being stored.
    sliced: Option<sliced::Sliced>,
    /// The large collections that an interrupted restore has begun, and this one has not reached.
    begun: std::collections::BTreeSet<base::Bytes>,
    /// Set if clients may be using the keys, so that no write may be carried out twice.
    in_use: Option<once::InUse>,
}

impl Writing {
    pub fn new(options: Options) -> Writing {
        let (buckets, client, sliced, begun, in_use) = Default::default();
        Writing { options, buckets, client, sliced, begun, in_use }
    }
}
