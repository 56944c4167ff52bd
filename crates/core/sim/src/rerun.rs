//! A script is run in the world that it is of.

use crate::script::{Kind, Script};
use crate::violation::Violation;

impl Script {
    /// Runs it; what was violated, and what happened until then.
    pub fn run(
        &self,
        watched: bool,
        reader: Option<&mut dyn FnMut(&str)>,
    ) -> (Option<Violation>, Script) {
        let (violation, mut script) = match self.kind {
            Kind::Raft => {
                let report = crate::raft::replay(self, watched, reader);
                (report.violation, report.script)
            }
            Kind::Nodes => {
                let report = crate::replay(self, watched, reader);
                (report.finding(), report.script)
            }
        };
        script.comment.clone_from(&self.comment);
        (violation, script)
    }
}
