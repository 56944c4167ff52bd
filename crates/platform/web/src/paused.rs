//! Tells of the work that a restore has [paused](kit::paused).

use crate::problems::{Problem, problem};
use kit::handle::db::Database;
use kit::handle::locked;
use kit::paused::{RESUME, kinds};
use std::sync::Mutex;
use std::time::Duration;

/// A status must not wait for an election.
const READ_MAX: Duration = Duration::from_millis(250);

/// What was last found to be paused.
#[derive(Default)]
pub(crate) struct Paused(Mutex<Vec<String>>);

impl Paused {
    /// While the cluster cannot be read, the last findings stay.
    pub async fn problems(&self, db: Option<&Database>) -> Vec<Problem> {
        if let Some(db) = db.filter(|db| !db.is_cut_off())
            && let Some(Ok(found)) = db.within(READ_MAX, kinds(db)).await
        {
            *locked(&self.0) = found;
        }
        let help = format!("once the original cluster is out of use, run: {RESUME}");
        let describe = |what| problem(false, format!("a restore has paused {what}"), &help);
        locked(&self.0).iter().map(describe).collect()
    }
}
