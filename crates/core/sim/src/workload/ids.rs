//! New ids, of whatever node will answer.

use super::{Histories, Outcome, Work, command};
use crate::check::ids::Taken;
use base::{Bytes, Random};
use wire::resp::Value;

/// Namespaces, what makes them, and whether their order counts for the whole cluster.
pub const NAMES: [(&str, &[&str], bool); 3] = [
    ("times", &["snowflake"], false),
    ("numbers", &["ranges"], false),
    ("orders", &["ranges", "strict"], true),
];

/// Who wants ids of one of them.
pub struct Maker {
    name: usize,
    /// Its namespace is there.
    made: bool,
    asked: Option<u64>,
    taken: Vec<Taken>,
    wrong: Option<String>,
}

impl Maker {
    /// One of the clients of a world.
    pub fn new(number: u64) -> Maker {
        let name = number as usize % NAMES.len();
        Maker { name, made: false, asked: None, taken: Vec::new(), wrong: None }
    }
}

impl Work for Maker {
    fn next(&mut self, now: u64, peace: bool, random: &mut Random) -> Option<Vec<Bytes>> {
        if peace {
            return None;
        }
        self.asked = Some(now);
        let (name, kind, _) = NAMES[self.name];
        Some(match self.made {
            false => command(&[&["ID.CREATE", name], kind].concat()),
            true => {
                let count = random.between(1, 40).to_string();
                command(&["ID.NEXT", name, "COUNT", &count])
            }
        })
    }

    fn outcome(&mut self, now: u64, outcome: Outcome) {
        let Some(invoked) = self.asked.take() else { return };
        match outcome {
            Outcome::Reply(Value::Simple(_)) if !self.made => self.made = true,
            Outcome::Reply(Value::Array(ids)) if self.made && !ids.is_empty() => {
                let ids = ids.iter().filter_map(|id| id.integer()?.try_into().ok()).collect();
                self.taken.push(Taken { invoked, returned: now, ids });
            }
            Outcome::Reply(reply) => self.wrong = Some(format!("ids were answered {reply:?}")),
            // What was given out and not heard of is left out.
            Outcome::NotDone | Outcome::Unknown => {}
        }
    }

    fn finished(&self) -> bool {
        self.asked.is_none()
    }

    fn wrong(&mut self) -> Option<String> {
        self.wrong.take()
    }

    fn report(&mut self, histories: &mut Histories) {
        histories.ids[self.name].append(&mut self.taken);
    }
}
