//! The time of each test, read from the lines that nextest prints.

use std::collections::BTreeMap;
use std::time::Duration;

/// A test of the gate that takes longer should be made smaller, or move to the deep tier.
const LONG: Duration = Duration::from_secs(20);

/// How many of the slowest tests are shown.
const SHOWN: usize = 10;

/// The times of the tests that have ended, by their names.
#[derive(Debug, Default)]
pub struct Timings(BTreeMap<String, Duration>);

/// The end of one test.
#[derive(Debug, PartialEq, Eq)]
pub struct Ended<'a> {
    /// Whether it passed.
    pub passed: bool,
    /// Its place in the run, such as `12/2559`.
    pub place: &'a str,
}

impl Timings {
    /// Records the time in a line such as `PASS [ 0.012s] ( 12/2559) underpin-base a::b`.
    pub fn hear<'a>(&mut self, line: &'a str) -> Option<Ended<'a>> {
        let (verdict, rest) = line.trim_start().split_once(" [")?;
        let (seconds, rest) = rest.split_once("s] (")?;
        let (place, name) = rest.split_once(") ")?;
        let time = Duration::try_from_secs_f64(seconds.trim().parse().ok()?).ok()?;
        self.0.insert(name.to_owned(), time);
        Some(Ended { passed: verdict == "PASS", place: place.trim() })
    }

    /// Writes all times to `test-times.tsv` in the target directory, and prints the slowest tests.
    pub fn report(&self) {
        let lines = self.lines();
        if lines.is_empty() {
            return;
        }
        let long = self.0.values().filter(|time| **time > LONG).count();
        eprintln!("── the slowest tests; {long} took more than {} s", LONG.as_secs());
        lines.iter().take(SHOWN).for_each(|line| eprint!("   {line}"));
        let path = crate::target().join("test-times.tsv");
        match std::fs::write(&path, lines.concat()) {
            Ok(()) => eprintln!("   all times are in {}", path.display()),
            Err(error) => eprintln!("   cannot write {}: {error}", path.display()),
        }
    }

    /// The seconds and the name of each test, the slowest first.
    fn lines(&self) -> Vec<String> {
        let mut tests = Vec::from_iter(&self.0);
        tests.sort_by(|a, b| b.1.cmp(a.1));
        tests.iter().map(|(name, time)| format!("{:.1}\t{name}\n", time.as_secs_f64())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_test_is_listed_once_and_the_slowest_comes_first() {
        let mut timings = Timings::default();
        let passed = timings.hear("        PASS [   0.512s] (   1/2559) underpin-base a::quick");
        assert_eq!(passed, Some(Ended { passed: true, place: "1/2559" }));
        // Nextest repeats the line of a failed test in its summary.
        for _ in 0..2 {
            let failed = timings.hear("        FAIL [  31.000s] (   2/2559) underpin-e2e::e2e b");
            assert_eq!(failed, Some(Ended { passed: false, place: "2/2559" }));
        }
        assert_eq!(timings.hear("        SLOW [> 60.000s] (─────────) underpin-e2e::e2e c"), None);
        assert_eq!(timings.hear("     Summary [  31.600s] 2 tests run: 1 passed, 1 failed"), None);
        let expected = ["31.0\tunderpin-e2e::e2e b\n", "0.5\tunderpin-base a::quick\n"];
        assert_eq!(timings.lines(), expected);
    }
}
