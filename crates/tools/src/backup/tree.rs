//! The coordination tree, as it was at one moment.
//!
//! A client that watches all nodes is told of every change before any answer that shows it. So it reads
//! everything once, reads again what it was told of, and when nothing is left to read its copy is the tree
//! as the last answer found it. Only access lists have no watches: one that is changed meanwhile may be in
//! the copy as before or as after.
//!
//! A tree may change faster than it can be read. Its copy then has each node as it was at some time
//! after the copy began.
//!
//! Nodes that go with a session are left out: their owners are gone when a backup is needed.

use super::file::{Node, Part};
use super::now_ms;
use base::checksum::hash64;
use client::Options;
use client::tree::{Lifetime, TreeClient, TreeError, code, four_letters};
use cmdline::progress::Progress;
use cmdline::session::Session;
use kit::cli::report::{Exit, Failed, say};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How the tree is reached.
#[derive(Clone, Debug)]
pub struct Access {
    /// The cluster, if its HTTP port leads to the tree. The endpoints are then not needed.
    pub through_http: Option<Options>,
    /// Where, in the order in which it is tried.
    pub endpoints: Vec<String>,
    /// Who one is: `digest:USER:PASSWORD`.
    pub proofs: Vec<String>,
    /// How long an answer may take.
    pub timeout: Duration,
}

/// Nodes in one block, on average.
const BLOCK_NODES: u64 = 256;
/// A tree that takes longer to read is not read anew for every point of an archive.
const QUICK: Duration = Duration::from_millis(500);
/// It is then read anew after this many times as long.
const REST_FACTOR: u32 = 50;
/// Bytes after which a block ends.
const BLOCK_BYTES: usize = 1 << 20;
/// Once it was read whole, so long a tree may change faster than it can be read.
const RESTLESS_MAX: Duration = Duration::from_secs(2);
/// The tree is not paused for a copy that has more nodes than this to read.
const BACKLOG_MAX: usize = 1_000;
/// After a pause was too short for the copy, the tree is not paused for so long.
const PAUSE_REST: Duration = Duration::from_secs(600);
/// The kind of event that says that a node's data has changed.
const DATA_CHANGED: i32 = 3;
/// The scheme with which an administrator of the cluster passes all access lists.
const ADMINISTRATOR: &str = "underpin-administrator";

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
        let client = match &self.through_http {
            Some(options) => {
                let refused =
                    || Failed::new(Exit::Unavailable, "the node does not lead to the tree");
                TreeClient::over(upgrade(options)?.ok_or_else(refused)?, self.timeout)
            }
            None => TreeClient::open(&self.endpoints, self.timeout),
        };
        let mut client = client.map_err(|error| {
            failed("/", error).help(
                "name its nodes with --zookeeper or UNDERPIN_ZOOKEEPER, or leave it out: --without-tree",
            )
        })?;
        for proof in &self.proofs {
            let parts = proof.split_once(':').ok_or_else(|| {
                Failed::new(
                    Exit::Usage,
                    "a login to the tree must have the form SCHEME:CREDENTIALS",
                )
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

    /// The same for reading all nodes. Over HTTP, no access list holds an administrator back.
    fn open_to_read(&self) -> Result<(TreeClient, bool), Failed> {
        let (mut client, sees_lifetimes) = self.open_and_probe()?;
        match self.through_http.is_some().then(|| client.add_auth(ADMINISTRATOR, "")) {
            None | Some(Ok(())) => Ok((client, sees_lifetimes)),
            // An earlier version ends the connection, and so does a cluster without passwords.
            Some(Err(TreeError::Refused(_))) => self.open_and_probe(),
            Some(Err(error)) => Err(failed("/", error)),
        }
    }
}

/// A connection to the tree through the HTTP port, if the node and the user's rights allow it.
pub fn upgrade(options: &Options) -> Result<Option<std::net::TcpStream>, Failed> {
    Session::new(options.clone()).upgrade("/v1/tree/session", "zookeeper")
}

/// What a request about a node came to.
pub fn failed(path: &str, error: TreeError) -> Failed {
    match error {
        TreeError::Refused(code::NO_AUTH) => {
            Failed::new(Exit::Denied, format!("the access list of {path} does not allow it")).help(
                "authenticate as a user with all rights: digest:super:PASSWORD in --auth-file",
            )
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
    /// To be read in this round, and in the next.
    left: BTreeSet<String>,
    next: BTreeSet<String>,
    /// Of these only the data has changed.
    changed: BTreeSet<String>,
    /// Of these only the number of children has changed.
    numbers: BTreeSet<String>,
    sees_lifetimes: bool,
    /// Whether it is not of one instant.
    is_behind: bool,
}

/// A copy that follows the tree.
pub struct Mirror {
    access: Access,
    /// It watches all nodes.
    client: Option<TreeClient>,
    copy: Copy,
    /// When it is read anew, to find changed access lists.
    stale_at: Instant,
    /// It has the changes of access lists up to this time.
    pub acls_ms: u64,
    /// Whether it may have changes that came after the last snapshot.
    pub is_late: bool,
    /// From when on the tree may be paused for it.
    pauses_at: Instant,
    has_warned: bool,
}

impl Mirror {
    /// It reads nothing yet.
    pub fn new(access: Access) -> Mirror {
        let (client, copy, acls_ms, is_late, has_warned) = Default::default();
        let (stale_at, pauses_at) = (Instant::now(), Instant::now());
        Mirror { access, client, copy, stale_at, acls_ms, is_late, pauses_at, has_warned }
    }

    /// Whether it can be expected to catch up during a short pause of the tree.
    pub fn is_worth_a_pause(&self) -> bool {
        self.copy.backlog() <= BACKLOG_MAX && self.pauses_at <= Instant::now()
    }

    /// It has not caught up during the longest pause.
    pub fn forgo_pauses(&mut self) {
        self.pauses_at = Instant::now() + PAUSE_REST;
    }

    /// Reads the whole tree if that is due, so that the next [`follow`](Mirror::follow) is quick.
    pub fn prepare(&mut self) -> Result<(), Failed> {
        if self.stale_at <= Instant::now()
            && let Some(client) = &mut self.client
        {
            let began = (Instant::now(), now_ms());
            self.copy.left.extend(self.copy.nodes.keys().cloned());
            match self.copy.catch_up(client) {
                Ok(()) => self.rest(began),
                Err(_) => self.client = None,
            }
        }
        self.follow()
    }

    /// Keeps the session and the watches alive between two points.
    pub fn keep(&mut self) {
        self.client.take_if(|client| self.copy.catch_up(client).is_err());
    }

    /// Makes the copy equal to the tree as it is at some instant of this call.
    pub fn follow(&mut self) -> Result<(), Failed> {
        self.keep();
        if self.client.is_some() {
            return Ok(());
        }
        let began = (Instant::now(), now_ms());
        let (mut client, sees_lifetimes) = self.access.open_to_read()?;
        client.watch("/", true).map_err(|error| failed("/", error))?;
        self.copy = Copy { sees_lifetimes, left: ["/".to_owned()].into(), ..Copy::default() };
        self.copy.catch_up(&mut client)?;
        self.client = Some(client);
        self.rest(began);
        Ok(())
    }

    fn rest(&mut self, (began, began_ms): (Instant, u64)) {
        let took = began.elapsed();
        self.acls_ms = began_ms;
        self.stale_at = if took < QUICK { began } else { began + took * REST_FACTOR };
    }

    /// The copy in blocks, parents first. A block ends after certain paths, so a change leaves the
    /// other blocks as they are.
    pub fn parts(&mut self) -> Vec<Part> {
        self.warn();
        let (mut parts, mut block, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut paths = BTreeSet::from(["/"]);
        for node in self.copy.nodes.values() {
            // A copy that is behind may have a node whose parent has been deleted or is new.
            if !paths.contains(parent(&node.path)) {
                continue;
            }
            paths.insert(&node.path);
            bytes += node.path.len() + node.data.as_ref().map_or(0, |data| data.len());
            block.push(node.clone());
            if hash64(node.path.as_bytes(), 0).is_multiple_of(BLOCK_NODES) || bytes >= BLOCK_BYTES {
                parts.push(Part::Nodes(std::mem::take(&mut block)));
                bytes = 0;
            }
        }
        parts.extend((!block.is_empty()).then_some(Part::Nodes(block)));
        parts
    }

    fn warn(&mut self) {
        // ZooKeeper shows the hashes in an access list only to those who may change it.
        let is_masked = |acl: &client::tree::Acl| acl.scheme == "digest" && acl.id.ends_with(":x");
        let masked = self.copy.nodes.values().find(|node| node.acls.iter().any(is_masked));
        let is_incomplete =
            masked.is_some() || !self.copy.sees_lifetimes || self.copy.is_behind || self.is_late;
        if std::mem::replace(&mut self.has_warned, is_incomplete) {
            return;
        }
        if self.copy.is_behind {
            say(
                "warning: the tree changes faster than it can be read, so it is not of one instant",
            );
        } else if self.is_late {
            say("warning: the tree could not be read during a pause, so it is ahead of the rest");
        }
        if !self.copy.sees_lifetimes {
            say(
                "warning: this server is too old to show container and TTL znodes, so any that it \
                 has are saved as persistent ones",
            );
        }
        if let Some(node) = masked {
            say(&format!(
                "warning: access lists such as that of {} are saved without their passwords, so \
                 those users lose their rights in a restore; add digest:super:PASSWORD with \
                 --auth-file",
                node.path
            ));
        }
    }
}

impl Copy {
    /// How many reads it knows to be due.
    fn backlog(&self) -> usize {
        [&self.left, &self.next, &self.numbers, &self.changed].iter().map(|it| it.len()).sum()
    }

    /// Reads in rounds until nothing is left that it was told of, or until that takes too long.
    fn catch_up(&mut self, client: &mut TreeClient) -> Result<(), Failed> {
        let (mut progress, mut whole_at) = (Progress::new("saved", None).of("node"), None);
        client.sync().map_err(|error| failed("/", error))?;
        loop {
            self.heed(client);
            self.is_behind = self.backlog() > 0;
            if !self.is_behind || whole_at.is_some_and(|at: Instant| at.elapsed() > RESTLESS_MAX) {
                progress.clear();
                return Ok(());
            }
            self.left.append(&mut self.next);
            while let Some(path) = self.left.pop_first() {
                self.read(client, &path).map_err(|error| failed(&path, error))?;
                progress.add(1, 0);
            }
            for path in std::mem::take(&mut self.numbers) {
                self.count(client, &path).map_err(|error| failed(&path, error))?;
            }
            for path in self.changed.clone() {
                self.read_data(client, &path).map_err(|error| failed(&path, error))?;
            }
            whole_at.get_or_insert_with(Instant::now);
        }
    }

    fn read_data(&mut self, client: &mut TreeClient, path: &str) -> Result<(), TreeError> {
        match self.nodes.get_mut(path).map(|node| (node, client.read(path))) {
            Some((node, Ok((data, _)))) => node.data = data.map(Into::into),
            Some((_, Err(TreeError::Refused(code::NO_NODE)))) | None => {}
            Some((_, Err(error))) => return Err(error),
        }
        // The answer shows every change that was told before it.
        self.heed(client);
        self.changed.remove(path);
        Ok(())
    }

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
            if event.what == DATA_CHANGED {
                self.changed.insert(event.path);
                continue;
            }
            self.numbers.insert(parent(&event.path).to_owned());
            self.next.insert(event.path);
        }
    }
}

fn parent(path: &str) -> &str {
    path.rfind('/').map_or("/", |slash| &path[..slash.max(1)])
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
