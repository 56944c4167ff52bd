//! The bar that `underpin sql` shows on a terminal while a schema change passes through a table.
//!
//! The shell's requests carry a random tag. A thread finds the session with that tag in
//! `performance_schema`, over a connection of its own.

use crate::items;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use kit::cli::{Remote, Session};
use serde_json::{Value, json};
use sql_engine::attributes::SESSION_TAG;
use std::io::IsTerminal;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// The time before the first look, and between two.
const PAUSE: Duration = Duration::from_millis(500);
/// A statement without any of these words makes no such pass.
const KEYWORDS: [&str; 4] = ["alter", "create", "optimize", "repair"];

/// Dropping it removes the bar, and ends the thread.
pub struct Watch {
    bar: ProgressBar,
    _running: mpsc::Sender<()>,
}

impl Watch {
    /// Watches the session with this tag, if somebody can see a bar and the statements may have one.
    pub fn start(remote: &dyn Remote, tag: &str, statements: &[u8]) -> Option<Watch> {
        let is_keyword =
            |word: &[u8]| KEYWORDS.iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes()));
        let mut words = statements.split(|byte| !byte.is_ascii_alphabetic());
        if !std::io::stderr().is_terminal() || !words.any(is_keyword) {
            return None;
        }
        let session = remote.separate_session().ok()?;
        let query = json!({"sql": format!(
            "SELECT SUBSTRING_INDEX(EVENT_NAME, '/', -1), WORK_COMPLETED, WORK_ESTIMATED \
             FROM performance_schema.events_stages_current \
             JOIN performance_schema.session_account_connect_attrs ON PROCESSLIST_ID = THREAD_ID \
             WHERE ATTR_NAME = '{SESSION_TAG}' AND ATTR_VALUE = '{tag}'"
        )});
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        let ((_running, ended), shown) = (mpsc::channel(), bar.clone());
        let follow = move || {
            while ended.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                // The statement does not depend on the bar, so a failure only leaves it as it is.
                look(&*session, &query, &shown);
            }
        };
        std::thread::Builder::new().spawn(follow).ok()?;
        Some(Watch { bar, _running })
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

fn look(session: &dyn Session, query: &Value, bar: &ProgressBar) -> Option<()> {
    let answer = session.json("POST", "/v1/sql", Some(query), Duration::ZERO).ok()?.json().ok()?;
    let [stage, done, total] = items(&answer["results"][0]["rows"][0]) else { return None };
    let [done, total] = [done, total].map(|cell| cell.as_str()?.parse::<u64>().ok());
    let (stage, done) = (stage.as_str()?, done?);
    let template = match total {
        Some(_) => ["{bar:32} {percent}%  ", stage, ": {human_pos} of about {human_len} rows"],
        None => ["", stage, ": {human_pos} rows"],
    };
    bar.set_style(ProgressStyle::with_template(&template.concat()).ok()?);
    // This draws nothing once the statement has ended and the bar is cleared.
    bar.update(|state| {
        state.set_len(total.unwrap_or(done));
        state.set_pos(done);
    });
    Some(())
}
