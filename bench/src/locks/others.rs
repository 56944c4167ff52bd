//! Locks of other libraries: on the servers that they were made for, and on Underpin.

use super::lock_servers::{Kind, LockServers};
use std::fmt::Write;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use underpin_e2e::cluster::{Cluster, Servers};
use underpin_e2e::others::Library;

/// How often a second four clients of a library had a lock, and one alone.
pub struct Rates {
    library: Library,
    /// The servers that it was made for.
    theirs: (Kind, [u64; 2]),
    ours: [u64; 2],
}

/// Lets all libraries lock in both places.
pub fn measure(each: Duration) -> io::Result<Vec<Rates>> {
    let servers = Servers::start(3);
    let trees: Vec<SocketAddr> = (0..3).map(|node| servers.zookeeper(node)).collect();
    // Redlock's servers must know nothing of each other: a cluster is one.
    let one = servers.addresses()[..1].to_vec();
    let mut all = vec![];
    for library in Library::ALL {
        let ours = run(library, if library.speaks_zookeeper() { &trees } else { &one }, each)?;
        let kind = match library {
            Library::RedisPy => Kind::Redis,
            Library::RedlockPy => Kind::Redlock,
            Library::Kazoo | Library::Curator => Kind::ZooKeeper,
        };
        let theirs = run(library, &LockServers::start(kind, None).addresses(), each)?;
        all.push(Rates { library, theirs: (kind, theirs), ours });
    }
    Ok(all)
}

fn run(library: Library, at: &[SocketAddr], each: Duration) -> io::Result<[u64; 2]> {
    library.run(at, each).map_err(|wrong| io::Error::other(format!("{}: {wrong}", library.name())))
}

/// A table.
pub fn page(all: &[Rates]) -> String {
    let mut page = String::from(
        "\n## Other libraries\n\nAcquisitions a second. Two never had the lock, or this table would be \
         missing.\n\n\
         | library | its own servers | alone | 4 clients | Underpin, alone | 4 clients |\n\
         | --- | --- | --- | --- | --- | --- |\n",
    );
    for Rates { library, theirs: (kind, theirs), ours } in all {
        let (name, kind) = (library.name(), kind.name());
        writeln!(
            page,
            "| {name} | {kind} | {} | {} | {} | {} |",
            theirs[1], theirs[0], ours[1], ours[0]
        )
        .expect("a String takes everything");
    }
    page
}
