//! Reads the node's answers about buckets.

use api::Reply;
use base::Bytes;
use state::kv::{Answer, Bucket, Outcome};

/// The bucket that SELECT found, and its name.
pub fn found(reply: &Reply) -> Option<(Bucket, Bytes)> {
    let Reply::Kv(Outcome::Answers(answers)) = reply else { return None };
    let Some(Answer::List(found)) = answers.first() else { return None };
    let [Answer::Integer(number), Answer::Bytes(name)] = &found[..] else { return None };
    Some((Bucket(u16::try_from(*number).ok()?), name.clone()))
}

/// Whether an item of the list of buckets is a system bucket.
pub fn is_system_bucket(bucket: &Answer) -> bool {
    let Answer::Map(fields) = bucket else { return false };
    fields.as_chunks::<2>().0.iter().any(|field| match field {
        [Answer::Bytes(label), Answer::Bytes(name)] => label == "name" && name.starts_with(b"_"),
        _ => false,
    })
}
