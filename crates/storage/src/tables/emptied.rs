//! Finds the files of the last level whose rows are all deleted.
//!
//! A merge needs room for every row that it keeps, so on a full disk it may never reach them. But a
//! dropped table or a purged log deletes whole ranges of keys, and the files inside those can go
//! without a byte being copied.

use lsm_tree::{AbstractTree, AnyTree, Error, Guard, KeyRange, SeqNo, Slice};

/// The ranges whose files can be dropped, as long as nothing is ingested.
pub(super) fn ranges(tree: &AnyTree) -> Result<Vec<KeyRange>, Error> {
    let (version, mut found) = (tree.current_version(), Vec::new());
    let last_level = version.iter_levels().last().and_then(|level| level.first_run());
    // The outermost files stay, because `lsm-tree` merges a file only into a level that encloses it.
    let Some([_, inner @ .., _]) = last_level.map(|run| &run[..]) else { return Ok(found) };
    for range in inner.iter().map(|file| &file.metadata.key_range) {
        if is_empty(tree, range)? && !would_uncover_rows(tree, range) {
            found.push(range.clone());
        }
    }
    Ok(found)
}

fn is_empty(tree: &AnyTree, range: &KeyRange) -> Result<bool, Error> {
    // Rows are mostly deleted in ascending order, so this saves reading a partly deleted file.
    if tree.contains_key(range.max(), SeqNo::MAX)? {
        return Ok(false);
    }
    let first = tree.range::<Slice, _>(range.min()..=range.max(), SeqNo::MAX, None).next();
    Ok(first.map(Guard::key).transpose()?.is_none())
}

/// `lsm-tree` drops every file within the range. Their tombstones may hide rows of an older file that
/// reaches beyond it, and so stays.
fn would_uncover_rows(tree: &AnyTree, range: &KeyRange) -> bool {
    let version = tree.current_version();
    let mut tombstones: Vec<&KeyRange> = Vec::new();
    // The newest files come first.
    for file in version.iter_tables().map(|file| &file.metadata) {
        if range.contains_range(&file.key_range) {
            tombstones.extend((file.tombstone_count > 0).then_some(&file.key_range));
        } else if tombstones.iter().any(|it| it.overlaps_with_key_range(&file.key_range)) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::super::tests::{Rows, Scratch, ingest, key, scan};
    use super::super::{LsmOptions, LsmTables, RangeLimit, Tables};
    use base::{Bytes, KeyRange, Random};
    use std::collections::BTreeSet;

    #[test]
    fn dropping_files_changes_no_generation() {
        let limit = RangeLimit { rows: 50, bytes: usize::MAX };
        for seed in 0..12 {
            let (scratch, mut random) = (Scratch::new(), Random::new(seed));
            let options = LsmOptions { table_bytes: 4 << 10, ..LsmOptions::default() };
            let tables = LsmTables::create(&scratch.0, options).unwrap();
            // As on a full disk.
            tables.lend(0).unwrap();
            let mut kept = vec![(0, Rows::new())];
            for step in 0..40 {
                // Six files go to the last level, and short runs pile up above them.
                let (names, deletes, merges) = match step {
                    0..6 => (4 * step..4 * step + 4, false, true),
                    _ => {
                        let first = random.below(24);
                        (first..first + random.between(1, 4), random.chance(2, 3), step % 17 == 0)
                    }
                };
                let value = (!deletes).then(|| Bytes::from(vec![step as u8; 500]));
                let run: Rows = names.map(|name| (key(1, name), value.clone())).collect();
                let mut rows = kept[kept.len() - 1].1.clone();
                rows.extend(run.clone());
                kept.push((ingest(&tables, &run).unwrap(), rows));
                kept.drain(..kept.len().saturating_sub(3));
                if merges {
                    tables.compact(kept[0].0, &BTreeSet::new()).unwrap();
                }
                for (generation, rows) in &kept {
                    let live = rows.clone().into_iter().filter_map(|(k, v)| Some((k, v?)));
                    let found = scan(&tables, &KeyRange::all(), *generation, limit);
                    assert!(live.eq(found), "seed {seed}, step {step}");
                }
            }
        }
    }
}
