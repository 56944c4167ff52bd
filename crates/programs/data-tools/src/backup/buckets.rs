//! Buckets that were made: their settings, and what those hold that have no leader.
//!
//! Without a leader there is no one moment. Of each key all copies that can be reached are asked, and the newest
//! versions are kept, all that have not seen each other.

use super::file::{Bucket, DUMP, Key, Output, Part, VERSIONS};
use super::hooks::Hooks;
use super::snapshot_read::Take;
use super::target::Origin;
use super::{keys, rows, snapshot_read, written};
use client::{Client, Command, Error, Options, Value};
use cmdline::progress::Progress;
use cmdline::remote::system_buckets;
use kit::backup::Rows;
use kit::cli::report::{Exit, Failed, say};
use kit::restore::{Link, Role};

/// See [`open_own`].
pub const OWN: &str = "_archive";
const SETTINGS: [&str; 5] = ["copies", "read", "write", "shards", "split"];

/// The buckets that users have created.
pub fn all(client: &mut Client) -> Result<Vec<Bucket>, Failed> {
    let answer = client.call(&Command::read(["UNDERPIN.BUCKET", "LIST"])).map_err(Failed::call)?;
    Ok(parse(&answer))
}

/// The system buckets, which hold the state of services. `None` if the user may not see them.
pub fn system(client: &mut Client) -> Result<Option<Vec<Bucket>>, Failed> {
    Ok(system_buckets(client)?.as_ref().map(parse))
}

/// The buckets of users and of services.
pub fn with_system(client: &mut Client) -> Result<Vec<Bucket>, Failed> {
    let mut all = all(client)?;
    match system(client)? {
        Some(system) => all.extend(system.into_iter().filter(|bucket| bucket.name != OWN)),
        None => say("warning: the state of services is left out; it needs `+@all ~*`"),
    }
    Ok(all)
}

/// The existing bucket with the name of this one.
fn existing(client: &mut Client, bucket: &Bucket) -> Result<Option<Bucket>, Failed> {
    let denied = || {
        Failed::new(
            Exit::Denied,
            "the backup has the state of services, which this user may not write",
        )
        .help("restore it as a user with `+@all ~*`")
    };
    let known = if bucket.is_system() { system(client)?.ok_or_else(denied)? } else { all(client)? };
    Ok(known.into_iter().find(|known| known.name == bucket.name))
}

fn parse(answer: &Value) -> Vec<Bucket> {
    let bucket = |facts: &Value| {
        let text = |name| facts.get(name).and_then(Value::text).map(str::to_owned);
        let number = |name: &str| facts.get(name).and_then(Value::integer);
        let setting = |name: &&str| Some(((*name).to_owned(), number(name)?.try_into().ok()?));
        Some(Bucket {
            number: number("number")?.try_into().ok()?,
            name: text("name")?,
            kind: text("kind")?,
            settings: SETTINGS.iter().filter_map(setting).collect(),
        })
    };
    answer.items().unwrap_or_default().iter().filter_map(bucket).collect()
}

/// The options of a client that has this bucket selected.
pub fn selected(options: &Options, bucket: &Bucket) -> Options {
    Options { made: Some(bucket.name.clone()), ..options.clone() }
}

/// Whether a bucket has no shards with a leader, and so no part in a snapshot.
pub fn is_leaderless(bucket: &Bucket) -> bool {
    ["leaderless", "paxos"].contains(&&bucket.kind[..])
}

/// Reads the keys of such a bucket.
pub fn copy(options: &Options, bucket: &Bucket, take: Take) -> Result<(), Failed> {
    let mut client = Client::new(selected(options, bucket));
    let mut cursor = "0".to_owned();
    loop {
        let ask = Command::read(["UNDERPIN.COPY", &cursor, "0"]);
        let answer = client.call(&ask).map_err(Failed::call)?;
        let page = match answer.items() {
            Some([_, _, next, found]) => next.text().zip(snapshot_read::keys(found)),
            _ => None,
        };
        let (next, found) = page.ok_or_else(|| {
            Failed::new(Exit::Usage, format!("bucket {} can't be read", bucket.name))
        })?;
        for key in found {
            let has_versions = bucket.kind == "leaderless" && key.kind == DUMP;
            take(if has_versions { Key { kind: VERSIONS, ..key } } else { key })?;
        }
        cursor = next.to_owned();
        if cursor == "0" {
            return Ok(());
        }
    }
}

/// Copies the keys of all buckets without a leader.
pub fn save(
    options: &Options,
    buckets: &[Bucket],
    output: &mut Output,
    progress: &mut Progress,
) -> Result<(), Failed> {
    for bucket in buckets.iter().filter(|bucket| is_leaderless(bucket)) {
        let mut block = keys::Block::default();
        let mut write = |keys: Vec<Key>| {
            progress.add(keys.len() as u64, 0);
            output.put(&Part::Keys { database: bucket.number, keys }).map_err(written)
        };
        copy(options, bucket, &mut |key| block.push(key).map_or(Ok(()), &mut write))?;
        block.take().map_or(Ok(()), write)?;
    }
    Ok(())
}

/// A client of the system bucket in which the commands for archives keep their own state. No backup
/// has that bucket.
pub fn open_own(options: &Options) -> Result<Client, Failed> {
    let bucket = of_service(OWN);
    make(&mut Client::new(options.clone()), &bucket)?;
    Ok(Client::new(selected(options, &bucket)))
}

/// A system bucket that no backup describes. Its number is that of no other bucket.
pub fn of_service(name: &str) -> Bucket {
    Bucket { number: u32::MAX, name: name.to_owned(), kind: "ordered".into(), settings: Vec::new() }
}

/// Fails if the user may not restore these buckets, if one is of another kind in the cluster, or,
/// unless `merges`, if one has data already.
pub fn check_free(
    options: &Options,
    hooks: &Hooks,
    buckets: &[Bucket],
    (merges, origin): (bool, Origin),
) -> Result<(), Failed> {
    let mut lister = Client::new(options.clone());
    // A restore writes no keys into an index, which may keep a marker once it has been used.
    let is_index = |bucket: &Bucket| matches!(hooks.rows(&bucket.name), Some(Rows::Index { .. }));
    for bucket in buckets.iter().filter(|bucket| !is_index(bucket)) {
        let Some(known) = existing(&mut lister, bucket)? else { continue };
        check_kind(&known, bucket)?;
        if !merges && has_data(options, hooks, &known)? {
            let what = format!("the cluster has a bucket `{}` already, with keys", known.name);
            let help =
                origin.help("restore into a new cluster, or add --merge to overwrite its keys");
            return Err(Failed::new(Exit::Conflict, what).help(help));
        }
    }
    Ok(())
}

/// Whether a bucket has more than what idle clients of a service leave behind.
fn has_data(options: &Options, hooks: &Hooks, bucket: &Bucket) -> Result<bool, Failed> {
    let (mut client, name) = (Client::new(selected(options, bucket)), &bucket.name);
    if let Some(whole) = hooks.whole(name) {
        rows::any_key(&mut client, |key| rows::link(whole, name, key) != Link::Bookkeeping)
    } else if let Some(role) = hooks.role(name) {
        rows::any_key(&mut client, |key| role(key) == Role::Data)
    } else {
        Ok(client.call(&Command::read(["RANDOMKEY"])).map_err(Failed::call)? != Value::Null)
    }
}

fn check_kind(known: &Bucket, Bucket { name, kind, .. }: &Bucket) -> Result<(), Failed> {
    if known.kind == *kind {
        return Ok(());
    }
    let what = format!("bucket `{name}` is {} here, and {kind} in the backup", known.kind);
    let help = "restore into a new cluster, or drop that bucket from this cluster first";
    Err(Failed::new(Exit::Conflict, what).help(help))
}

/// Makes a bucket as it was, unless there is one. With the number 0, it gets any.
pub fn make(client: &mut Client, bucket: &Bucket) -> Result<(), Failed> {
    let Bucket { number, name, kind, settings } = bucket;
    if let Some(known) = existing(client, bucket)? {
        if known.number != *number && *number != 0 && !bucket.is_system() {
            let own = known.number;
            say(&format!("warning: bucket {name} had the number {number}, and has {own} here"));
        }
        return check_kind(&known, bucket);
    }
    let wanted: &[&str] = match &kind[..] {
        "sharded" => &["copies", "shards", "split"],
        // It is split again as it grows.
        "ordered" => &["copies", "split"],
        "leaderless" => &["copies", "read", "write"],
        "paxos" => &["copies"],
        _ => {
            return Err(Failed::new(Exit::Usage, format!("bucket `{name}` is of a kind `{kind}`"))
                .help("a newer version wrote it: restore it with that one"));
        }
    };
    let mut words = vec!["UNDERPIN.BUCKET".to_owned(), "CREATE".into(), name.clone()];
    words.extend((kind == "ordered" || kind == "paxos").then(|| kind.clone()));
    for (name, value) in settings.iter().filter(|(name, _)| wanted.contains(&&name[..])) {
        words.extend([name.clone(), value.to_string()]);
    }
    if bucket.is_system() {
        // Services find their buckets by name, so the number does not matter.
        words.insert(1, "SYSTEM".to_owned());
        return client.call(&Command::repeatable(words)).map(drop).map_err(Failed::call);
    }
    let made = create_with_number(client, &words, *number)?;
    if made != *number && *number != 0 {
        say(&format!(
            "warning: bucket {name} had the number {number}, which this cluster has used before; \
             it now has {made}"
        ));
    }
    Ok(())
}

/// Runs `UNDERPIN.BUCKET CREATE`, and returns the bucket's number: `wanted` if that is still free.
///
/// A cluster counts numbers up and never reuses one. The numbers of buckets that were dropped
/// before the backup are therefore skipped by creating and dropping an empty bucket for each.
fn create_with_number(client: &mut Client, words: &[String], wanted: u32) -> Result<u32, Failed> {
    let create = |client: &mut Client, words: &[String]| {
        let made = client.call(&Command::repeatable(words.to_vec())).map_err(Failed::call)?;
        Ok::<u32, Failed>(made.integer().and_then(|it| it.try_into().ok()).unwrap_or(u32::MAX))
    };
    // No client writes to a bucket of this name, so dropping it loses nothing.
    let mut smallest = words.to_vec();
    smallest[2] = format!("restore-{}", uuid::Uuid::new_v4().as_fields().0);
    if let Some(at) = words.iter().skip(3).position(|word| word == "shards") {
        smallest[3 + at + 1] = "1".to_owned();
    }
    let mut made = create(client, words)?;
    while made < wanted {
        let drop = ["UNDERPIN.BUCKET", "DROP", &made.to_string()].map(str::to_owned);
        match client.call(&Command::repeatable(drop)) {
            // A repeat after a lost answer finds no such bucket. Any other refusal is noticed below.
            Ok(_) | Err(Error::Refused { .. }) => {}
            Err(error) => return Err(Failed::call(error)),
        }
        let next = create(client, if made + 1 == wanted { words } else { &smallest })?;
        if next != made + 1 {
            let what = "buckets were created or dropped by someone else during the restore";
            return Err(Failed::new(Exit::Conflict, what).help("restore into a new cluster"));
        }
        made = next;
    }
    Ok(made)
}
