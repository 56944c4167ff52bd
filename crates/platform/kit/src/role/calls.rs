//! What the candidates of a role ask each other. Every answer is yes or no.

use super::Role;
use base::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

#[derive(Clone, Copy, Debug)]
pub enum Question {
    /// Do you hold the role in this epoch, and make progress?
    Working(u64),
    /// Would you take the role?
    Willing,
    /// Take the role, which is vacant. Does it have a holder now?
    Take,
    /// Does this node answer neither your calls nor your heartbeats?
    Silent(u64),
}

impl Question {
    fn encode(self) -> Vec<u8> {
        let (kind, number) = match self {
            Question::Working(epoch) => (1, epoch),
            Question::Willing => (2, 0),
            Question::Take => (3, 0),
            Question::Silent(node) => (4, node),
        };
        [&[kind][..], &number.to_be_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Question> {
        let (kind, number) = bytes.split_first()?;
        let number = u64::from_be_bytes(number.try_into().ok()?);
        match kind {
            1 => Some(Question::Working(number)),
            2 => Some(Question::Willing),
            3 => Some(Question::Take),
            4 => Some(Question::Silent(number)),
            _ => None,
        }
    }
}

/// The name of a role's handler. Such names must be static, so each is kept for the process' life.
pub fn handler_name(role: &'static str) -> &'static str {
    static NAMES: Mutex<BTreeMap<&str, &str>> = Mutex::new(BTreeMap::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    names.entry(role).or_insert_with(|| format!("role-{role}").leak())
}

/// Answers the other candidates for as long as the role exists.
pub fn serve(role: &Role) {
    let weak = Arc::downgrade(&role.0);
    role.0.peers.serve(move |_, request| {
        let asked = weak.upgrade().map(Role).zip(Question::decode(&request));
        async move {
            let Some((role, question)) = asked else { return Bytes::new() };
            Bytes::from(vec![u8::from(role.answer(question).await)])
        }
    });
}

impl Role {
    /// Returns `None` if no answer comes in time.
    pub(super) async fn ask(&self, node: u64, question: Question) -> Option<bool> {
        let ticks = match question {
            Question::Working(_) => 1,
            Question::Take => 2,
            Question::Silent(_) => 6,
            Question::Willing => 16,
        };
        match self.0.peers.call(node, question.encode(), self.tick() * ticks).await.ok()?[..] {
            [answer] => Some(answer == 1),
            _ => None,
        }
    }

    async fn answer(&self, question: Question) -> bool {
        let is_cut_off = self.0.db.is_cut_off();
        match question {
            Question::Working(epoch) => {
                if !self.abstains() && self.replace_earlier_process().await.is_err() {
                    return false;
                }
                let state = self.state();
                let holds = state.tenure.as_ref().is_some_and(|it| it.epoch() == epoch);
                holds && !state.is_stalled && !is_cut_off
            }
            Question::Willing => !self.abstains() && !is_cut_off && !self.is_draining().await,
            Question::Take => {
                self.forget_holder();
                self.holder().await.is_ok()
            }
            Question::Silent(node) => self.finds_silent(node).await,
        }
    }
}
