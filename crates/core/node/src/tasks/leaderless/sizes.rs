//! The size of a bucket without a leader: what all nodes have of it, divided by its replicas. A node
//! that does not answer is taken to have as much as the others.

use super::{Context, Heard, NodePurpose};
use crate::core::{Origin, TRY_AGAIN};
use api::{Call, Reply};
use base::{Failure, KeyRange, Mono};
use state::kv::Bucket;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::meta::BucketRecord;
use std::collections::BTreeMap;

/// The questions in progress.
#[derive(Debug, Default)]
pub(super) struct Sizes {
    open: BTreeMap<u64, Question>,
}

#[derive(Debug)]
struct Question {
    origin: Origin,
    nodes: u64,
    replicas: u64,
    /// What each node has answered so far, unless it has failed.
    answers: Vec<Option<u64>>,
}

impl Sizes {
    pub fn begin(&mut self, cx: &mut Context, (origin, until): (Origin, Mono), of: &BucketRecord) {
        let nodes = Vec::from_iter(cx.cluster.map.nodes.keys().copied());
        let (id, count) = (cx.next_node_request_id(), nodes.len() as u64);
        let replicas = count.min(of.copies.into());
        self.open.insert(id, Question { origin, nodes: count, replicas, answers: Vec::new() });
        for node in nodes {
            let walk = Walk::Sizes(vec![KeyRange::all()]);
            let call = Call::Walk(WalkRequest { bucket: Bucket(of.number), walk });
            match cx.core.hears(node) {
                true => cx.send_to_node(node, until, call, NodePurpose::Size(id)),
                false => self.answered(cx, id, Err(Failure::Unknown)),
            }
        }
    }

    pub fn answered(&mut self, cx: &mut Context, id: u64, result: Result<Heard, Failure>) {
        let Some(question) = self.open.get_mut(&id) else { return };
        question.answers.push(match result {
            Ok(Heard::Walk(WalkReply::Sizes(sizes))) => sizes.first().copied(),
            _ => None,
        });
        if question.answers.len() as u64 == question.nodes {
            let known = question.answers.iter().flatten();
            let all = known.clone().sum::<u64>() * question.nodes;
            let bytes = all.checked_div(known.count() as u64 * question.replicas).ok_or(TRY_AGAIN);
            cx.core.reply(question.origin, bytes.map(|it| Reply::Walk(WalkReply::Sizes(vec![it]))));
            self.open.remove(&id);
        }
    }
}
