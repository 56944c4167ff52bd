//! The error with which a command fails, in the words that Redis uses.

use base::Bytes;
use std::borrow::Cow;

/// An error's text, its first word included. Bytes, since it may quote what a client sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandError(Cow<'static, [u8]>);

impl CommandError {
    /// This text.
    pub const fn of(text: &'static str) -> CommandError {
        CommandError(Cow::Borrowed(text.as_bytes()))
    }

    /// A text with a client's word in it: at most 128 bytes, and only those before a zero byte,
    /// as Redis quotes.
    pub fn quoting(before: &str, word: &[u8], after: &str) -> CommandError {
        CommandError(Cow::Owned(
            [before.as_bytes(), quotable(word, 128), after.as_bytes()].concat(),
        ))
    }

    /// The text.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The text, as an answer holds it.
    pub fn into_bytes(self) -> Bytes {
        match self.0 {
            Cow::Borrowed(text) => Bytes::from_static(text),
            Cow::Owned(text) => text.into(),
        }
    }
}

/// What Redis shows of a word in an error.
pub fn quotable(word: &[u8], most: usize) -> &[u8] {
    let word = &word[..word.len().min(most)];
    let end = word.iter().position(|&byte| byte == 0).unwrap_or(word.len());
    &word[..end]
}

impl From<&'static str> for CommandError {
    fn from(text: &'static str) -> CommandError {
        CommandError::of(text)
    }
}

impl From<String> for CommandError {
    fn from(text: String) -> CommandError {
        CommandError(Cow::Owned(text.into_bytes()))
    }
}

impl From<Vec<u8>> for CommandError {
    fn from(text: Vec<u8>) -> CommandError {
        CommandError(Cow::Owned(text))
    }
}
