//! The other nodes' listeners, kept in a file for those that are down when this node starts.
//!
//! librdkafka can hang if a broker vanishes from the metadata at once. The file is only a cache:
//! a node's own answer replaces its entry, and a file that cannot be read counts as empty.

use handle::peers::{Address, Node};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::watch;

const FILE: &str = "listeners.json";
/// The pause after a write has failed, for example on a full disk.
const RETRY: Duration = Duration::from_secs(10);

/// Hosts and ports by the listener's name.
type Section = BTreeMap<String, (String, u16)>;
/// The listeners without and with TLS, by node.
type Entries = BTreeMap<u64, (Section, Section)>;

/// The last known addresses.
pub struct AddressBook(watch::Sender<Entries>);

impl AddressBook {
    /// Reads the file in the services' directory, and starts the task that writes it.
    pub fn open(directory: &Path) -> AddressBook {
        let stored = fs::read(directory.join(FILE)).unwrap_or_default();
        let (entries, changes) =
            watch::channel(serde_json::from_slice(&stored).unwrap_or_default());
        tokio::spawn(keep_saved(directory.to_owned(), changes));
        AddressBook(entries)
    }

    /// A node of which only the listeners are known, if any.
    pub fn node(&self, id: u64) -> Node {
        let (plain, tls) = self.0.borrow().get(&id).cloned().unwrap_or_default();
        let addresses = |section: Section| {
            section.into_iter().map(|(name, (host, port))| (name, Address { host, port })).collect()
        };
        Node { id, listeners: addresses(plain), tls_listeners: addresses(tls), ..Node::default() }
    }

    /// Replaces all entries. It does not wait for the disk.
    pub fn replace<'a>(&self, nodes: impl Iterator<Item = &'a Node>) {
        let section = |addresses: &BTreeMap<String, Address>| {
            addresses.iter().map(|(name, at)| (name.clone(), (at.host.clone(), at.port))).collect()
        };
        let entry = |it: &Node| (it.id, (section(&it.listeners), section(&it.tls_listeners)));
        let entries = Entries::from_iter(nodes.map(entry));
        self.0.send_if_modified(|known| std::mem::replace(known, entries) != *known);
    }
}

async fn keep_saved(directory: PathBuf, mut changes: watch::Receiver<Entries>) {
    while changes.changed().await.is_ok() {
        let (directory, entries) = (directory.clone(), changes.borrow_and_update().clone());
        let saved = tokio::task::spawn_blocking(move || save(&directory, &entries)).await;
        if let Ok(Err(error)) = saved {
            tracing::debug!(%error, "could not save the addresses of the other nodes");
            tokio::time::sleep(RETRY).await;
            // The write is tried again, unless the address book has been dropped.
            if changes.has_changed().is_ok() {
                changes.mark_changed();
            }
        }
    }
}

fn save(directory: &Path, entries: &Entries) -> io::Result<()> {
    // This must not bring back a data directory that has been removed, so it creates no parents.
    drop(fs::create_dir(directory));
    let partial = directory.join(FILE).with_extension("partial");
    let mut file = File::create(&partial)?;
    file.write_all(&serde_json::to_vec(entries)?)?;
    file.sync_all()?;
    fs::rename(partial, directory.join(FILE))
}
