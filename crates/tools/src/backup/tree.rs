//! The coordination tree, as it was at one moment.
//!
//! A client that watches all nodes is told of every change before any answer that shows it. So it reads
//! everything once, reads again what it was told of, and when nothing is left to read its copy is the tree
//! as the last answer found it. Only access lists have no watches: one that is changed meanwhile may be in
//! the copy as before or as after.
//!
//! Nodes that go with a session are left out: their owners are gone when a backup is needed.

use super::file::{Node, Output, Part};
use super::written;
use client::tree::{Lifetime, TreeClient, TreeError, code, four_letters};
use cmdline::progress::Progress;
use kit::cli::report::{Exit, Failed, say};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How the tree is reached.
#[derive(Clone, Debug)]
pub struct Access {
    /// Where, in the order in which it is tried.
    pub endpoints: Vec<String>,
    /// Who one is: `digest:USER:PASSWORD`.
    pub proofs: Vec<String>,
    /// How long an answer may take.
    pub timeout: Duration,
}

/// Nodes in one block, at most.
const BLOCK_NODES: usize = 1_000;
/// Bytes after which a block ends.
const BLOCK_BYTES: usize = 1 << 20;
/// Once it was read whole, so long a tree may change faster than it can be read.
const RESTLESS_MAX: Duration = Duration::from_secs(60);

impl Access {
    /// Fails if an endpoint belongs to another cluster, or to a real ZooKeeper.
    pub fn check_cluster(&self, cluster: &str) -> Result<(), Failed> {
        for endpoint in &self.endpoints {
            let ask = |word| four_letters(endpoint, word, self.timeout).unwrap_or_default();
            let (id, server) = (ask("clid"), ask("srvr"));
            let id = id.trim();
            let is_id = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
            let what = match (is_id, server.contains("version:")) {
                (true, _) if id == cluster => continue,
                (true, _) => format!("{endpoint} belongs to cluster {id}, not to {cluster}"),
                (false, true) if server.contains("underpin") => {
                    say(&format!("warning: {endpoint} is too old to say which cluster it is of"));
                    continue;
                }
                (false, true) => format!("{endpoint} is not a node of this cluster"),
                // It is down, which `open` reports unless another endpoint answers.
                (false, false) => continue,
            };
            return Err(Failed::new(Exit::Conflict, what)
                .help("name this cluster's nodes with --zookeeper; nothing was changed"));
        }
        Ok(())
    }

    /// Connects and logs in.
    pub fn open(&self) -> Result<TreeClient, Failed> {
        let mut client = TreeClient::open(&self.endpoints, self.timeout).map_err(|error| {
            failed("/", error).help(
                "name its nodes with --zookeeper or UNDERPIN_ZOOKEEPER, or leave it out: --without-tree",
            )
        })?;
        for proof in &self.proofs {
            let parts = proof.split_once(':').ok_or_else(|| {
                Failed::new(Exit::Usage, "--auth must have the form SCHEME:CREDENTIALS")
                    .help("write, for example, digest:super:secret")
            })?;
            client.add_auth(parts.0, parts.1).map_err(|error| failed("/", error))?;
        }
        Ok(client)
    }

    /// The same, with whether the server tells container and TTL nodes from persistent ones.
    pub fn open_and_probe(&self) -> Result<(TreeClient, bool), Failed> {
        let mut client = self.open()?;
        match client.lifetime("/") {
            Ok(_) | Err(TreeError::Refused(code::NO_AUTH)) => Ok((client, true)),
            // An earlier version ends the connection.
            Err(TreeError::Refused(code::UNIMPLEMENTED)) => Ok((self.open()?, false)),
            Err(error) => Err(failed("/", error)),
        }
    }
}

/// What a request about a node came to.
pub fn failed(path: &str, error: TreeError) -> Failed {
    match error {
        TreeError::Refused(code::NO_AUTH) => {
            Failed::new(Exit::Denied, format!("the access list of {path} does not allow it"))
                .help("authenticate as a user with all rights: --auth digest:super:PASSWORD")
        }
        TreeError::Refused(code) => {
            Failed::new(Exit::Usage, format!("{path}: refused with ZooKeeper's code {code}"))
        }
        error => Failed::new(Exit::Unavailable, format!("the tree: {error}")),
    }
}

/// A copy under way.
#[derive(Default)]
struct Copy {
    nodes: BTreeMap<String, Node>,
    /// To be read.
    left: BTreeSet<String>,
    /// Of these only the number of children has changed.
    numbers: BTreeSet<String>,
    sees_lifetimes: bool,
}

/// Copies the tree.
pub fn save(tree_access: &Access, output: &mut Output) -> Result<(), Failed> {
    let mut progress = Progress::new("saved", None).of("node");
    let (mut client, sees_lifetimes) = tree_access.open_and_probe()?;
    if !sees_lifetimes {
        say(
            "warning: this server is too old to show container and TTL znodes, so any that it has \
             are saved as persistent ones",
        );
    }
    client.watch("/", true).and_then(|()| client.sync()).map_err(|error| failed("/", error))?;
    let mut copy = Copy { sees_lifetimes, ..Copy::default() };
    copy.left.insert("/".to_owned());
    let mut whole_at = None;
    loop {
        if let Some(path) = copy.left.pop_first() {
            let before = copy.nodes.len();
            copy.read(&mut client, &path).map_err(|error| failed(&path, error))?;
            progress.add(copy.nodes.len().saturating_sub(before) as u64, 0);
        } else if let Some(path) = copy.numbers.pop_first() {
            copy.count(&mut client, &path).map_err(|error| failed(&path, error))?;
        } else {
            break;
        }
        copy.heed(&mut client);
        if copy.left.is_empty()
            && whole_at.get_or_insert_with(Instant::now).elapsed() > RESTLESS_MAX
        {
            let what = "the tree changes faster than it can be read";
            return Err(
                Failed::new(Exit::Unavailable, what).help("try again when there are fewer writes")
            );
        }
    }
    // ZooKeeper shows the hashes in an access list only to those who may change it.
    let is_masked = |acl: &client::tree::Acl| acl.scheme == "digest" && acl.id.ends_with(":x");
    if let Some(node) = copy.nodes.values().find(|node| node.acls.iter().any(is_masked)) {
        say(&format!(
            "warning: access lists such as that of {} are saved without their passwords, so those \
             users lose their rights in a restore; add --auth digest:super:PASSWORD",
            node.path
        ));
    }
    let (mut block, mut bytes) = (Vec::new(), 0);
    for node in copy.nodes.into_values() {
        bytes += node.path.len() + node.data.as_ref().map_or(0, |data| data.len());
        block.push(node);
        if block.len() == BLOCK_NODES || bytes >= BLOCK_BYTES {
            output.put(&Part::Nodes(std::mem::take(&mut block))).map_err(written)?;
            bytes = 0;
        }
    }
    if !block.is_empty() {
        output.put(&Part::Nodes(block)).map_err(written)?;
    }
    progress.finish();
    Ok(())
}

impl Copy {
    fn read(&mut self, client: &mut TreeClient, path: &str) -> Result<(), TreeError> {
        match self.look(client, path) {
            // Whoever took it away meanwhile had that told.
            Err(TreeError::Refused(code::NO_NODE)) => drop(self.nodes.remove(path)),
            result => return result,
        }
        Ok(())
    }

    fn look(&mut self, client: &mut TreeClient, path: &str) -> Result<(), TreeError> {
        let (data, stat) = client.read(path)?;
        let lifetime = match stat.ephemeral_owner {
            0 if self.sees_lifetimes => client.lifetime(path)?,
            0 => Lifetime::Persistent,
            _ => Lifetime::Ephemeral,
        };
        if lifetime == Lifetime::Ephemeral {
            // It may have taken the place of another node.
            self.nodes.remove(path);
            return Ok(());
        }
        let acls = client.acls(path)?;
        for name in client.children(path)? {
            let child = if path == "/" { format!("/{name}") } else { format!("{path}/{name}") };
            if !self.nodes.contains_key(&child) {
                self.left.insert(child);
            }
        }
        let (path, data, number) = (path.to_owned(), data.map(Into::into), number(&stat));
        self.nodes.insert(path.clone(), Node { path, data, acls, number, lifetime });
        Ok(())
    }

    fn count(&mut self, client: &mut TreeClient, path: &str) -> Result<(), TreeError> {
        if let Some(stat) = client.exists(path)?
            && let Some(node) = self.nodes.get_mut(path)
        {
            node.number = number(&stat);
        }
        Ok(())
    }

    /// Takes note of what was told.
    fn heed(&mut self, client: &mut TreeClient) {
        for event in client.take_events() {
            let parent = event.path.rfind('/').map_or("/", |slash| &event.path[..slash.max(1)]);
            self.numbers.insert(parent.to_owned());
            self.left.insert(event.path);
        }
    }
}

/// How many children a node ever had, which is what a numbered one is called by. Its stat counts them when
/// they come and when they go.
pub(super) fn number(stat: &client::tree::Stat) -> i32 {
    ((i64::from(stat.cversion) + i64::from(stat.num_children)) / 2) as i32
}

/// Whether the tree has nodes that somebody made.
pub fn any(client: &mut TreeClient) -> Result<bool, Failed> {
    let names = client.children("/").map_err(|error| failed("/", error))?;
    Ok(names.iter().any(|name| name != "zookeeper"))
}
