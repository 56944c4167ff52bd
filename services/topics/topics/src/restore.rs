//! How a restore treats the rows of topics in a cluster that has some.
//!
//! Topics have random ids, so the rows of different topics never meet. A topic that both sides have
//! keeps its records, and with them whatever describes those records as they are now. A topic
//! that the cluster has deleted or replaced is purged first, and comes back as the backup has it.

use crate::catalog::late::RESTORED;
use crate::catalog::{CACHE_LASTS, TOPICS, Topic};
use crate::compaction::{self, CHECKPOINTS};
use crate::groups::{GROUPS, Group, STAGED, log_in_key};
use crate::{held, purge, queue};
use kit::cli::Session;
use kit::cli::report::{Failed, say};
use kit::restore::{Choice, Conflicts, Difference, Leftovers, Mixed, Role, Rule, UNFINISHED};
use serde_json::json;

pub const RULES: &[Rule] = &[
    Rule::Mixed(Mixed {
        bucket: TOPICS,
        role: role_in_catalog,
        conflicts: Some(Conflicts { what: "some topics", unit: |_| None, choose: choose_topic }),
    }),
    // The other buckets have data only if there is a topic.
    Rule::Mixed(Mixed {
        bucket: GROUPS,
        role: |_| Role::Auxiliary,
        conflicts: Some(Conflicts {
            what: "the members and open transactions of consumer groups",
            unit: |_| None,
            choose: choose_group,
        }),
    }),
    Rule::Mixed(Mixed { bucket: CHECKPOINTS, role: role_in_compaction, conflicts: None }),
    // An older sequence number of releases would make the log drop later messages as repeats.
    Rule::Mixed(Mixed {
        bucket: held::BUCKET,
        role: |key| {
            if key.starts_with(UNFINISHED.as_bytes()) { Role::Local } else { Role::Auxiliary }
        },
        conflicts: Some(Conflicts {
            what: "some topics' delayed and half messages",
            unit: topic_of_held,
            choose: |_| Choice::Replace,
        }),
    }),
    // A queue's entries, timers and cursors refer to each other.
    Rule::Mixed(Mixed {
        bucket: queue::BUCKET,
        role: |_| Role::Auxiliary,
        conflicts: Some(Conflicts {
            what: "some queues",
            unit: topic_and_group,
            choose: |_| Choice::Replace,
        }),
    }),
    Rule::Leftovers(Leftovers {
        what: "some topics",
        catalog: TOPICS,
        cached_for: CACHE_LASTS,
        defines: |key, row| Some(key.starts_with(b"name/").then(|| Topic::decode(row))?.ok()?.id),
        owner,
        purge: request_purge,
    }),
    Rule::Paused(held::CHECK_BACKS),
];

fn request_purge(session: &dyn Session, ids: &[u128]) -> Result<(), Failed> {
    if !ids.is_empty() {
        say("purging what deleted topics have left behind, before they are restored");
    }
    for some in ids.chunks(purge::IDS_MAX).chain(ids.is_empty().then_some(ids)) {
        let body = json!({"ids": Vec::from_iter(some.iter().map(|id| format!("{id:032x}")))});
        let answer = session.json("POST", "/v1/topic-purges", Some(&body), purge::RESERVED);
        let note = |failed: Failed| failed.line("note", "the restore can be repeated");
        answer.and_then(|answer| answer.json()).map_err(note)?;
    }
    Ok(())
}

fn role_in_catalog(key: &[u8]) -> Role {
    match key {
        _ if key.starts_with(b"name/") => Role::Data,
        _ if key == RESTORED.as_bytes() || key == crate::inherited::KEY.as_bytes() => Role::Local,
        _ => Role::Auxiliary,
    }
}

/// The topic's id in a key.
fn owner(bucket: &str, key: &[u8]) -> Option<u128> {
    if bucket == GROUPS.name() {
        return Some(log_in_key(key)?.set);
    }
    let from_id = if bucket == TOPICS.name() {
        let kinds = ["id/", "deleted/", "sequence/", "sent/"];
        kinds.iter().find_map(|kind| key.strip_prefix(kind.as_bytes()))
    } else if bucket == held::BUCKET.name() {
        topic_of_held(key)
    } else {
        [CHECKPOINTS, queue::BUCKET].iter().any(|it| it.name() == bucket).then_some(key)
    };
    from_id?.first_chunk().copied().map(u128::from_be_bytes)
}

/// Another row of the same topic would hide partitions, or have settings that delete the cluster's
/// records. Its logs would also go on with settings that the topic no longer shows. Only the backup's
/// further partitions are needed.
fn choose_topic(Difference { key, backup, cluster }: &Difference) -> Choice {
    match (Topic::decode(backup.clone()), Topic::decode(cluster.clone())) {
        (Ok(saved), Ok(live)) if key.starts_with(b"name/") && saved.id == live.id => {
            if saved.partitions > live.partitions {
                let version = live.config_version;
                let grown = Topic { partitions: saved.partitions, ..live };
                return Choice::Combine(grown.following(version).encode());
            }
            let is_same = live == Topic { pending: false, ..saved };
            if is_same { Choice::Combine(cluster.clone()) } else { Choice::Keep }
        }
        _ => Choice::Replace,
    }
}

/// The row of a group with members belongs to its running coordinator, and a list of staged offsets
/// to the cluster's open transactions.
fn choose_group(Difference { key, cluster, .. }: &Difference) -> Choice {
    let has_members = || Group::decode(cluster.clone()).is_ok_and(|group| group.members > 0);
    let is_in_use =
        key.starts_with(STAGED.as_bytes()) || key.starts_with(b"group/") && has_members();
    if is_in_use { Choice::Keep } else { Choice::Replace }
}

/// A checkpoint says that a log has no superseded records. The cluster's log may have some, and
/// dropping their tombstones would bring them back. Without a checkpoint, compaction starts over.
fn role_in_compaction(key: &[u8]) -> Role {
    if compaction::is_segment_key(key) || crate::Round::is_key(key) {
        Role::IfAbsent
    } else {
        Role::Local
    }
}

/// The topic's id in a key of `_held`. It ends a timer's key, and follows the letter in the others.
fn topic_of_held(key: &[u8]) -> Option<&[u8]> {
    match key {
        [b't' | b'c', ..] => key.last_chunk::<16>().map(|id| &id[..]),
        _ => key.get(1..17),
    }
}

/// The beginning of a key of `_queues`.
fn topic_and_group(key: &[u8]) -> Option<&[u8]> {
    let name_bytes = key.get(16..)?.iter().position(|byte| *byte == 0)?;
    Some(&key[..16 + name_bytes])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{offsets, partition, record};
    use handle::db::Range;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn a_deleted_key_stays_deleted_in_a_log_that_was_compacted_less_than_the_backups() {
        let config = [
            ("cleanup.policy", "compact"),
            ("segment.ms", "1000"),
            ("delete.retention.ms", "60000"),
        ];
        let (topics, partition) = partition(&config).await;
        let db = topics.database();
        let records = [record("a", "1", 0), record("a", "", 0), record("b", "1", 0)];
        let fill = async || {
            for one in records.chunks(1) {
                partition.produce(one).await.unwrap();
            }
        };
        fill().await;
        compaction::compact(&topics, &partition).await.unwrap();
        let saved = db.range(&CHECKPOINTS, &Range::prefix("")).await.unwrap();

        db.delete_logs(partition.topic().id).await.unwrap();
        db.delete_range(&CHECKPOINTS, &Range::prefix("")).await.unwrap();
        fill().await;
        for (key, value) in
            saved.into_iter().filter(|row| role_in_compaction(&row.0) != Role::Local)
        {
            db.set(&CHECKPOINTS, key, value).await.unwrap();
        }
        for _ in 0..2 {
            tokio::time::advance(Duration::from_secs(61)).await;
            compaction::compact(&topics, &partition).await.unwrap();
        }
        assert_eq!(offsets(&partition, 0, 10).await.0, [2]);
    }

    #[tokio::test]
    async fn a_backup_with_more_partitions_does_not_shorten_the_retention() {
        let (_, partition) = partition(&[("retention.ms", "-1")]).await;
        let live = Topic::clone(partition.topic());
        let saved = Topic { partitions: 3, config: crate::Config::default(), ..live.clone() };
        let (backup, cluster) = (saved.encode(), live.encode());
        let choice = choose_topic(&Difference { key: "name/orders".into(), backup, cluster });
        let Choice::Combine(row) = choice else { panic!("{choice:?}") };
        let merged = Topic::decode(row).unwrap();
        assert_eq!((merged.partitions, merged.config, merged.pending), (3, live.config, true));
    }
}
