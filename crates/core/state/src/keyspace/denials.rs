//! Reports the commands that a user's rules have refused inside scripts.
//!
//! The client's node keeps `ACL LOG` and the audit log, but only the leader sees what a script calls.
//! The client's node therefore adds a marker to the batch, and the leader answers it with the denials:
//!
//! ```text
//! EVAL "return redis.pcall('GET', 'secret')" 0      an error
//! Say([MARKER])                                     [MARKER, ["get", 0, "key", "secret"]]
//! ```

use super::{Answer, Batch, Bucket, Op};
use base::Bytes;

const MARKER: Answer = Answer::Status(Bytes::from_static(b"denied calls"));
/// So many different denials of one batch are reported.
const DENIALS_MAX: usize = 32;
/// So much of a key's or a channel's name is reported.
const NAME_BYTES_MAX: usize = 1024;

/// A command that a script was not allowed to call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// The command's name, as the table has it.
    pub command: Bytes,
    /// The bucket that the script had selected.
    pub bucket: Bucket,
    /// `command`, `key` or `channel`, as in `ACL LOG`.
    pub reason: Bytes,
    /// The name of that command, key or channel.
    pub object: Bytes,
}

/// The denials of a batch so far.
#[derive(Debug, Default)]
pub(crate) struct Denials(Vec<Denial>);

impl Denials {
    pub fn note(
        &mut self,
        command: &'static str,
        bucket: Bucket,
        (reason, object): (&'static str, &[u8]),
    ) {
        let object = Bytes::copy_from_slice(&object[..object.len().min(NAME_BYTES_MAX)]);
        let denial = Denial { command: command.into(), bucket, reason: reason.into(), object };
        if self.0.len() < DENIALS_MAX && !self.0.contains(&denial) {
            self.0.push(denial);
        }
    }

    /// The report, if this operation asks for it.
    pub fn answer(&self, op: &Op) -> Option<Answer> {
        let fields = |Denial { command, bucket, reason, object }| {
            let [command, reason, object] = [command, reason, object].map(Answer::Bytes);
            Answer::List(vec![command, Answer::Integer(bucket.0.into()), reason, object])
        };
        let denials = self.0.iter().cloned().map(fields);
        matches!(op, Op::Say(answer) if answer.items() == [MARKER])
            .then(|| Answer::List([MARKER].into_iter().chain(denials).collect()))
    }
}

/// Asks for the report. The batch has one more answer then.
pub fn ask(batch: &mut Batch) {
    let bucket = batch.ops.first().map_or(Bucket(0), |(bucket, _)| *bucket);
    batch.ops.push((bucket, Op::Say(Box::new(Answer::List(vec![MARKER])))));
}

/// The denials in the answers to such a batch.
pub fn reported(answers: &[Answer]) -> impl Iterator<Item = Denial> {
    use Answer::{Bytes, Integer};
    let mut reports = answers.iter().skip(1).filter_map(|it| it.items().strip_prefix(&[MARKER]));
    let denials = reports.next_back().unwrap_or_default();
    denials.iter().filter_map(|denial| match denial.items() {
        [Bytes(command), Integer(bucket), Bytes(reason), Bytes(object)] => Some(Denial {
            command: command.clone(),
            bucket: Bucket(u16::try_from(*bucket).ok()?),
            reason: reason.clone(),
            object: object.clone(),
        }),
        _ => None,
    })
}
