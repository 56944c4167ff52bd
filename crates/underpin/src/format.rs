//! `underpin format`: makes a node's data directory, once.

use crate::cli::Done;
use crate::config::Config;
use crate::config_command::Files;
use crate::init::random;
use crate::node_command::read_identity;
use crate::report::{Exit, Failed, put, shell_word};
use base::{ClusterId, Incarnation, NodeId};
use node::Identity;
use runtime::DiskOptions;
use std::collections::BTreeMap;
use std::path::Path;

/// Create the data directory of a node in a new cluster
///
/// Run this once for every node of a new cluster. If a node's disk is lost or damaged, use
/// `underpin node replace` or `underpin node rebuild` instead: formatting it again could lose
/// acknowledged writes.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    files: Files,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let configs = args.files.configs()?;
    for config in &configs {
        if let Ok(there) = read_identity(&config.data)
            && (there.node, there.cluster) == (config.node, config.cluster)
        {
            let what =
                format!("{} is formatted already, for {}", config.data.display(), config.node);
            return Err(Failed::new(Exit::Conflict, what)
                .help("`underpin server` starts it; if it is damaged: `underpin node rebuild`"));
        }
    }
    for config in &configs {
        let incarnation = format_founder(config)?;
        put(&format!("formatted {} for {}", config.data.display(), config.node))?;
        put(&format!("  cluster      {}", config.cluster))?;
        put(&format!("  incarnation  {incarnation}"))?;
    }
    let files = args.files.config.iter().map(|file| shell_word(&file.display().to_string()));
    put(&format!("\nNext:  underpin server --config {}", files.collect::<Vec<_>>().join(" ")))
}

/// What a founding member is told.
pub struct Founding {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// All founding members and their peer addresses.
    pub members: BTreeMap<NodeId, String>,
}

fn founding(config: &Config) -> Founding {
    let members = config.peers.iter().map(|(node, peer)| (*node, peer.to_string())).collect();
    Founding { cluster: config.cluster, node: config.node, members }
}

/// Makes the directory of a founding member.
pub fn format(path: &Path, founding: Founding, disk: &DiskOptions) -> Result<Incarnation, Failed> {
    make(path, founding, disk, true)
}

/// The same for the node of a configuration.
pub fn format_founder(config: &Config) -> Result<Incarnation, Failed> {
    format(&config.data, founding(config), &crate::tuning::of(config).disk)
}

/// Makes the directory of a node that had another one before.
pub fn format_again(config: &Config) -> Result<Incarnation, Failed> {
    make(&config.data, founding(config), &crate::tuning::of(config).disk, false)
}

/// Makes the directory of a node that joins under an incarnation which the cluster knows.
pub fn format_joining(config: &Config, incarnation: Incarnation) -> Done {
    let disk = &crate::tuning::of(config).disk;
    make_as(&config.data, founding(config), disk, false, incarnation)
}

/// A new data directory's incarnation.
pub fn draw_incarnation() -> Result<Incarnation, Failed> {
    Ok(Incarnation(u64::from_le_bytes(random()?)))
}

fn make(
    path: &Path,
    founding: Founding,
    disk: &DiskOptions,
    founder: bool,
) -> Result<Incarnation, Failed> {
    let incarnation = draw_incarnation()?;
    make_as(path, founding, disk, founder, incarnation)?;
    Ok(incarnation)
}

fn make_as(
    path: &Path,
    founding: Founding,
    disk: &DiskOptions,
    founder: bool,
    incarnation: Incarnation,
) -> Done {
    let Founding { cluster, node, members } = founding;
    let identity = Identity { cluster, node, incarnation, founder, members };
    runtime::format(path, &identity, disk).map_err(|why| Failed::new(Exit::Conflict, why))
}

/// A new cluster's id.
pub fn draw_cluster() -> Result<ClusterId, Failed> {
    Ok(ClusterId(u128::from_le_bytes(random()?)))
}

/// A new cluster's secret.
pub fn draw_secret() -> Result<String, Failed> {
    Ok(kit::hex(&random::<32>()?))
}
