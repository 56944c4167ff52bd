//! A client's request may be about several keys. Their answers are joined into one.

use super::{Context, reply};
use crate::core::Origin;
use base::Failure;
use state::kv::Answer;
use state::leaderless::Join;
use std::collections::BTreeMap;

/// The requests that wait for the answers about their keys.
#[derive(Debug, Default)]
pub(super) struct Joins(BTreeMap<u64, Request>);

#[derive(Debug)]
struct Request {
    origin: Origin,
    join: Join,
    writes: bool,
    answers: Vec<Option<Answer>>,
}

impl Joins {
    /// Returns the number of the request.
    pub fn begin(
        &mut self,
        cx: &mut Context,
        origin: Origin,
        join: Join,
        writes: bool,
        keys: usize,
    ) -> u64 {
        let number = cx.next_node_request_id();
        self.0.insert(number, Request { origin, join, writes, answers: vec![None; keys] });
        number
    }

    /// Takes the answer about one key, and answers the client if it was the last.
    pub fn answered(&mut self, cx: &mut Context, (number, at): (u64, usize), answer: Answer) {
        let Some(request) = self.0.get_mut(&number) else { return };
        request.answers[at] = Some(answer);
        if request.answers.iter().all(Option::is_some) {
            let Request { origin, join, answers, .. } = self.0.remove(&number).expect("just seen");
            reply(cx, origin, join.of(answers.into_iter().flatten().collect()));
        }
    }

    pub fn fail(&mut self, cx: &mut Context, number: u64, failure: Failure) {
        let Some(request) = self.0.remove(&number) else { return };
        // Of several keys, some may have been written.
        let failure = match failure {
            Failure::NotDone(_) if request.writes && request.answers.len() > 1 => Failure::Unknown,
            failure => failure,
        };
        cx.core.reply(request.origin, Err(failure));
    }
}
