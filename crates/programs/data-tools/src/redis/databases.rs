//! Which of the source's databases are imported, and into which of the cluster's.

use crate::backup::DATABASES;
use kit::cli::report::{Exit, Failed};
use std::collections::{BTreeMap, BTreeSet};

/// By default, each database goes into the one with its number.
#[derive(Clone, Debug, Default)]
pub struct Databases {
    /// If there are any, the others are not imported.
    chosen: BTreeMap<u64, u8>,
}

impl Databases {
    /// Takes the pairs of `--map`, or the database of the source's URL.
    pub fn new(pairs: &[(u64, u8)], of_url: Option<u64>) -> Result<Databases, Failed> {
        let usage = |what: String| Err(Failed::new(Exit::Usage, what));
        let chosen = BTreeMap::from_iter(pairs.iter().copied());
        if BTreeSet::from_iter(chosen.values()).len() < pairs.len() {
            return usage("--map names a database twice on one side".into());
        }
        match of_url {
            None => Ok(Databases { chosen }),
            Some(only) if chosen.keys().eq([&only]) => Ok(Databases { chosen }),
            Some(only) if !chosen.is_empty() => usage(format!(
                "the URL names database {only} and --map others; remove it from the URL"
            )),
            Some(only) => match Databases::default().target(only) {
                Some(target) => Ok(Databases { chosen: [(only, target)].into() }),
                None => usage(format!("the cluster has {DATABASES} databases; add --map {only}=0")),
            },
        }
    }

    /// Whether only some are imported, so that the cluster's others may be in use.
    pub fn is_partial(&self) -> bool {
        !self.chosen.is_empty()
    }

    pub fn is_wanted(&self, source: u64) -> bool {
        !self.is_partial() || self.chosen.contains_key(&source)
    }

    /// Where a database goes, unless it is not wanted or has no place.
    pub fn target(&self, source: u64) -> Option<u8> {
        match self.is_partial() {
            true => self.chosen.get(&source).copied(),
            false => u8::try_from(source).ok().filter(|target| *target < DATABASES),
        }
    }

    /// The cluster's databases that the import may write.
    pub fn targets(&self) -> Vec<u8> {
        match self.is_partial() {
            true => self.chosen.values().copied().collect(),
            false => (0..DATABASES).collect(),
        }
    }
}

/// Reads `FROM=TO`.
pub fn parse_pair(text: &str) -> Result<(u64, u8), String> {
    let pair = text.split_once('=').and_then(|(from, to)| from.parse().ok().zip(to.parse().ok()));
    pair.filter(|(_, to)| *to < DATABASES)
        .ok_or_else(|| format!("expected two numbers such as 0=3, the second below {DATABASES}"))
}
