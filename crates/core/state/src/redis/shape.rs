//! What an operation answers, as Redis would say it.
//!
//! An operation of `kv` answers in few forms that every protocol shares. A [`Shape`] makes the
//! command's own answer of that, which then needs no more than to be written (or to be handed to a
//! script).

use super::errors::refusal;
use crate::executor::CommandError;
use crate::keyspace::Answer;
use base::Bytes;

/// How an answer reads where its type alone does not say it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shape {
    /// As its type says: done is OK, nil is null, a list an array.
    Plain,
    /// A word as a status rather than a byte string.
    Status,
    /// Done as 1 and nil as 0.
    OneOrZero,
    /// Milliseconds as seconds, rounded to the nearest; negative numbers are signs and stay.
    Seconds,
    /// A list as a map.
    Map,
    /// A count: zero as null, otherwise this error.
    ErrorIfExists(CommandError),
    /// A count: zero as null, otherwise 1.
    OneIfExists,
    /// Version, expiry and value: version and value.
    VersionAndValue,
    /// A version: a byte string, since it is larger than what many clients keep of a number.
    Version,
}

impl Shape {
    /// What the command `name` says when its operation answered `answer`.
    pub fn say(self, answer: Answer, name: &str) -> Answer {
        match (self, answer) {
            (_, Answer::Refused(refused)) => Answer::Error(refusal(name, &refused).into_bytes()),
            (_, Answer::Conflict(version)) => {
                Answer::Error(format!("CONFLICT the key's version is {version}").into())
            }
            (Shape::Status, Answer::Text(word)) => {
                Answer::Status(Bytes::from_static(word.as_bytes()))
            }
            (Shape::OneOrZero, Answer::Done) => Answer::Integer(1),
            (Shape::OneOrZero, Answer::Nil) => Answer::Integer(0),
            (Shape::Seconds, Answer::Integer(ms @ 0..)) => {
                Answer::Integer(ms.saturating_add(500) / 1000)
            }
            (Shape::Map, Answer::List(list)) => Answer::Map(list),
            (Shape::ErrorIfExists(_) | Shape::OneIfExists, Answer::Integer(0)) => Answer::Nil,
            (Shape::ErrorIfExists(wrong), Answer::Integer(_)) => Answer::Error(wrong.into_bytes()),
            (Shape::OneIfExists, Answer::Integer(_)) => Answer::Integer(1),
            (Shape::VersionAndValue, Answer::List(mut list)) if list.len() == 3 => {
                list.remove(1);
                list[0] = Shape::Version.say(std::mem::replace(&mut list[0], Answer::Nil), name);
                Answer::List(list)
            }
            (Shape::Version, Answer::Integer(version)) => Answer::Bytes(version.to_string().into()),
            (_, answer) => answer,
        }
    }
}
