//! `underpin tree`: the coordination tree from a shell.

use crate::cli::Done;
use crate::kv::given;
use crate::report::{self, Failed, put, say};
use crate::table::Table;
use client::tree::{Acl, Mode, Stat, TreeClient, TreeError, code};
use cmdline::tree::{Connect, below, failed};
use std::io::Write;

/// Read and change the coordination tree, which ZooKeeper clients see
#[derive(Debug, clap::Subcommand)]
pub enum Verb {
    /// List a znode's children
    Ls(Ls),
    /// Print a znode's data
    Get(At),
    /// Set a znode's data
    Set(Set),
    /// Create a znode and print its path
    Create(Create),
    /// Delete a znode
    Rm(Rm),
    /// Print every change, as it happens
    Watch(Watch),
    /// Print a znode's metadata (stat)
    Stat(At),
    /// List the sessions that own ephemeral znodes, with those znodes
    ///
    /// The servers must allow all four-letter words: [zookeeper] words = "all".
    Sessions(Connect),
    /// List the watches on the first server that answers
    ///
    /// The servers must allow all four-letter words: [zookeeper] words = "all".
    Watches(Connect),
    /// Copy znodes from a ZooKeeper into the cluster
    Import(data_tools::tree::Import),
    /// Copy znodes from the cluster into a ZooKeeper
    Export(data_tools::tree::Export),
}

#[derive(Debug, clap::Args)]
pub struct At {
    /// The znode's path
    path: String,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Ls {
    /// The znode's path
    #[arg(default_value = "/")]
    path: String,
    /// List the paths of all descendants
    #[arg(short, long)]
    recursive: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Set {
    /// The znode's path
    path: String,
    /// The new data; - reads it from stdin
    data: String,
    /// Only if the znode has this version
    #[arg(long, default_value_t = -1, allow_negative_numbers = true)]
    version: i32,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Create {
    /// The znode's path
    path: String,
    /// The data; - reads it from stdin
    #[arg(default_value = "")]
    data: String,
    /// Append a sequence number to the name
    #[arg(long)]
    sequential: bool,
    /// Create missing parents too
    #[arg(short, long)]
    parents: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Rm {
    /// The znode's path
    path: String,
    /// Delete all descendants too
    #[arg(short, long)]
    recursive: bool,
    /// Only if the znode has this version
    #[arg(long, default_value_t = -1, allow_negative_numbers = true)]
    version: i32,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct Watch {
    /// The znode's path. Changes to its descendants are printed too
    #[arg(default_value = "/")]
    path: String,
    /// Exit after this many changes
    #[arg(long)]
    count: Option<u64>,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(verb: &Verb) -> Done {
    match verb {
        Verb::Ls(args) => list(args),
        Verb::Get(args) => get(args),
        Verb::Set(args) => set(args),
        Verb::Create(args) => create(args),
        Verb::Rm(args) => remove(args),
        Verb::Watch(args) => watch(args),
        Verb::Stat(args) => stat(args),
        Verb::Sessions(connect) => put(connect.word("dump")?.trim_end()),
        Verb::Watches(connect) => put(connect.word("wchc")?.trim_end()),
        Verb::Import(args) => data_tools::tree::import(args),
        Verb::Export(args) => data_tools::tree::export(args),
    }
}

fn list(args: &Ls) -> Done {
    let mut client = args.connect.client()?;
    if !args.recursive {
        let names = client.children(&args.path).map_err(|error| failed(&args.path, error))?;
        return names.iter().try_for_each(|name| report::list(name));
    }
    walk(&mut client, &args.path, &mut |_, path| report::list(path))
}

/// Visits a node and all below it, parents first. Nodes that go meanwhile are left out.
fn walk(
    client: &mut TreeClient,
    path: &str,
    visit: &mut dyn FnMut(&mut TreeClient, &str) -> Done,
) -> Done {
    let mut left = vec![path.to_owned()];
    while let Some(path) = left.pop() {
        let names = match client.children(&path) {
            Ok(names) => names,
            Err(TreeError::Refused(code::NO_NODE)) if !left.is_empty() => continue,
            Err(TreeError::Refused(code::NO_AUTH)) => Vec::new(),
            Err(error) => return Err(failed(&path, error)),
        };
        visit(client, &path)?;
        left.extend(names.iter().rev().map(|name| below(&path, name)));
    }
    Ok(())
}

fn get(args: &At) -> Done {
    let found = args.connect.client()?.get(&args.path);
    let (data, _) = found.map_err(|error| failed(&args.path, error))?;
    let mut out = std::io::stdout().lock();
    out.write_all(&data).and_then(|()| out.write_all(b"\n")).map_err(|error| Failed::stdout(&error))
}

fn set(args: &Set) -> Done {
    let data = given(&args.data)?;
    let stat = args.connect.client()?.set(&args.path, &data, args.version);
    let stat = stat.map_err(|error| failed(&args.path, error))?;
    put(&stat.version.to_string())
}

fn create(args: &Create) -> Done {
    let (data, mut client) = (given(&args.data)?, args.connect.client()?);
    let open = [Acl::open()];
    if args.parents {
        for (at, _) in args.path.match_indices('/').skip(1) {
            match client.create(&args.path[..at], b"", &open, Mode::Persistent) {
                Ok(_) | Err(TreeError::Refused(code::NODE_EXISTS)) => {}
                Err(error) => return Err(failed(&args.path[..at], error)),
            }
        }
    }
    let mode = if args.sequential { Mode::PersistentSequential } else { Mode::Persistent };
    match client.create(&args.path, &data, &open, mode) {
        Ok(path) => put(&path),
        Err(TreeError::Refused(code::NO_NODE)) => Err(missing(&mut client, &args.path)),
        Err(error) => Err(failed(&args.path, error)),
    }
}

/// A node can't be created since one above it is missing: the first one that is.
fn missing(client: &mut TreeClient, path: &str) -> Failed {
    let above = path.match_indices('/').skip(1).map(|(at, _)| &path[..at]);
    let missing = above.clone().find(|above| matches!(client.exists(above), Ok(None)));
    let missing = missing.or(above.last()).unwrap_or(path);
    failed(missing, TreeError::Refused(code::NO_NODE)).help("--parents creates it too")
}

fn remove(args: &Rm) -> Done {
    let mut client = args.connect.client()?;
    if args.recursive {
        let mut paths = Vec::new();
        walk(&mut client, &args.path, &mut |_, path| {
            paths.push(path.to_owned());
            Ok(())
        })?;
        for path in paths[1..].iter().rev() {
            match client.delete(path, -1) {
                Ok(()) | Err(TreeError::Refused(code::NO_NODE)) => {}
                Err(error) => return Err(failed(path, error)),
            }
        }
    }
    client.delete(&args.path, args.version).map_err(|error| failed(&args.path, error))
}

fn watch(args: &Watch) -> Done {
    let mut client = args.connect.client()?;
    client.watch(&args.path, true).map_err(|error| failed(&args.path, error))?;
    say(&format!("watching {}", args.path));
    let mut left = args.count.unwrap_or(u64::MAX);
    while left > 0 {
        let event = client.next_event().map_err(|error| failed(&args.path, error))?;
        let what = match event.what {
            1 => "created",
            2 => "deleted",
            3 => "changed",
            _ => "children",
        };
        report::list(&format!("{what:8} {}", event.path))?;
        left -= 1;
    }
    Ok(())
}

fn stat(args: &At) -> Done {
    let found = args.connect.client()?.exists(&args.path);
    let found = found.map_err(|error| failed(&args.path, error))?;
    let stat = found.ok_or_else(|| failed(&args.path, TreeError::Refused(code::NO_NODE)))?;
    let mut table = Table::new(["what", "value"]);
    let owner = match stat.ephemeral_owner {
        0 => "nobody".to_owned(),
        session => format!("session {session:#x}"),
    };
    let Stat { czxid, mzxid, pzxid, version, cversion, aversion, .. } = stat;
    for (what, value) in [
        ("created by", format!("zxid {czxid:#x}")),
        ("set by", format!("zxid {mzxid:#x}")),
        ("children by", format!("zxid {pzxid:#x}")),
        ("version", version.to_string()),
        ("of children", cversion.to_string()),
        ("of access list", aversion.to_string()),
        ("belongs to", owner),
        ("bytes", stat.data_length.to_string()),
        ("children", stat.num_children.to_string()),
    ] {
        table.row([what.to_owned(), value]);
    }
    put(table.text().trim_end())
}
