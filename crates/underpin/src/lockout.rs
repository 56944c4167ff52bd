//! Warns when a node requires a login and nobody could log in.

use crate::config::Config;
use api::{Call, Consistency, Reply};
use base::Bytes;
use runtime::Cluster;
use state::kv::{Answer, Batch, Bucket, Op, Outcome};
use state::users::Users;
use std::time::Duration;

/// How long to wait for one read of the users, and between two attempts.
const PAUSE: Duration = Duration::from_secs(1);

/// Reads the users in the background, as soon as the cluster has a quorum, and logs the warning.
pub fn warn_if_locked_out(config: &Config, cluster: Cluster) {
    if !config.login_required || config.password.is_some() {
        return;
    }
    let check = async move {
        let users = loop {
            match users(&cluster).await {
                Some(users) => break users,
                None => tokio::time::sleep(PAUSE).await,
            }
        };
        if !users.values().any(gateway::guard::may_log_in) {
            tracing::warn!(
                "`auth.login` is \"required\", but the cluster has no enabled user, so nobody can \
                 log in; restart with `auth.password` set and create one with `underpin user set`"
            );
        }
    };
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.map(|runtime| runtime.block_on(check))
    });
}

async fn users(cluster: &Cluster) -> Option<Users> {
    let batch = Batch::one(Bucket(0), Op::Command(vec![Bytes::from_static(b"UNDERPIN.USERS")]));
    let reply = cluster.call(Call::Kv(batch), Consistency::Strong, PAUSE).await;
    let Ok(Reply::Kv(Outcome::Answers(answers))) = reply else { return None };
    let Some(Answer::Bytes(row)) = answers.first() else { return None };
    Some(state::users::decode(row))
}
