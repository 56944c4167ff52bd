use super::LocationArgs;
use super::catalog::{self, Catalog, Name, Segment, Stream};
use super::collections::Collections;
use super::layers::{self, LayerWriter, Merge};
use super::location::{Directory, Location, rename_to_new};
use super::packs::Packs;
use super::point::Point;
use super::store::Archive;
use crate::backup::file::{Key, SLICE, SLICES_END, STRING, TOMBSTONE};
use crate::backup::snapshot_read::place;
use base::{Bytes, Random};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

#[test]
fn layers_read_like_a_map_however_they_are_merged() {
    let folder = tempfile::tempdir().unwrap();
    let location = folder.path().display().to_string();
    let archive =
        Archive::new(&LocationArgs { location, s3_endpoint: None, key_file: None }).unwrap();
    archive.claim("cluster").unwrap();
    let (is_stopped, mut random) = (AtomicBool::new(false), Random::new(1));
    let mut packs = Packs::new(&archive, 1, &is_stopped);
    let (mut model, mut all) = (BTreeMap::new(), Vec::new());
    for round in 0..12 {
        let mut changes = BTreeMap::new();
        for _ in 0..10 {
            let key = Bytes::from(random.below(30).to_string());
            let kinds = [&[STRING][..], &[TOMBSTONE], &[SLICE, SLICE, SLICES_END]];
            let entry = |kind: &u8| Key {
                key: key.clone(),
                kind: *kind,
                ends_at_ms: Some(round),
                value: "v".into(),
            };
            changes.insert(
                place(0, &key),
                Vec::from_iter(kinds[random.below(3) as usize].iter().map(entry)),
            );
        }
        let mut layer = LayerWriter::new(0, all, Collections::new());
        changes.values().flatten().for_each(|key| layer.push(&mut packs, key.clone()).unwrap());
        all = layer.finish(&mut packs).unwrap().0;
        packs.flush().unwrap();
        if round % 5 == 4 {
            let newest = all.split_off(all.len() - 3);
            all.push(layers::merge(&mut packs, 0, &newest, &Collections::new()).unwrap());
            packs.flush().unwrap();
        }
        model.extend(changes);
        let mut merge = Merge::new(&archive, 0, &all);
        let found = Vec::from_iter(std::iter::from_fn(|| merge.next().unwrap()));
        assert_eq!(found, Vec::from_iter(model.values().flatten().cloned()));
        // The second read of each place finds the bookmarks of the first.
        for start in model.keys().chain(model.keys()) {
            let mut merge = Merge::near(&archive, 0, &all, start);
            let found = std::iter::from_fn(|| merge.next().unwrap());
            let found = Vec::from_iter(found.filter(|it| place(0, &it.key) >= *start));
            let expected = model.range(start.clone()..).flat_map(|it| it.1).cloned();
            assert_eq!(found, Vec::from_iter(expected));
        }
    }
}

#[test]
fn the_difference_of_two_catalogs_leads_from_one_to_the_other() {
    let catalog = |streams: &[(u64, &[u64])]| {
        let segment = |end: &u64| Segment { end: *end, ..Segment::default() };
        let stream = |ends: &[u64]| Stream {
            note: Bytes::new(),
            segments: ends.iter().map(segment).collect(),
        };
        let entry = |(shard, ends): &(u64, &[u64])| {
            (Name::Keys { database: 0, shard: *shard }, Arc::new(stream(ends)))
        };
        Catalog::from_iter(streams.iter().map(entry))
    };
    let mut old = catalog(&[(1, &[1, 2, 3, 4]), (2, &[1]), (3, &[1, 2]), (4, &[1])]);
    let new = catalog(&[(1, &[2, 3, 9]), (3, &[]), (4, &[1]), (5, &[7])]);
    let changes = catalog::difference(&old, &new);
    assert_eq!(changes.len(), 4);
    catalog::apply(&mut old, &changes).unwrap();
    assert_eq!(old, new);
}

#[test]
fn a_directory_never_replaces_a_file_with_or_without_hard_links() {
    let folder = tempfile::tempdir().unwrap();
    let directory = Directory(folder.path().into());
    directory.prepare(&[]).unwrap();
    assert!(directory.create("a", b"first").unwrap() && !directory.create("a", b"other").unwrap());
    directory.put("b", b"second").unwrap();
    let [a, b, c] = ["a", "b", "c"].map(|name| folder.path().join(name));
    assert_eq!(rename_to_new(&b, &a).unwrap_err().kind(), std::io::ErrorKind::AlreadyExists);
    rename_to_new(&b, &c).unwrap();
    assert!(rename_to_new(&b, &folder.path().join("d")).is_err());
    let found = ["a", "b", "c", "d"].map(|name| directory.get(name, None).unwrap());
    assert_eq!(found, [Some("first".into()), None, Some("second".into()), None]);
}

#[test]
fn a_point_says_what_it_has_as_of_another_time() {
    let older = vec![("the leaderless bucket carts".to_owned(), 5)];
    let newer = vec!["the tree".to_owned()];
    let point = Point { number: 1, id: 7, began_ms: 9, older, newer, ..Point::default() };
    assert_eq!(Point::of_file(1, &point.to_file(None).into(), None).unwrap(), point);
}
