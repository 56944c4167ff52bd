//! Encodes the reply to EXEC, which combines the answers of its batch with the replies of the
//! commands that the gateway ran itself.

use super::answer;
use crate::resp::table::Spec;
use bytes::BytesMut;
use state::kv::Outcome;
use state::redis::Shape;
use std::ops::Range;
use wire::resp::Out;

/// A transaction whose batch is under way.
#[derive(Debug, Default)]
pub struct Exec {
    pub parts: Vec<(bool, Part)>,
    /// Replies that were made here, one after the other.
    pub written: BytesMut,
    /// EXEC itself came in version 3.
    pub resp3: bool,
}

impl Exec {
    /// The commands that are in its batch.
    pub fn commands(&self) -> impl Iterator<Item = &Spec> {
        self.parts.iter().filter_map(|(_, part)| match part {
            Part::Answer(spec, _) => Some(*spec),
            Part::Written(_) => None,
        })
    }

    /// Writes the transaction's replies.
    pub fn write(self, outcome: Outcome, out: &mut Out) {
        let Outcome::Answers(answers) = outcome else { return out.null_array() };
        let mut answers = answers.into_iter();
        let mut buffer = BytesMut::new();
        let count = self.parts.len();
        for (resp3, part) in self.parts {
            let mut out = Out::new(&mut buffer, resp3);
            match part {
                Part::Written(range) => out.raw(&self.written[range]),
                Part::Answer(spec, shape) => match answers.next() {
                    Some(found) => answer::write(&shape.say(found, spec.name), &mut out),
                    None => out.error(b"ERR unexpected answer to a transaction"),
                },
            }
        }
        out.array(count);
        out.raw(&buffer);
    }
}

/// Where one command's reply comes from, in which version.
#[derive(Debug)]
pub enum Part {
    Written(Range<usize>),
    Answer(&'static Spec, Shape),
}
