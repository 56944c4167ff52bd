//! One request: its words, and whether sending it twice is harmless.

use crate::error::Error;
use bytes::Bytes;
use handle::Word;

/// Commands that change a connection's state, which would affect its next user.
const OF_CONNECTIONS: &[&str] = &[
    "AUTH",
    "CLIENT",
    "DISCARD",
    "EXEC",
    "HELLO",
    "MONITOR",
    "MULTI",
    "PSUBSCRIBE",
    "PUNSUBSCRIBE",
    "QUIT",
    "READONLY",
    "RESET",
    "SELECT",
    "SSUBSCRIBE",
    "SUBSCRIBE",
    "SUNSUBSCRIBE",
    "UNDERPIN.CONSISTENCY",
    "UNDERPIN.GUARD",
    "UNDERPIN.QUORUM",
    "UNSUBSCRIBE",
    "UNWATCH",
    "WATCH",
];

/// A request as RESP has it, an array of byte strings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    words: Vec<Bytes>,
    kind: Kind,
}

/// Whether a command may be retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Read,
    Write,
    RepeatableWrite,
}

impl Command {
    /// A command that changes nothing, and so may be retried freely.
    pub fn read<W: Word>(words: impl IntoIterator<Item = W>) -> Command {
        Command::of(Kind::Read, words)
    }

    /// A write. After an unknown outcome, it is retried only within a session.
    pub fn write<W: Word>(words: impl IntoIterator<Item = W>) -> Command {
        Command::of(Kind::Write, words)
    }

    /// A write that the caller declares safe to repeat, such as a `SET` by the only writer of its
    /// key.
    pub fn repeatable<W: Word>(words: impl IntoIterator<Item = W>) -> Command {
        Command::of(Kind::RepeatableWrite, words)
    }

    /// Appends an argument.
    pub fn word(mut self, word: impl Word) -> Command {
        self.words.push(word.into_bytes());
        self
    }

    /// Its words, the command's name first.
    pub fn words(&self) -> &[Bytes] {
        &self.words
    }

    /// Whether sending it again is harmless without a session.
    pub fn may_repeat(&self) -> bool {
        self.kind != Kind::Write
    }

    /// Whether it changes something, so that a session numbers it.
    pub fn is_write(&self) -> bool {
        self.kind != Kind::Read
    }

    pub(crate) fn is_one_of(&self, names: &[&str]) -> bool {
        let is = |word: &Bytes| names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()));
        self.words.first().is_some_and(is)
    }

    /// Refuses a command that must not be sent on a pooled connection.
    pub(crate) fn check_shareable(&self) -> Result<(), Error> {
        match self.words.first() {
            None => Err(Error::refused("ERR a command without words: its name comes first")),
            Some(name) if self.is_one_of(OF_CONNECTIONS) => Err(Error::refused(&format!(
                "ERR {} changes a connection, and a handle's are shared: use `bucket`, `transact`, \
                 `watch` or a client of its own",
                String::from_utf8_lossy(name)
            ))),
            Some(_) => Ok(()),
        }
    }

    fn of<W: Word>(kind: Kind, words: impl IntoIterator<Item = W>) -> Command {
        Command { words: words.into_iter().map(Word::into_bytes).collect(), kind }
    }

    /// Appends its bytes, after the words in `before` (a session's prefix).
    pub fn encode(&self, before: &[Bytes], out: &mut Vec<u8>) {
        assert!(!self.words.is_empty(), "a command without a name");
        wire::resp::write_request(before.iter().chain(&self.words), out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_may_be_lent() {
        let (key, value) = (String::from("visits"), vec![0xff]);
        let command = Command::write(["SET", &key]).word(&value).word("NX");
        assert_eq!(command.words(), [&b"SET"[..], b"visits", b"\xff", b"NX"]);
        assert_eq!(Command::write([&b"GET"[..], key.as_bytes()]).words()[1], "visits");
    }

    #[test]
    fn what_is_given_is_not_copied() {
        let value = Bytes::from(vec![1; 100]);
        let at = value.as_ptr();
        assert_eq!(Command::write([value]).words()[0].as_ptr(), at);
    }
}
