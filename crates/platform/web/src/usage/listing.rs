//! Reads the node's lists of buckets and of shards.

use crate::Site;
use crate::health::ANSWER_MAX;
use api::leaderless::Ask;
use api::{Call, Consistency, Reply};
use state::kv::{Answer, Outcome};

pub(super) const SILENT: &str = "the node does not answer; try again";

/// The entries of a list.
pub(super) async fn ask(site: &Site, list: Ask) -> Result<Vec<Answer>, String> {
    let call = Call::Leaderless(Box::new(list));
    match site.nodes[0].call(call, Consistency::Strong, ANSWER_MAX).await {
        Ok(Reply::Kv(Outcome::Answers(answers))) => match answers.into_iter().next() {
            Some(Answer::List(all)) => Ok(all),
            _ => Err(SILENT.into()),
        },
        _ => Err(SILENT.into()),
    }
}

pub(super) fn field<'a>(entry: &'a Answer, name: &str) -> Option<&'a Answer> {
    let Answer::Map(fields) = entry else { return None };
    fields.as_chunks::<2>().0.iter().find_map(|field| match field {
        [Answer::Bytes(field), value] if field == name => Some(value),
        _ => None,
    })
}

pub(super) fn text(entry: &Answer, name: &str) -> String {
    let Some(Answer::Bytes(text)) = field(entry, name) else { return String::new() };
    String::from_utf8_lossy(text).into_owned()
}

pub(super) fn number(entry: &Answer, name: &str) -> u64 {
    let Some(Answer::Integer(number)) = field(entry, name) else { return 0 };
    number.unsigned_abs()
}
