//! Restores the coordination tree.
//!
//! A node's access list may forbid what is still to come, such as its children. So until the end it
//! has one more entry, for a login that only this restore has. The password is a hash of the saved
//! tree, so a repeated restore has it too, and nobody who lacks the backup does.

use super::file::Node;
use super::tree::{failed, number};
use client::tree::{Acl, Lifetime, TreeClient, TreeError, code};
use kit::cli::report::{Failed, say};
use sha1_smol::Sha1;
use std::collections::BTreeMap;

/// Nodes that every tree has.
const ALWAYS: [&str; 4] = ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"];
/// How often the expired nodes above a node are created again.
const RECREATIONS_MAX: usize = 10;
/// ZooKeeper's codes for the other refusals that concern only one node.
pub(super) const BELOW_EPHEMERAL: i32 = -108;
const INVALID_ACL: i32 = -114;
pub(super) const OVER_QUOTA: i32 = -125;
const USER: &str = "underpin-restore";

/// What a restore has left out.
#[derive(Default)]
pub struct Omitted {
    /// The nodes that keep what clients have written.
    pub taken: Vec<String>,
    /// About the first node that the cluster has refused, for example by an access list.
    pub denied: Option<Failed>,
}

/// Stores the nodes of the backup with this name, and `replaces` existing ones or not.
pub fn restore(
    client: TreeClient,
    backup: &[u8],
    nodes: &[Node],
    replaces: bool,
) -> Result<Omitted, Failed> {
    let proof = format!("{USER}:{}", password(backup, nodes));
    let hash = base::base64::encode(&Sha1::from(&proof).digest().bytes());
    let own = Acl { scheme: "digest".into(), id: format!("{USER}:{hash}"), ..Acl::open() };
    let (written, expiring, omitted) = Default::default();
    let mut restore = Restore { client, own, replaces, written, expiring, omitted };
    if nodes.iter().any(is_protected) {
        restore.client.add_auth("digest", &proof).map_err(|error| failed("/", error))?;
    }
    // A quota may forbid what is to come.
    let (quotas, others): (Vec<_>, Vec<_>) =
        nodes.iter().partition(|node| node.path.starts_with("/zookeeper/quota/"));
    others.iter().try_for_each(|node| restore.make(node))?;
    // The children that were made count too.
    for node in others.iter().filter(|node| node.number > 0 && !is_internal(node)) {
        let result = restore.client.number(&node.path, node.number);
        // An earlier try may have finished this node.
        let is_done = result == Err(TreeError::Refused(code::NO_AUTH))
            && matches!(restore.client.exists(&node.path), Ok(Some(it)) if number(&it) >= node.number);
        if !is_done {
            restore.tolerate(node, result)?;
        }
    }
    quotas.iter().try_for_each(|node| restore.make(node))?;
    // Children come first, so that a repeated restore can still reach those that are unfinished.
    while let Some(node) = restore.written.pop() {
        let result = restore.client.set_acls(&node.path, &node.acls);
        restore.tolerate(node, result)?;
    }
    Ok(restore.omitted)
}

struct Restore<'a> {
    client: TreeClient,
    /// The entry for its own login.
    own: Acl,
    /// Whether a node that exists gets the backup's data and access list.
    replaces: bool,
    /// The nodes that have that entry.
    written: Vec<&'a Node>,
    /// The container and TTL nodes, which can expire during the restore.
    expiring: BTreeMap<&'a str, &'a Node>,
    omitted: Omitted,
}

impl<'a> Restore<'a> {
    fn make(&mut self, node: &'a Node) -> Result<(), Failed> {
        if node.lifetime != Lifetime::Persistent {
            self.expiring.insert(&node.path, node);
        }
        let result = match self.write(node) {
            Ok(true) => Ok(()),
            Ok(false) => is_equal(&mut self.client, node).map(|is_equal| {
                self.omitted.taken.extend((!is_equal).then(|| node.path.clone()));
            }),
            // An earlier try may have finished it.
            Err(TreeError::Refused(code::NO_AUTH))
                if is_equal(&mut self.client, node) == Ok(true) =>
            {
                Ok(())
            }
            Err(error @ TreeError::Refused(code::NO_NODE)) if self.omitted.denied.is_none() => {
                return Err(failed(&node.path, error));
            }
            Err(error) => Err(error),
        };
        self.tolerate(node, result)
    }

    /// Returns `false` if a client's node stays, and is yet to be compared.
    fn write(&mut self, node: &'a Node) -> Result<bool, TreeError> {
        // An empty tree may have quotas.
        let replaces = self.replaces || is_internal(node);
        let data = node.data.as_deref();
        if !ALWAYS.contains(&node.path.as_str()) {
            if self.create_with_parents(node)? {
                return Ok(true);
            }
            if self.compare_lifetime(node)? == Some(Lifetime::Ephemeral) {
                // What is written there would go with a client's session.
                self.omitted.taken.push(node.path.clone());
                return Ok(true);
            }
            // Only an interrupted restore of the same nodes has given it this list.
            if !replaces
                && is_protected(node)
                && self.client.acls(&node.path).is_ok_and(|it| it.contains(&self.own))
            {
                self.written.push(node);
                return Ok(true);
            }
            if replaces {
                self.replace(node, |client| client.set_with(&node.path, data, -1).map(drop))?;
            }
            return Ok(replaces);
        }
        if let Some(data) = data.filter(|data| node.path == "/" && !data.is_empty()) {
            let own = (!replaces).then(|| self.client.get("/")).transpose()?;
            if own.as_ref().is_some_and(|(data, _)| !data.is_empty()) {
                return Ok(false);
            }
            let version = own.map_or(-1, |(_, stat)| stat.version);
            self.replace(node, |client| client.set("/", data, version).map(drop))?;
        } else if node.path != "/zookeeper/config" {
            self.replace(node, |_| Ok(()))?;
        }
        Ok(true)
    }

    /// Creates a node, and again those above it that have expired before they had a child.
    /// Returns whether it is new.
    fn create_with_parents(&mut self, node: &'a Node) -> Result<bool, TreeError> {
        let mut is_new = self.create(node);
        for _ in 0..RECREATIONS_MAX {
            if is_new != Err(TreeError::Refused(code::NO_NODE)) {
                break;
            }
            let above = node.path.match_indices('/').map(|(at, _)| &node.path[..at]);
            let above = Vec::from_iter(above.filter_map(|it| self.expiring.get(it).copied()));
            is_new = above.into_iter().chain([node]).try_fold(false, |_, it| self.create(it));
        }
        is_new
    }

    fn create(&mut self, node: &'a Node) -> Result<bool, TreeError> {
        let acls = self.interim_acls(node);
        match self.client.create_as(&node.path, node.data.as_deref(), &acls, node.lifetime) {
            Err(TreeError::Refused(code::NODE_EXISTS)) => return Ok(false),
            created => created?,
        }
        self.written.extend(is_protected(node).then_some(node));
        Ok(true)
    }

    /// Gives an existing node the backup's access list, and the data that `set` writes. Neither
    /// the old data nor the new is ever under the other's list.
    fn replace(
        &mut self,
        node: &'a Node,
        set: impl FnOnce(&mut TreeClient) -> Result<(), TreeError>,
    ) -> Result<(), TreeError> {
        let is_right = self.client.acls(&node.path).is_ok_and(|acls| acls == node.acls);
        if !is_right && !is_protected(node) && !is_internal(node) {
            say(&format!(
                "warning: {} keeps its ACL, although it is open in the backup",
                node.path
            ));
        }
        if is_right || !is_protected(node) {
            return set(&mut self.client);
        }
        self.client.set_acls(&node.path, std::slice::from_ref(&self.own))?;
        set(&mut self.client)?;
        self.written.push(node);
        let acls = self.interim_acls(node);
        self.client.set_acls(&node.path, &acls)
    }

    fn interim_acls(&self, node: &Node) -> Vec<Acl> {
        node.acls.iter().chain(is_protected(node).then_some(&self.own)).cloned().collect()
    }

    /// Returns what ends the cluster's node, if that is known.
    fn compare_lifetime(&mut self, node: &Node) -> Result<Option<Lifetime>, TreeError> {
        let Node { path, lifetime, .. } = node;
        let own = match self.client.lifetime(path) {
            Err(TreeError::Refused(_)) => return Ok(None),
            own => own?,
        };
        if own != *lifetime {
            let (own, saved) = (describe(own), describe(*lifetime));
            say(&format!("warning: {path} stays {own}, although it is {saved} in the backup"));
        }
        Ok(Some(own))
    }

    /// It is no failure that a container or TTL node is gone. After a denial the restore goes on,
    /// so that the other nodes get their final access lists.
    fn tolerate(&mut self, node: &Node, result: Result<(), TreeError>) -> Result<(), Failed> {
        let may_be_missing = self.omitted.denied.is_some() || node.lifetime != Lifetime::Persistent;
        match result {
            Err(TreeError::Refused(code::NO_NODE)) if may_be_missing => Ok(()),
            Err(
                error @ TreeError::Refused(
                    code::NO_AUTH | BELOW_EPHEMERAL | INVALID_ACL | OVER_QUOTA,
                ),
            ) => {
                self.omitted.denied.get_or_insert_with(|| failed(&node.path, error));
                Ok(())
            }
            result => result.map_err(|error| failed(&node.path, error)),
        }
    }
}

fn password(backup: &[u8], nodes: &[Node]) -> String {
    let mut hash = Sha1::from(backup);
    for node in nodes {
        hash.update(node.path.as_bytes());
        hash.update(node.data.as_deref().unwrap_or_default());
        node.acls.iter().for_each(|acl| hash.update(acl.id.as_bytes()));
    }
    hash.digest().to_string()
}

fn is_protected(node: &Node) -> bool {
    node.acls != [Acl::open()] && node.path != "/zookeeper/config"
}

fn is_internal(node: &Node) -> bool {
    node.path.split('/').nth(1) == Some("zookeeper")
}

/// Whether the tree has this node with the same data and access list.
fn is_equal(client: &mut TreeClient, node: &Node) -> Result<bool, TreeError> {
    match client.get(&node.path).and_then(|(data, _)| Ok((data, client.acls(&node.path)?))) {
        Ok((data, acls)) => {
            Ok(data == node.data.as_deref().unwrap_or_default() && acls == node.acls)
        }
        Err(TreeError::Refused(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

fn describe(lifetime: Lifetime) -> String {
    match lifetime {
        Lifetime::Persistent => "persistent".into(),
        Lifetime::Ephemeral => "ephemeral".into(),
        Lifetime::Container => "a container".into(),
        Lifetime::Ttl(ttl_ms) => format!("a node with a TTL of {ttl_ms} ms"),
    }
}
