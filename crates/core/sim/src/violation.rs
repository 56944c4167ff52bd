//! A violated invariant, and the kind of checker that found it.
//!
//! The simulator has three kinds of checkers. An assertion inside a core finds a bug at once and
//! has the most detail. The observer sees every log and commit index, and finds it soon. A client
//! sees only answers and finds it late, but what it finds is what users would suffer from. Each
//! kind must work alone, because an assertion can be wrong or missing, and the observer knows only
//! the invariants that someone wrote down.

use std::fmt;

/// A kind of check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Checker {
    /// An assertion, or a panic, inside the code that is tested.
    Assertion,
    /// The observer of all logs.
    Observer,
    /// Something that a client could check by what it is answered, or by getting no answer.
    Client,
}

impl fmt::Display for Checker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Checker::Assertion => "assertion",
            Checker::Observer => "watch",
            Checker::Client => "client",
        })
    }
}

/// Something is not as promised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Who says so.
    pub checker: Checker,
    /// What is wrong.
    pub what: String,
}

impl Violation {
    /// Findings of one kind are told by the same checker in the same words, but for names and numbers.
    pub fn kind(&self) -> String {
        let first = self.what.lines().next().unwrap_or_default();
        let is_word = |word: &&str| word.len() > 1 && word.chars().all(|c| c.is_ascii_lowercase());
        let plain = first.split(|c: char| !c.is_alphanumeric()).filter(is_word);
        let words: Vec<&str> = plain.take(12).collect();
        format!("{}: {}", self.checker, words.join(" "))
    }
}

/// What a panic said.
pub(crate) fn panicked(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    format!("panic: {}", text.unwrap_or("without words"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_the_checker_and_the_words() {
        let of = |what: &str| Violation { checker: Checker::Client, what: what.into() }.kind();
        assert_eq!(
            of("register 3 is not linearizable near\n  7"),
            of("register 12 is not linearizable near")
        );
        assert_eq!(of("clients [1, 2] are late"), "client: clients are late");
        assert_ne!(of("clients [1] are late"), of("clients [1] are lost"));
    }
}
