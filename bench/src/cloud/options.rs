//! What the benchmark of zones measures, as its command line says.

use super::lines::{Bulk, Line, Requests, System};
use crate::options::{Timed, list, numbers, pairs};
use std::time::Duration;

/// The options of `cloud`.
#[derive(Clone, Debug)]
pub struct Options {
    /// The length of a measurement, and where the results go.
    pub timed: Timed,
    /// The times of a sync, in milliseconds.
    pub syncs_ms: Vec<usize>,
    only: Vec<Line>,
    peers: Vec<System>,
}

impl Options {
    /// Reads the words after `cloud`.
    pub fn parse(words: &[String]) -> Result<Options, String> {
        let mut found = Options {
            timed: Timed::new("cloud", 3, 3),
            syncs_ms: vec![1, 2],
            only: Line::ALL.into(),
            peers: System::PEERS.into(),
        };
        let line = |name: &str| Line::ALL.into_iter().find(|it| it.name() == name);
        let peer =
            |name: &str| System::PEERS.into_iter().find(|it| it.name().to_lowercase() == name);
        for (flag, value) in pairs(words)? {
            match flag {
                "--only" => found.only = list(flag, value, line)?,
                "--peers" if value == "none" => found.peers.clear(),
                "--peers" => found.peers = list(flag, value, peer)?,
                "--sync" => found.syncs_ms = numbers(flag, value)?,
                _ => found.timed.take(flag, value)?,
            }
        }
        Ok(found)
    }

    /// The measured time of a line.
    pub fn time(&self) -> Duration {
        Duration::from_secs(self.timed.seconds as u64)
    }

    /// The systems that have a line of requests to run.
    pub(super) fn systems(&self) -> Vec<System> {
        let all = [System::Underpin].into_iter().chain(self.peers.iter().copied());
        all.filter(|system| !self.requests(*system).is_empty()).collect()
    }

    /// Those lines of a system.
    pub(super) fn requests(&self, system: System) -> Vec<Requests> {
        let served = |line| match line {
            Line::Requests(requests) if system.serves(requests.request) => Some(requests),
            _ => None,
        };
        self.lines().filter_map(served).collect()
    }

    /// The bulk work that Underpin is to do.
    pub(super) fn bulks(&self) -> Vec<Bulk> {
        let bulk = |line| if let Line::Beside(bulk) = line { Some(bulk) } else { None };
        self.lines().filter_map(bulk).collect()
    }

    fn lines(&self) -> impl Iterator<Item = Line> {
        Line::ALL.into_iter().filter(|line| self.only.contains(line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, String> {
        Options::parse(&Vec::from_iter(line.split(' ').map(String::from)))
    }

    #[test]
    fn only_systems_with_a_chosen_line_are_started() {
        let options = parse("--only move,update,producer").unwrap();
        assert_eq!(options.systems(), [System::Underpin, System::MySql]);
        assert_eq!(options.bulks(), [Bulk::Producer, Bulk::Move]);
        assert_eq!(parse("--peers none").unwrap().systems(), [System::Underpin]);
        assert_eq!(parse("--peers redis").unwrap_err(), "--peers: there is no redis");
    }
}
