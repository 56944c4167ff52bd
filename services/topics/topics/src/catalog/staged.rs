//! Gives a topic that a restore has filled its real name, in place of any topic that has it.

use super::tombstone::Tombstone;
use super::{
    CHANGED, CHANGES_NOTICED, Catalog, TOPICS, Topic, encode_row, former_key, id_key, late,
    name_key, read,
};
use crate::{Error, Result};
use handle::db::Transaction;

impl Topic {
    /// How the name of a topic begins while it is being restored.
    pub(crate) const STAGED: &str = "_restoring_";
}

impl Catalog {
    /// Renames a staged topic. One that has the name is deleted in the same step, if it `replaces`.
    pub(crate) async fn publish(&self, staged: &str, name: &str, replaces: bool) -> Result<Topic> {
        Topic::check_name(name)?;
        if !staged.starts_with(Topic::STAGED) || name.starts_with(Topic::STAGED) {
            let why = format!("expected a topic {}… and another name for it", Topic::STAGED);
            return Err(Error::InvalidName(why));
        }
        let now_ms = self.db.time().await?.as_millis() as u64;
        let rename = |txn: Transaction| async move {
            let topic = read(&txn, staged).await?;
            let old = txn.get(&TOPICS, name_key(name)).await?.map(Topic::decode).transpose()?;
            if old.is_some() && !replaces {
                return Err(Error::TopicExists(name.into()));
            }
            let old = old.map(|old| {
                txn.delete(&TOPICS, id_key("id", old.id));
                Tombstone::write(&self.db, &txn, old.id, now_ms)
            });
            let is_recreated = old.is_some() || txn.get(&TOPICS, former_key(name)).await?.is_some();
            let topic = Topic { name: name.into(), is_recreated, ..topic };
            late::note_restore(&txn, now_ms);
            txn.delete(&TOPICS, name_key(staged));
            txn.set(&TOPICS, name_key(name), topic.encode());
            txn.set(&TOPICS, id_key("id", topic.id), encode_row(|row| row.blob(name.as_bytes())));
            txn.set(&TOPICS, CHANGED, encode_row(|row| row.u64(self.db.random())));
            Ok((topic, old))
        };
        let (topic, old) = self.db.transact(rename).await?;
        [staged, name].into_iter().for_each(|name| self.remember(name, None, None));
        handle::locked(&self.cache).all = None;
        // No node may still have the old topic in its cache.
        self.db.sleep(CHANGES_NOTICED).await;
        if let Some(old) = old {
            old.complete_deletion().await?;
        }
        Ok(topic)
    }
}
