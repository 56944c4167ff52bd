//! Imports the files that Redis writes.
//!
//! An RDB file holds keys. An append-only file (AOF) holds commands, usually after an RDB preamble.
//! Since Redis 7 it is a directory, whose manifest lists a base file and the increments after it.

use super::changes::Changes;
use super::import::{Job, check_complete};
use super::input::Input;
use super::store::{SLICE_BYTES, Store};
use cmdline::Done;
use cmdline::progress::Progress;
use kit::cli::report::{Exit, Failed, say};
use state::redis::rdb::file::File as RdbFile;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

/// Imports a file, a directory, or stdin for `-`.
pub fn import(job: &Job, from: &str) -> Done {
    let mut store = Store::new(job.options.clone(), job.databases.clone());
    let loaded = load_all(job, &mut store, from);
    let finished = store.finish();
    loaded.and(finished)?;
    say("not imported: users and the server's configuration, which these files do not hold");
    check_complete(&store.complaints)
}

fn load_all(job: &Job, store: &mut Store, from: &str) -> Done {
    if from == "-" {
        return load(job, store, std::io::stdin(), None, "stdin").map(drop);
    }
    let path = Path::new(from);
    let Some(manifest) = manifest(path)? else {
        let commands = load_path(job, store, path)?;
        if store.is_aof_base && commands == 0 && from.ends_with(".base.rdb") {
            let what = format!("{from} is only the base of an append-only file");
            return Err(Failed::new(Exit::No, what)
                .help("its keys were stored; to get the later writes, import its directory"));
        }
        return Ok(());
    };
    store.expect_commands();
    listed_files(&manifest)?.iter().try_for_each(|path| load_path(job, store, path).map(drop))
}

/// The manifest that `path` is or contains.
fn manifest(path: &Path) -> Result<Option<PathBuf>, Failed> {
    let is_manifest = |path: &Path| path.extension().is_some_and(|it| it == "manifest");
    if !path.is_dir() {
        return Ok(is_manifest(path).then(|| path.to_owned()));
    }
    let entries = path.read_dir().map_err(|error| Failed::file("read", path, &error))?;
    let mut found: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    found.retain(|path| is_manifest(path));
    if found.len() == 1 {
        return Ok(found.pop());
    }
    let what = format!("{} has {} manifests, expected one", path.display(), found.len());
    Err(Failed::new(Exit::No, what).help("name an RDB file, or Redis' `appendonlydir`"))
}

/// The base file and the increments, from lines such as `file x.1.incr.aof seq 1 type i`.
fn listed_files(manifest: &Path) -> Result<Vec<PathBuf>, Failed> {
    let text = cmdline::text::read(manifest).map_err(|why| Failed::file("read", manifest, &why))?;
    let wrong = |why: String| Failed::new(Exit::No, format!("{} {why}", manifest.display()));
    let mut files = Vec::new();
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let parts = line.strip_prefix("file ").and_then(|rest| rest.rsplit_once(" seq "));
        let entry = parts.and_then(|(name, rest)| {
            let kind = rest.split(' ').skip_while(|word| *word != "type").nth(1)?;
            Some((manifest.with_file_name(name.trim_matches('"')), kind))
        });
        match entry {
            Some((file, "b")) => files.insert(0, file),
            Some((file, "i")) => files.push(file),
            // History, which the base has replaced.
            Some((_, "h")) => {}
            _ => return Err(wrong(format!("line {number}: expected `file NAME seq N type b|i`"))),
        }
    }
    match files.iter().find(|file| !file.is_file()) {
        Some(file) => Err(wrong(format!("lists {}, which is missing", file.display()))),
        None if files.is_empty() => Err(wrong("lists no file".into())),
        None => Ok(files),
    }
}

fn load_path(job: &Job, store: &mut Store, path: &Path) -> Result<u64, Failed> {
    let file = File::open(path).map_err(|error| Failed::file("read", path, &error))?;
    let bytes = file.metadata().ok().filter(|facts| facts.is_file()).map(|facts| facts.len());
    // An increment is empty until Redis writes to it.
    if bytes == Some(0) && path.to_string_lossy().ends_with(".aof") {
        return Ok(0);
    }
    load(job, store, file, bytes, &path.display().to_string())
}

/// Stores the keys and commands of one file, and returns the number of commands.
fn load(
    job: &Job,
    store: &mut Store,
    from: impl Read,
    bytes: Option<u64>,
    name: &str,
) -> Result<u64, Failed> {
    let mut from = BufReader::new(from);
    let first = from.fill_buf().map_err(|error| Failed::file("read", Path::new(name), &error))?;
    if begins_with_command(first) {
        return load_commands(job, store, from, name);
    }
    let mut rdb = load_rdb(job, store, Input::new(from, bytes), bytes, name)?;
    load_commands(job, store, rdb.source(), name)
}

fn begins_with_command(bytes: &[u8]) -> bool {
    bytes.starts_with(b"*") || bytes.starts_with(b"#TS:")
}

/// Stores the keys of an RDB file, and returns the reader, which stands after them.
pub fn load_rdb<R: Read>(
    job: &Job,
    store: &mut Store,
    input: Input<R>,
    bytes: Option<u64>,
    name: &str,
) -> Result<RdbFile<Input<R>>, Failed> {
    let mut progress = Progress::new("copied", bytes);
    let mut read = 0;
    let mut file = RdbFile::open(input, SLICE_BYTES)
        .map_err(|why| Failed::new(Exit::No, format!("{name} is not a Redis file: {why}")))?;
    loop {
        job.check_interrupt()?;
        store.renew_leases()?;
        let part = file.next_part();
        let (at, goes_on, keys) = (file.position(), file.goes_on(), store.keys);
        match part {
            Ok(Some(part)) => store.part(part, goes_on)?,
            Ok(None) => break,
            Err(why) => {
                progress.clear();
                store.finish()?;
                let error = file.source().error.take();
                let why = error.map_or(why.to_string(), |error| error.to_string());
                return Err(Failed::new(Exit::No, format!("{name}, at byte {at}: {why}"))
                    .help(format!("the {} keys before that place were stored", store.keys)));
            }
        }
        progress.add(store.keys.saturating_sub(keys), at - read);
        read = at;
    }
    store.flush()?;
    progress.finish();
    Ok(file)
}

fn load_commands(
    job: &Job,
    store: &mut Store,
    mut from: impl Read,
    name: &str,
) -> Result<u64, Failed> {
    let (mut changes, mut buffer) = (Changes::default(), vec![0; 256 << 10]);
    changes.merges = job.merges;
    let mut progress = None;
    loop {
        job.check_interrupt()?;
        let count = from.read(&mut buffer);
        let count = count.map_err(|error| Failed::file("read", Path::new(name), &error))?;
        if count == 0 {
            break;
        }
        if progress.is_none() && !matches!(buffer[0], b'*' | b'#') {
            say(&format!("warning: {name} has bytes after its keys that are no commands"));
            return Ok(0);
        }
        let progress = progress.get_or_insert_with(|| Progress::new("applied", None).of("command"));
        let before = changes.count;
        store.expect_commands();
        changes.take(&buffer[..count], store)?;
        changes.flush(store)?;
        progress.add(changes.count - before, 0);
    }
    progress.into_iter().for_each(Progress::finish);
    if changes.is_incomplete() {
        let what = format!("{name} ends in the middle of a command or transaction");
        return Err(Failed::new(Exit::No, what).help("everything before that was stored"));
    }
    Ok(changes.count)
}
