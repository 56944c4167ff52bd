use super::*;
use base::Random;
use std::io::Cursor;

fn parts() -> Vec<Part> {
    let key = |key: &'static str, kind, ends_at_ms, value: &'static [u8]| Key {
        key: key.into(),
        kind,
        ends_at_ms,
        value: value.into(),
    };
    let acl = Acl { perms: 1, scheme: "digest".into(), id: "ann:x".into() };
    let node = |path: &str, data: Option<&'static [u8]>, acls, number| Node {
        path: path.into(),
        data: data.map(Into::into),
        acls,
        number,
        lifetime: Lifetime::Persistent,
    };
    vec![
        Part::Head {
            cluster: "0a".repeat(16),
            version: "0.1.0".into(),
            unix_ms: 1_700_000_000_000,
        },
        Part::Nodes(vec![
            node("/", Some(b""), vec![Acl::open()], 1),
            node("/jobs", None, vec![acl], 12),
        ]),
        Part::Namespace(Namespace {
            name: "orders".into(),
            ids: Ids::Ranges { next: 1_003, strict: true },
        }),
        Part::Namespace(Namespace {
            name: "default".into(),
            ids: Ids::Snowflake { recipe: Bytes::from_static(b"recipe"), epoch: 1 },
        }),
        Part::Keys {
            database: 0,
            keys: vec![
                key("hello", STRING, None, b"world"),
                key("list", DUMP, Some(9), b"\x01\x02"),
            ],
        },
        Part::Keys { database: 15, keys: vec![key("\u{0}", STRING, Some(1), b"\xff\x00")] },
    ]
}

/// The same, with what later formats know.
fn more_parts() -> Vec<Part> {
    let settings = vec![("copies".into(), 3), ("shards".into(), 8)];
    let (name, kind) = ("orders".into(), "sharded".into());
    let mut parts = parts();
    parts.insert(1, Part::Bucket(Bucket { number: 5_000, name, kind, settings }));
    parts.push(Part::Service { kind: 21, content: Bytes::from_static(b"\x00records") });
    parts.push(Part::Settings([("limit/1".into(), "65536 allkeys-lru".into())].into()));
    parts
}

fn written(parts: &[Part]) -> Vec<u8> {
    let path = std::env::temp_dir().join(format!(
        "backup-{}-{:?}",
        std::process::id(),
        std::thread::current().id()
    ));
    let mut output = Output::begin(File::create(&path).unwrap(), true, None, &parts[0]).unwrap();
    for part in &parts[1..] {
        let place = output.place();
        output.put(&Part::Keys { database: 3, keys: vec![] }).unwrap();
        assert!(output.go_back(place).unwrap(), "what was written last is taken back");
        output.put(part).unwrap();
    }
    assert_eq!(output.finish().unwrap(), Totals { buckets: 1, keys: 3, namespaces: 2, nodes: 2 });
    let bytes = std::fs::read(&path).unwrap();
    std::fs::remove_file(path).unwrap();
    bytes
}

fn read(bytes: &[u8]) -> Result<Vec<Part>, String> {
    let mut input = Input::open(Cursor::new(bytes))?;
    let mut parts = Vec::new();
    while let Some(part) = input.next()? {
        parts.push(part);
    }
    assert!(matches!(parts.pop(), Some(Part::End(_))));
    Ok(parts)
}

#[test]
fn a_backup_is_read_as_it_was_written() {
    assert_eq!(read(&written(&more_parts())), Ok(more_parts()));
}

/// Backups that exist must open for ever: this one was written by the first version that wrote any.
#[test]
fn the_first_format_stays_readable() {
    let first = include_bytes!("format-1.backup");
    assert_eq!(read(first), Ok(parts()));
}

#[test]
fn no_damage_goes_unnoticed() {
    let whole = written(&more_parts());
    let mut random = Random::new(7);
    for cut in 0..whole.len() {
        assert!(read(&whole[..cut]).is_err(), "cut at {cut}");
        let mut damaged = whole.clone();
        damaged[cut] ^= 1 << random.below(8);
        assert!(read(&damaged).is_err(), "a bit at {cut}");
    }
    assert!(read(b"UNDERPIN BACKUP 6\n").unwrap_err().contains("format 6"));
    assert!(
        read(b"{\"key\":\"a\",\"value\":\"1\"}\n").unwrap_err().contains("not an Underpin backup")
    );
}

#[test]
fn an_encrypted_backup_opens_with_its_key_also_after_it_has_started_again() {
    let folder = tempfile::tempdir().unwrap();
    let secret = |letter: &str| {
        std::fs::write(folder.path().join("key"), letter.repeat(32)).unwrap();
        Secret::read(&folder.path().join("key")).unwrap()
    };
    let (parts, path) = (parts(), folder.path().join("backup"));
    let file = File::create(&path).unwrap();
    let mut output = Output::begin(file, true, Some(&secret("a")), &parts[0]).unwrap();
    let start = output.place();
    output.put(&parts[2]).unwrap();
    assert!(output.go_back(start).unwrap());
    parts[1..].iter().for_each(|part| output.put(part).unwrap());
    output.finish().unwrap();
    let read = |letter| {
        let mut input = Input::open(File::open(&path).unwrap())?;
        input.unlock(Some(&secret(letter)))?;
        std::iter::from_fn(|| input.next().transpose()).collect::<Result<Vec<_>, String>>()
    };
    assert_eq!(read("a").unwrap()[..parts.len()], parts);
    assert!(read("b").unwrap_err().contains("another key"));
}
