//! Finds the stored secrets, and seals them with another key.
//!
//! Each write is conditional on the version that was read, so it brings back no secret that has been
//! changed or deleted meanwhile.

use super::Keeper;
use crate::users::access_keys;
use api::{Call, Consistency, Reply};
use base::Bytes;
use handle::db::{Versioned, Write};
use kit::secrets::{Row, key_of};
use state::kv::{Answer, Batch, Bucket, Condition, Op, Outcome};
use state::users::{BUCKET, KEY};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);
const USERS_AT_ONCE: usize = 20;

impl Keeper {
    /// The secrets of access keys and of services, as they are stored.
    pub(super) async fn all_stored(&self) -> Result<Vec<String>, String> {
        self.context.users().catch_up().await;
        let users = self.book.users();
        let of_users = users.values().flat_map(|user| user.access_keys.values().cloned());
        let of_services = self.rows().await?.into_iter().map(|(_, _, stored)| stored);
        Ok(of_users.chain(of_services).collect())
    }

    /// Seals with the key `id` all secrets that this node can open.
    pub(super) async fn seal_stored(&self, id: &str) -> Result<(), String> {
        let (secrets, users) = (self.context.secrets(), self.book.users());
        let is_due = |stored: &str| {
            key_of(stored).is_none_or(|key| key != id && secrets.keys().ids().any(|it| it == key))
        };
        if users.values().flat_map(|user| user.access_keys.values()).any(|it| is_due(it)) {
            self.seal_access_keys().await?;
        }
        for (row, found, stored) in self.rows().await?.into_iter().filter(|it| is_due(&it.2)) {
            let sealed = secrets.seal_again(&stored, row.purpose).await?;
            let value = Write::set((row.set)(&found.value, &sealed).ok_or("a row is malformed")?);
            let db = self.context.database();
            let written = db.compare_and_set(&row.bucket, row.key, found.version, value).await;
            written.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// The services' rows that have a secret, each with its value and that secret.
    pub(super) async fn rows(&self) -> Result<Vec<(&'static Row, Versioned, String)>, String> {
        let mut all = Vec::new();
        for row in Vec::from_iter(self.context.services().iter().flat_map(|it| it.secrets)) {
            let found = self.context.database().get(&row.bucket, row.key).await;
            if let Some(found) = found.map_err(|error| error.to_string())?
                && let Some(stored) = (row.get)(&found.value)
            {
                all.push((row, found, stored));
            }
        }
        Ok(all)
    }

    async fn seal_access_keys(&self) -> Result<(), String> {
        let (key, secrets) = (Bytes::from_static(KEY), self.context.secrets());
        let mut read = Batch::one(BUCKET, Op::Versions(vec![key.clone()]));
        read.ops.push((Bucket(0), Op::Command(vec!["UNDERPIN.USERS".into()])));
        let answers = self.run_batch(read).await?;
        let [Answer::List(versions), Answer::Bytes(row)] = &answers[..] else {
            return Err("the users could not be read".into());
        };
        let [Answer::Integer(version)] = &versions[..] else {
            return Err("the users' row has no version".into());
        };
        let mut ops = Vec::new();
        for (name, user) in state::users::decode(row) {
            let mut rules = Vec::new();
            for (id, stored) in &user.access_keys {
                let sealed = secrets.seal_again(stored, &access_keys::purpose(id)).await.ok();
                let sealed = sealed.filter(|sealed| sealed != stored);
                rules.extend(sealed.map(|sealed| Bytes::from(format!("accesskey:{id}:{sealed}"))));
            }
            if !rules.is_empty() {
                let words = ["ACL".into(), "SETUSER".into(), name].into_iter().chain(rules);
                ops.push((Bucket(0), Op::Command(words.collect())));
            }
        }
        // Each command rewrites the whole row, so many users take several rounds.
        ops.truncate(USERS_AT_ONCE);
        if ops.is_empty() {
            return Ok(());
        }
        let conditions = vec![Condition { bucket: BUCKET, key, version: *version as u64 }];
        self.run_batch(Batch { conditions, ops }).await.map(drop)
    }

    async fn run_batch(&self, batch: Batch) -> Result<Vec<Answer>, String> {
        match self.node.call(Call::Kv(batch), Consistency::Strong, TIMEOUT).await {
            Ok(Reply::Kv(Outcome::Answers(answers))) => Ok(answers),
            Ok(_) => Err("the users have changed meanwhile".into()),
            Err(failure) => Err(format!("{failure:?}")),
        }
    }
}
