//! `underpin tree import` and `export`: nodes that stay, with data, access lists, quotas and the numbers
//! of their children, from one tree to another that speaks ZooKeeper's protocol.
//!
//! A copy is not one moment's picture: nodes that change while it runs may be in it as before or as
//! after. Sessions' nodes belong to clients that are connected elsewhere, and ZooKeeper's own nodes to
//! each server; neither is copied, but for the quotas.
//!
//! ```text
//! /app            created, and this copy may do everything there for now
//! /app/locks      created
//! /app/locks      done: its next child gets the number that it would have got there
//! /app            done: has its own access list now, which may let nobody create anything
//! ```
//!
//! Containers and TTL nodes keep their kind if the source shows it, which ZooKeeper does not.
//!
//! What can't be copied is named at the end, and keeps nothing else from being copied. Copying again does
//! no harm.

use client::tree::{Acl, Lifetime, Mode, Stat, TreeClient, TreeError, code};
use cmdline::Done;
use cmdline::progress::Progress;
use cmdline::tree::{Connect, below, failed, proofs};
use kit::cli::report::{Exit, Failed, say};
use std::time::Duration;
use uuid::Uuid;

/// The arguments of `underpin tree import`.
#[derive(Debug, clap::Args)]
pub struct Import {
    /// The ZooKeeper's address; use commas for several
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    from_zookeeper: Vec<String>,
    #[command(flatten)]
    what: What,
}

/// The arguments of `underpin tree export`.
#[derive(Debug, clap::Args)]
pub struct Export {
    /// The ZooKeeper's address; use commas for several
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    to_zookeeper: Vec<String>,
    #[command(flatten)]
    what: What,
}

#[derive(Debug, clap::Args)]
struct What {
    /// The znode to copy, with its descendants
    #[arg(default_value = "/")]
    path: String,
    /// Overwrite the data and ACLs of znodes that already exist
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Copies a ZooKeeper's nodes here.
pub fn import(args: &Import) -> Done {
    let here = args.what.connect.endpoints();
    copy("imported", &args.from_zookeeper, &here, &args.what)
}

/// Copies the nodes here into a ZooKeeper.
pub fn export(args: &Export) -> Done {
    let here = args.what.connect.endpoints();
    copy("exported", &here, &args.to_zookeeper, &args.what)
}

fn copy(doing: &'static str, from: &[String], to: &[String], what: &What) -> Done {
    let Connect { auth, timeout, .. } = &what.connect;
    let known = proofs(auth)?;
    // Nobody else can prove to be this, and it ends with the copy.
    let own = ("digest".to_owned(), format!("copy:{}", Uuid::new_v4()));
    let known_there = known.iter().cloned().chain([own]).collect();
    let mut copy = Copy {
        from: Side::open(from, known, *timeout)?,
        to: Side::open(to, known_there, *timeout)?,
        overwrite: what.overwrite,
        progress: Progress::new(doing, None),
        left: Left::default(),
        numbers: true,
    };
    let path = &what.path[..];
    if let Ok(None) = copy.from.ask(|from| from.exists(path)) {
        return Err(failed(path, TreeError::Refused(code::NO_NODE)));
    }
    if !copy.from.sees_lifetimes {
        say(
            "warning: the source does not show which znodes are containers or have a TTL, so those \
             are copied as persistent ones and no longer expire",
        );
    }
    copy.below(path)?;
    if !is_own(path) {
        // Only now, or they might keep from being copied what they allow.
        copy.below(&if path == "/" { QUOTAS.to_owned() } else { format!("{QUOTAS}{path}") })?;
    }
    // Not while some are missing, which could not be made any more.
    if path == "/" && copy.left.missing() == 0 {
        [QUOTAS, "/zookeeper", "/"].iter().try_for_each(|path| copy.guard(path))?;
    }
    copy.progress.finish();
    copy.left.tell()
}

/// Where a tree's quotas are.
const QUOTAS: &str = "/zookeeper/quota";

/// Nodes that each server has of its own.
fn is_own(path: &str) -> bool {
    path == "/zookeeper" || path.starts_with("/zookeeper/")
}

/// One of the two trees.
struct Side {
    endpoints: Vec<String>,
    proofs: Vec<(String, String)>,
    timeout: Duration,
    client: TreeClient,
    /// Whether it tells container and TTL nodes from persistent ones.
    sees_lifetimes: bool,
}

impl Side {
    fn open(
        endpoints: &[String],
        proofs: Vec<(String, String)>,
        timeout: Duration,
    ) -> Result<Side, Failed> {
        let open = || connect(endpoints, &proofs, timeout).map_err(|error| failed("/", error));
        let mut client = open()?;
        let sees_lifetimes = match client.lifetime("/") {
            Ok(_) | Err(TreeError::Refused(code::NO_AUTH)) => true,
            // ZooKeeper ends the connection.
            Err(_) => false,
        };
        let client = if sees_lifetimes { client } else { open()? };
        Ok(Side { endpoints: endpoints.to_vec(), proofs, timeout, client, sees_lifetimes })
    }

    /// What ends a node with this stat, as far as the server shows it.
    fn lifetime(&mut self, path: &str, stat: &Stat) -> Result<Lifetime, TreeError> {
        match shown_lifetime(stat.ephemeral_owner) {
            Lifetime::Persistent if self.sees_lifetimes => self.ask(|side| side.lifetime(path)),
            lifetime => Ok(lifetime),
        }
    }

    fn again(&mut self) -> Result<(), TreeError> {
        self.client = connect(&self.endpoints, &self.proofs, self.timeout)?;
        Ok(())
    }

    /// Asks for something that does no harm when it is asked for twice: once more if the connection was
    /// lost.
    fn ask<T>(
        &mut self,
        mut ask: impl FnMut(&mut TreeClient) -> Result<T, TreeError>,
    ) -> Result<T, TreeError> {
        match ask(&mut self.client) {
            Err(TreeError::Lost(_)) => {
                self.again()?;
                let result = ask(&mut self.client);
                if let Err(TreeError::Lost(_)) = result {
                    // Whoever asks for something else finds a connection.
                    self.again()?;
                }
                result
            }
            result => result,
        }
    }
}

fn connect(
    endpoints: &[String],
    proofs: &[(String, String)],
    timeout: Duration,
) -> Result<TreeClient, TreeError> {
    let mut client = TreeClient::open(endpoints, timeout)?;
    proofs.iter().try_for_each(|(scheme, proof)| client.add_auth(scheme, proof))?;
    Ok(client)
}

/// What is still to be done.
enum Step {
    /// Copy the node, and then what is below it.
    Copy(String),
    /// All below it is copied: give it this list, if it has not got it yet, and its children's numbers.
    Finish(String, Option<Vec<Acl>>),
}

struct Copy {
    from: Side,
    to: Side,
    overwrite: bool,
    progress: Progress,
    left: Left,
    /// The other side can be told how far its numbers are.
    numbers: bool,
}

/// What became of a node.
enum Came {
    /// It is there, and so may be those below it. It gets this list at the end.
    There(Option<Vec<Acl>>),
    /// It is not, and so nothing can be below it.
    Not,
}

impl Copy {
    /// Copies a node and all below it. The nodes above it must be there, and are left alone if they are.
    fn below(&mut self, path: &str) -> Done {
        let mut above = Vec::new();
        let overwrite = std::mem::take(&mut self.overwrite);
        for (at, _) in path.match_indices('/').skip(1) {
            let there = self.left.there.len();
            if let Came::There(Some(acls)) = self.one(&path[..at])? {
                above.push((&path[..at], acls));
            }
            self.left.there.truncate(there);
        }
        self.overwrite = overwrite;
        self.all(path)?;
        above.iter().rev().try_for_each(|(path, acls)| self.set_acls(path, acls))
    }

    fn all(&mut self, path: &str) -> Done {
        let mut steps = vec![Step::Copy(path.to_owned())];
        while let Some(step) = steps.pop() {
            let path = match step {
                Step::Finish(path, acls) => {
                    if !is_own(&path) {
                        self.number(&path)?;
                    }
                    acls.iter().try_for_each(|acls| self.set_acls(&path, acls))?;
                    continue;
                }
                Step::Copy(path) => path,
            };
            let Came::There(acls) = self.one(&path)? else { continue };
            let names = match self.from.ask(|from| from.children(&path)) {
                Ok(names) => names,
                Err(TreeError::Refused(code::NO_NODE | code::NO_AUTH)) => Vec::new(),
                Err(error) => return Err(failed(&path, error)),
            };
            let below = names.iter().rev().map(|name| below(&path, name));
            let below = below.filter(|below| is_own(&path) || !is_own(below)).map(Step::Copy);
            let below: Vec<Step> = below.collect();
            steps.push(Step::Finish(path, acls));
            steps.extend(below);
        }
        Ok(())
    }

    /// Copies a node.
    fn one(&mut self, path: &str) -> Result<Came, Failed> {
        let (data, stat) = match self.from.ask(|from| from.data(path)) {
            Ok(found) => found,
            Err(TreeError::Refused(code::NO_NODE)) => return Ok(Came::Not),
            Err(TreeError::Refused(code::NO_AUTH)) => {
                self.left.unreadable.push(path.to_owned());
                return Ok(Came::Not);
            }
            Err(error) => return Err(failed(path, error)),
        };
        let lifetime = match self.from.lifetime(path, &stat) {
            Ok(lifetime) => lifetime,
            Err(TreeError::Refused(code::NO_NODE)) => return Ok(Came::Not),
            Err(error) => return Err(failed(path, error)),
        };
        if lifetime == Lifetime::Ephemeral {
            self.left.ephemeral.push(path.to_owned());
            return Ok(Came::Not);
        }
        let acls = match self.from.ask(|from| from.acls(path)) {
            Ok(acls) if acls.iter().any(is_masked) => {
                self.left.unreadable.push(path.to_owned());
                return Ok(Came::Not);
            }
            Ok(acls) => acls,
            Err(TreeError::Refused(code::NO_NODE)) => return Ok(Came::Not),
            Err(error) => return Err(failed(path, error)),
        };
        if path == "/" || path == "/zookeeper" || path == QUOTAS {
            return Ok(Came::There(None));
        }
        // Until those below it are copied, this copy may do everything here.
        let waits = stat.num_children > 0 && !lets_create(&acls);
        let own = Acl { perms: 31, scheme: "auth".into(), id: String::new() };
        let first = if waits { [&acls[..], &[own]].concat() } else { acls.clone() };
        let data = data.as_deref();
        let created = self.create(path, data, &first, lifetime);
        if created == Err(TreeError::Refused(code::NODE_EXISTS))
            && self.overwrite
            && self.from.sees_lifetimes
            && self.to.sees_lifetimes
            && self.to.ask(|to| to.lifetime(path)).is_ok_and(|own| own != lifetime)
        {
            self.left.other_kind.push(path.to_owned());
        }
        match created {
            Err(TreeError::Refused(code::UNIMPLEMENTED)) if lifetime != Lifetime::Persistent => {
                self.left.expiring.push(path.to_owned());
                self.to.again().map(|()| Came::Not).map_err(|error| failed(path, error))
            }
            Ok(()) => {
                self.progress.add(1, 0);
                Ok(Came::There(waits.then_some(acls)))
            }
            // What is counted there is true already.
            Err(TreeError::Refused(code::NODE_EXISTS))
                if self.overwrite && !path.ends_with("/zookeeper_stats") =>
            {
                match self.to.ask(|to| to.set_with(path, data, -1)) {
                    Ok(_) => {
                        self.progress.add(1, 0);
                        Ok(Came::There(Some(acls)))
                    }
                    Err(error) => self.left.refused(path, error).map(|()| Came::There(None)),
                }
            }
            Err(TreeError::Refused(code::NODE_EXISTS)) => {
                if !is_own(path) {
                    self.left.there.push(path.to_owned());
                }
                Ok(Came::There(None))
            }
            Err(error) => self.left.refused(path, error).map(|()| Came::Not),
        }
    }

    /// A node that every tree has gets its data and its access list, unless somebody has set them there.
    fn guard(&mut self, path: &str) -> Done {
        let read = |side: &mut Side| match side.ask(|it| Ok((it.data(path)?.0, it.acls(path)?))) {
            Ok((data, acls)) => Ok(Some((data.unwrap_or_default().to_vec(), acls))),
            Err(TreeError::Refused(_)) => Ok(None),
            Err(error) => Err(failed(path, error)),
        };
        let (wanted, there) = (read(&mut self.from)?, read(&mut self.to)?);
        let fresh = Some((Vec::new(), vec![Acl::open()]));
        match &wanted {
            _ if wanted == there || wanted == fresh => {}
            _ if there != fresh && !self.overwrite => self.left.there.push(path.to_owned()),
            Some((data, acls)) if !acls.iter().any(is_masked) => {
                if !data.is_empty()
                    && let Err(error) = self.to.ask(|to| to.set(path, data, -1))
                {
                    self.left.refused(path, error)?;
                }
                self.set_acls(path, acls)?;
            }
            _ => {} // It was named as one that may not be read.
        }
        Ok(())
    }

    /// Creates a node. If the connection is lost it is there, or it is tried once more.
    fn create(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acls: &[Acl],
        lifetime: Lifetime,
    ) -> Result<(), TreeError> {
        let create = |to: &mut TreeClient| to.create_as(path, data, acls, lifetime);
        match create(&mut self.to.client) {
            Err(TreeError::Lost(_)) => {}
            // The node above it is looked at first, and may have its own list since it was copied before.
            Err(error @ TreeError::Refused(code::NO_AUTH)) => {
                return match self.to.client.exists(path) {
                    Ok(None) => Err(error),
                    Ok(Some(_)) | Err(TreeError::Refused(code::NO_AUTH)) => {
                        Err(TreeError::Refused(code::NODE_EXISTS))
                    }
                    Err(error) => Err(error),
                };
            }
            result => return result,
        }
        self.to.again()?;
        if self.to.client.exists(path)?.is_some() {
            return Ok(());
        }
        let result = create(&mut self.to.client);
        if let Err(TreeError::Lost(_)) = result {
            self.to.again()?;
        }
        result
    }

    fn set_acls(&mut self, path: &str, acls: &[Acl]) -> Done {
        match self.to.ask(|to| to.set_acls(path, acls)) {
            Ok(()) => Ok(()),
            Err(error) => self.left.refused(path, error),
        }
    }

    /// The next child with a number gets the one that it would get on the other side.
    fn number(&mut self, path: &str) -> Done {
        let stat = |side: &mut Side| match side.ask(|side| side.exists(path)) {
            Ok(stat) => Ok(stat.map(|stat| next_number(&stat))),
            Err(TreeError::Refused(_)) => Ok(None),
            Err(error) => Err(failed(path, error)),
        };
        let Some(next) = stat(&mut self.from)?.filter(|next| *next > 0) else { return Ok(()) };
        let Some(now) = stat(&mut self.to)?.filter(|now| *now < next) else { return Ok(()) };
        if self.numbers {
            match self.to.client.number(path, next) {
                Ok(()) => return Ok(()),
                Err(TreeError::Refused(code::NO_AUTH)) => {}
                // It is not Underpin.
                Err(_) => {
                    self.numbers = false;
                    self.to.again().map_err(|error| failed(path, error))?;
                }
            }
        }
        // Numbers go with children that come, also if they don't stay.
        let missing = next - now;
        let brief = below(path, "copy-");
        for _ in 0..if missing <= BRIEF_MAX { missing } else { 0 } {
            let own = [Acl { perms: 31, scheme: "auth".into(), id: String::new() }];
            let to = &mut self.to.client;
            let gone = to
                .create(&brief, b"", &own, Mode::EphemeralSequential)
                .and_then(|path| to.delete(&path, -1));
            match gone {
                Ok(()) => {}
                Err(TreeError::Refused(_)) => {
                    self.left.numbered.push(path.to_owned());
                    return Ok(());
                }
                Err(error) => return Err(failed(path, error)),
            }
        }
        if missing > BRIEF_MAX {
            self.left.numbered.push(path.to_owned());
        }
        Ok(())
    }
}

/// Children that are made and deleted again only to move a number on.
const BRIEF_MAX: i32 = 1_000;

/// The number of a node's next child. Each child that ever came counts twice in `cversion`, less those
/// that are there.
fn next_number(stat: &Stat) -> i32 {
    (stat.cversion.wrapping_add(stat.num_children) as u32 / 2) as i32
}

/// What a node's owner says about its kind. Only some versions mark containers and TTL nodes there.
fn shown_lifetime(owner: i64) -> Lifetime {
    const TTL_MASK: i64 = (1 << 40) - 1;
    match owner {
        0 => Lifetime::Persistent,
        i64::MIN => Lifetime::Container,
        _ if owner >> 56 == -1 => Lifetime::Ttl(owner & TTL_MASK),
        _ => Lifetime::Ephemeral,
    }
}

/// Whether the hash of a password was kept from us, as it is from those who may not change the list. With
/// what stands in its place nobody could get in any more.
fn is_masked(acl: &Acl) -> bool {
    acl.scheme == "digest" && acl.id.ends_with(":x")
}

/// Whether everybody may create children.
fn lets_create(acls: &[Acl]) -> bool {
    const CREATE: i32 = 4;
    acls.iter().any(|acl| acl.scheme == "world" && acl.perms & CREATE != 0)
}

/// What was not copied, and why.
#[derive(Default)]
struct Left {
    /// Nodes that go with a session.
    ephemeral: Vec<String>,
    /// Nodes that may not be read.
    unreadable: Vec<String>,
    /// Nodes that were there.
    there: Vec<String>,
    /// Nodes whose children have numbers that the other side can't be told.
    numbered: Vec<String>,
    /// Nodes at which the other side ended the connection.
    large: Vec<String>,
    /// Containers and TTL nodes that the other side does not support.
    expiring: Vec<String>,
    /// Nodes that were overwritten, and are of another kind there.
    other_kind: Vec<String>,
    /// Nodes that the other side refused, with its words.
    refused: Vec<String>,
}

impl Left {
    /// The other side would not have a node, which concerns no other. Without that side all is over.
    fn refused(&mut self, path: &str, error: TreeError) -> Done {
        match error {
            TreeError::Lost(_) => self.large.push(path.to_owned()),
            TreeError::Refused(_) => {
                self.refused.push(format!("{path}: {}", failed(path, error).what));
            }
            TreeError::Unreachable(_) => {
                return Err(failed(path, error)
                    .help("the nodes before it were copied; copying them again does no harm"));
            }
        }
        Ok(())
    }

    fn missing(&self) -> usize {
        self.unreadable.len() + self.large.len() + self.expiring.len() + self.refused.len()
    }

    /// Says what was left out. It is a failure if that was to be copied.
    fn tell(&self) -> Done {
        const SHOWN: usize = 10;
        for (paths, why) in [
            (&self.ephemeral, "belong to sessions and were not copied"),
            (
                &self.unreadable,
                "may not be read, or not with their access lists, and were not copied, with all below \
                 them; --auth proves who you are",
            ),
            (&self.there, "were there already and stay as they are; --overwrite sets them"),
            (&self.numbered, "have sequential children, whose numbering starts again there"),
            (
                &self.large,
                "are larger than the server takes and were not copied, with all below them; \
                 zookeeper.frame_bytes_max (ZooKeeper's jute.maxbuffer) says how much that is",
            ),
            (
                &self.expiring,
                "are containers or have a TTL, which the server does not support, and were not \
                 copied, with all below them; ZooKeeper needs zookeeper.extendedTypesEnabled=true",
            ),
            (&self.other_kind, "keep their own kind or TTL there; delete them and copy again"),
            (&self.refused, "were refused and not copied, with all below them"),
        ] {
            if paths.is_empty() {
                continue;
            }
            say(&format!("{} nodes {why}:", paths.len()));
            paths.iter().take(SHOWN).for_each(|path| say(&format!("  {path}")));
            if paths.len() > SHOWN {
                say(&format!("  … and {} more", paths.len() - SHOWN));
            }
        }
        match self.missing() {
            0 => Ok(()),
            missing => Err(Failed::new(Exit::No, format!("{missing} nodes were not copied")).help(
                "run it again once they can be; only then / gets its data and its access list",
            )),
        }
    }
}
