//! How often logins read the users.

use sql_engine::users::{Account, KEPT_FOR, LOCKED, Users};
use std::sync::Arc;

#[tokio::test(start_paused = true)]
async fn logins_share_a_reading_until_it_is_old_or_lacks_their_user() {
    let cluster = kit::testing::Cluster::new(1);
    let users = Users::new(&cluster.context(&crate::SERVICE, 1));
    let first = users.recent_for("default");
    assert!(["default", "nobody"].iter().all(|it| Arc::ptr_eq(&first, &users.recent_for(it))));
    cluster.users().add("new", "secret", &[]);
    assert!(users.recent_for("new").get("new").is_some());
    cluster.users().add("new", "secret", &[LOCKED]);
    tokio::time::sleep(KEPT_FOR).await;
    assert!(users.recent_for("new").get("new").is_some_and(Account::is_locked));
}
