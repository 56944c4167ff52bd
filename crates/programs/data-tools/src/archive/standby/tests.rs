use super::changes::Changes;
use crate::archive::LocationArgs;
use crate::archive::collections::Collections;
use crate::archive::layers::{self, LayerWriter};
use crate::archive::packs::Packs;
use crate::archive::point::Point;
use crate::archive::store::Archive;
use crate::backup::file::{Key, SLICE, SLICES_END, STRING, TOMBSTONE, UNREADABLE};
use crate::backup::snapshot_read::place;
use base::{Bytes, Random};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::AtomicBool;

fn archive_in(folder: &Path) -> Archive {
    let location = folder.display().to_string();
    let archive = Archive::new(&LocationArgs { location, s3_endpoint: None, key_file: None });
    archive.inspect(|archive| drop(archive.claim("primary").unwrap())).unwrap()
}

#[test]
fn the_changes_between_states_lead_to_the_newer_one_through_merges_and_new_bases() {
    let folder = tempfile::tempdir().unwrap();
    let (archive, is_stopped) = (archive_in(folder.path()), AtomicBool::new(false));
    let (mut packs, mut random) = (Packs::new(&archive, 1, &is_stopped), Random::new(1));
    let (mut primary, mut standby) = (BTreeMap::new(), BTreeMap::<Bytes, Vec<Key>>::new());
    let (mut old, mut written) = (Vec::new(), 0);
    for round in 0..60 {
        let mut changed = BTreeMap::new();
        for _ in 0..if round == 0 { 2_000 } else { 5 } {
            let key = Bytes::from(random.below(1_000).to_string());
            let kinds = match random.below(100) {
                0 => &[SLICE, SLICE, SLICES_END][..],
                1..30 => &[TOMBSTONE],
                30..40 => &[UNREADABLE],
                _ => &[STRING],
            };
            let value = |kind| if kind == SLICES_END { String::new() } else { round.to_string() };
            let entry = |kind: &u8| Key {
                key: key.clone(),
                kind: *kind,
                ends_at_ms: None,
                value: value(*kind).into(),
            };
            changed.insert(place(0, &key), Vec::from_iter(kinds.iter().map(entry)));
        }
        primary.extend(changed.clone());
        primary.retain(|_, entries| entries[0].kind != TOMBSTONE);
        let (mut new, entries) =
            if round % 20 == 0 { (Vec::new(), &primary) } else { (old.clone(), &changed) };
        if new.len() > 4 {
            let merged = layers::merge(&mut packs, 0, &new[1..], &Collections::new()).unwrap();
            new.splice(1.., [merged]);
        }
        let mut layer = LayerWriter::new(0, new, Collections::new());
        entries.values().flatten().for_each(|key| layer.push(&mut packs, key.clone()).unwrap());
        let new = layer.finish(&mut packs).unwrap().0;
        packs.flush().unwrap();

        let mut changes = Changes::new(&archive, 0, (&old, &new)).unwrap();
        while let Some(key) = changes.next().unwrap() {
            let entries = standby.entry(place(0, &key.key)).or_default();
            written += usize::from(round > 0);
            if entries.last().is_some_and(|it| it.kind != SLICE) {
                entries.clear();
            }
            entries.push(key);
        }
        standby.retain(|_, entries| entries[0].kind != TOMBSTONE);
        assert_eq!(standby, primary, "round {round}");
        old = new;
    }
    assert!(written < 2 * 60 * 5, "{written} entries were written");
}

#[test]
fn pruning_spares_what_a_standby_has_pinned_and_only_one_seal_follows_a_point() {
    let folder = tempfile::tempdir().unwrap();
    let archive = archive_in(folder.path());
    let point = |number: u64| Point {
        number,
        id: number.into(),
        checkpoint: number,
        ended_ms: number,
        ..Point::default()
    };
    (1..=5).for_each(|number| assert!(archive.publish(&point(number)).unwrap().is_some()));
    archive.pin("a-b", Some(2)).unwrap();
    archive.pin("c", Some(4)).unwrap();
    archive.prune(5).unwrap();
    assert_eq!(archive.numbers().unwrap(), [2, 3, 4, 5]);
    archive.pin("a-b", None).unwrap();
    archive.prune(5).unwrap();
    assert_eq!(archive.numbers().unwrap(), [4, 5]);

    assert!(archive.seal(&point(5), Some("c")).unwrap());
    assert!(!archive.seal(&point(5), Some("a-b")).unwrap());
    assert_eq!(archive.publish(&point(6)).unwrap(), None);
    assert_eq!([5, 6, 7].map(|it| archive.sealed_by(it).unwrap()), [None, Some("c".into()), None]);
    assert_eq!(archive.state(6).unwrap().point.number, 6);
}
