//! Checks the configurations of the nodes that are to run in one process against each other.

use super::{Address, Config, Problem};
use std::path::{Path, PathBuf};

/// What keeps these nodes from sharing a process. Each comes with the file that it was read from.
pub fn conflicts(nodes: &[(&Path, Config)]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (at, (file, config)) in nodes.iter().enumerate() {
        let found = nodes[..at].iter().find_map(|(other_file, other)| {
            let (what, help) = conflict(other, config)?;
            let files = format!("{} and {}", other_file.display(), file.display());
            Some(Problem::new(format!("{files} {what}")).help(help))
        });
        problems.extend(found);
    }
    problems
}

fn conflict(one: &Config, other: &Config) -> Option<(String, &'static str)> {
    if one.cluster != other.cluster {
        let what = format!("belong to the clusters {} and {}", one.cluster, other.cluster);
        return Some((what, "a process runs nodes of one cluster; start a server for each"));
    }
    if one.node == other.node {
        let help = "name each node's file once; --set and variables apply to all files";
        return Some((format!("both describe node {}", one.node.0), help));
    }
    if directory(one) == directory(other) {
        let what = format!("both keep their data in {}", one.data.display());
        return Some((what, "give each node a `node.data` of its own"));
    }
    let address = addresses(one).find(|own| addresses(other).any(|it| it.overlaps(own)))?;
    Some((format!("both listen on {address}"), "give each node ports of its own"))
}

fn directory(config: &Config) -> PathBuf {
    let absolute = config.data.canonicalize().or_else(|_| std::path::absolute(&config.data));
    absolute.unwrap_or_else(|_| config.data.clone())
}

fn addresses(config: &Config) -> impl Iterator<Item = &Address> {
    let with_tls = config.tls.iter().flat_map(|tls| tls.listeners.values());
    let built_in = [&config.resp, &config.zookeeper, &config.peer, &config.http];
    built_in.into_iter().chain(config.listeners.values()).chain(with_tls)
}
