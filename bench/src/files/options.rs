//! What the benchmark of files measures, as its command line says.

use super::{Case, SETUPS};
use crate::options::{Timed, list, pairs};

/// The options of `files`.
#[derive(Clone, Debug)]
pub struct Options {
    /// The length of a measurement, and where the results go.
    pub timed: Timed,
    /// The numbers of servers, each with its redundancy.
    pub(super) setups: Vec<(u16, &'static str)>,
    /// What is measured, in this order.
    pub(super) cases: Vec<Case>,
}

impl Options {
    /// Reads the words after `files`.
    pub fn parse(words: &[String]) -> Result<Options, String> {
        let timed = Timed::new("files", 3, 3);
        let mut found = Options { timed, setups: SETUPS.to_vec(), cases: Case::ALL.to_vec() };
        let setup = |name: &str| SETUPS.into_iter().find(|(count, _)| count.to_string() == name);
        let case = |name: &str| Case::ALL.into_iter().find(|case| case.describe().0 == name);
        for (flag, value) in pairs(words)? {
            match flag {
                "--nodes" => found.setups = list(flag, value, setup)?,
                "--only" => found.cases = list(flag, value, case)?,
                _ => found.timed.take(flag, value)?,
            }
        }
        Ok(found)
    }
}
