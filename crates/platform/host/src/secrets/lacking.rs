//! Finds the nodes that lack the key of a stored secret, for the cluster's status.

use super::Keeper;
use handle::Later;
use kit::secrets::key_of;
use std::time::Duration;
use tokio::time::timeout;
use web::{Problem, problem};

/// How long each of the two steps may take. Without a quorum, the services' rows cannot be read.
const STEP_MAX: Duration = Duration::from_millis(500);

impl web::Check for Keeper {
    fn problems(&self) -> Later<Vec<Problem>> {
        let keeper = self.clone();
        Box::pin(async move {
            let mut used = keeper.keys_of_access_keys();
            let rows = timeout(STEP_MAX, keeper.rows()).await.ok().and_then(Result::ok);
            used.extend(rows.iter().flatten().filter_map(|row| key_of(&row.2)).map(Into::into));
            if used.is_empty() {
                return Vec::new();
            }
            let nodes = timeout(STEP_MAX, keeper.keys_by_node()).await.unwrap_or_default();
            let describe = |id: &String| {
                let lacking =
                    nodes.iter().filter(|(_, ids)| ids.as_ref().is_some_and(|it| !it.contains(id)));
                let lacking =
                    Vec::from_iter(lacking.map(|(node, _)| format!("n{node}"))).join(", ");
                let what = format!(
                    "the key {id} is missing on {lacking}, where the access keys and the passwords \
                     of replication sources that are sealed with it do not work"
                );
                let help = "add that key to the file that `secrets.key_file` names, and restart the \
                            node. To see which nodes have it: underpin secrets";
                (!lacking.is_empty()).then(|| problem(true, what, help))
            };
            used.iter().filter_map(describe).collect()
        })
    }
}
