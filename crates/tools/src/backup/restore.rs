//! `underpin restore`: verifies a backup, compares it with the cluster, and stores it.

use super::absent::{self, IfNoneMatch};
use super::claim::Claim;
use super::concurrent::Begun;
use super::file::{Bucket, Input, Key, Node, Part, Totals};
use super::merge::{Comparison, Kept, check_finished};
use super::{
    Hooks, Restore, Writing, buckets, functions, ids, keys, rows, told, tree, tree_restore, users,
};
use base::Bytes;
use client::tree::TreeClient;
use client::{Client, Options};
use cmdline::Done;
use cmdline::progress::Progress;
use cmdline::session::Session;
use kit::backup::Rows;
use kit::cli::report::{Exit, Failed, print, put, say};
use kit::restore::{Link, Role};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Reads a backup over and stores it.
pub fn restore(args: &Restore, hooks: &Hooks) -> Done {
    let path = &args.file;
    if path == Path::new("-") {
        return restore_stream(args, hooks, io::stdin());
    }
    let file = || File::open(path).map_err(|error| Failed::file("read", path, &error));
    let first = file()?;
    let Some(size) = first.metadata().ok().filter(|it| it.is_file()).map(|it| it.len()) else {
        return restore_stream(args, hooks, first);
    };
    let contents = check(args, hooks, &mut open(path, first)?, Some(size))?;
    if args.check {
        return Ok(());
    }
    let (target, mut comparison) = Target::open(args, hooks)?;
    if comparison.is_needed() {
        compare(path, &mut comparison, open(path, file()?)?)?;
    }
    target.load(open(path, file()?)?, Some(size), &contents, comparison.finish())
}

/// A stream can be read only once, so what the comparison reads is kept in a temporary file.
fn restore_stream(args: &Restore, hooks: &Hooks, mut stream: impl Read) -> Done {
    let (path, contents) = (&args.file, Contents::default());
    if args.check {
        return check(args, hooks, &mut open(path, stream)?, None).map(drop);
    }
    let (target, mut comparison) = Target::open(args, hooks)?;
    if !comparison.is_needed() {
        return target.load(open(path, stream)?, None, &contents, comparison.finish());
    }
    let name = std::env::temp_dir().join(format!("underpin-restore-{}", uuid::Uuid::new_v4()));
    let unusable = |error| Failed::file("write", &name, &error);
    let copy = File::options().read(true).write(true).create_new(true).mode(0o600).open(&name);
    let mut copy = copy.map_err(unusable)?;
    std::fs::remove_file(&name).map_err(unusable)?;
    compare(path, &mut comparison, open(path, Tee { from: &mut stream, to: &mut copy })?)?;
    copy.rewind().map_err(unusable)?;
    target.load(open(path, copy.chain(stream))?, None, &contents, comparison.finish())
}

/// Writes down what is read.
struct Tee<'a, R> {
    from: R,
    to: &'a mut File,
}

impl<R: Read> Read for Tee<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.from.read(buffer)?;
        let unwritten = |error| io::Error::other(format!("cannot copy it to TMPDIR: {error}"));
        self.to.write_all(&buffer[..count]).map_err(unwritten)?;
        Ok(count)
    }
}

fn wrong(path: &Path, why: String) -> Failed {
    Failed::new(Exit::No, format!("{} {why}", path.display()))
}

fn open<R: Read>(path: &Path, from: R) -> Result<Input<R>, Failed> {
    Input::open(from).map_err(|why| {
        wrong(path, why).help("keys from `kv export` are stored by `underpin kv import`")
    })
}

/// What must be known about a backup before anything is stored.
#[derive(Default)]
struct Contents {
    buckets: Vec<Bucket>,
    users: usize,
}

/// The next part. With a service's block come the bytes of users' data in it.
fn next_part<R: Read>(input: &mut Input<R>, hooks: &Hooks) -> Result<Option<(Part, u64)>, String> {
    let Some(part) = input.next()? else { return Ok(None) };
    let bytes = hooks.check_block(&part).map_err(|why| input.malformed(&why))?;
    Ok(Some((part, bytes)))
}

/// Reads and verifies the whole backup.
fn check<R: Read>(
    args: &Restore,
    hooks: &Hooks,
    input: &mut Input<R>,
    size: Option<u64>,
) -> Result<Contents, Failed> {
    let (path, mut contents) = (&args.file, Contents::default());
    let mut service_bytes = BTreeMap::<u8, u64>::new();
    let mut progress = Progress::new("checked", size);
    let (mut totals, mut from) = (Totals::default(), String::new());
    let mut read = 0;
    while let Some((part, bytes)) = next_part(input, hooks).map_err(|why| wrong(path, why))? {
        match part {
            Part::Keys { database, keys } => {
                if let Some(bucket) = contents.buckets.iter().find(|it| it.number == database) {
                    hooks.check_keys(&bucket.name, &keys)?;
                    hooks.whole(&bucket.name).map_or(Ok(()), |it| check_finished(it, &keys))?;
                }
                progress.add(keys.len() as u64, input.bytes() - read)
            }
            Part::Service { kind, .. } => {
                *service_bytes.entry(kind).or_default() += bytes;
                progress.add(0, input.bytes() - read)
            }
            Part::Bucket(bucket) if hooks.leaves_out(&bucket.name) => {}
            Part::Head { cluster, version, .. } => {
                from = format!("cluster {cluster}, version {version}")
            }
            Part::End(seen) => totals = seen,
            Part::Bucket(bucket) => contents.buckets.push(bucket),
            Part::Users(lines) => contents.users += lines.len(),
            Part::Library(_) | Part::Namespace(_) | Part::Nodes(_) => {
                progress.add(0, input.bytes() - read)
            }
        }
        read = input.bytes();
    }
    progress.clear();
    let users = match contents.users {
        0 => String::new(),
        1 => ", 1 user".to_owned(),
        count => format!(", {count} users"),
    };
    let size_of = |(kind, bytes): (u8, u64)| {
        let label = hooks.size_label(kind).filter(|_| bytes > 0)?;
        Some(format!(", {} {label}", kit::cli::units::size(bytes)))
    };
    let sizes: String = service_bytes.into_iter().filter_map(size_of).collect();
    put(&format!("{} is whole: {}{users}{sizes}; of {from}", path.display(), told(totals)))?;
    Ok(contents)
}

/// Shows the rows of the system buckets to the comparison. They are all in the snapshot, with
/// which a backup begins.
fn compare<R: Read>(path: &Path, comparison: &mut Comparison, mut input: Input<R>) -> Done {
    let (mut backup, mut names) = (Bytes::new(), BTreeMap::new());
    while let Some(part) = input.next().map_err(|why| wrong(path, why))? {
        match part {
            Part::Head { cluster, unix_ms, .. } => backup = backup_name(&cluster, unix_ms),
            Part::Bucket(bucket) => drop(names.insert(bucket.number, bucket.name)),
            Part::Keys { database, keys } => {
                if let Some(bucket) = names.get(&database) {
                    comparison.add(&backup, bucket, &keys)?;
                }
            }
            _ => break,
        }
    }
    Ok(())
}

/// Tells one backup from all others.
fn backup_name(cluster: &str, unix_ms: u64) -> Bytes {
    format!("{cluster}/{unix_ms}").into()
}

/// The cluster that a backup is stored in.
struct Target<'a> {
    args: &'a Restore,
    hooks: &'a Hooks,
    client: Client,
    tree_access: Option<tree::Access>,
    writing: Writing,
    session: Session,
    /// The name of the backup.
    backup: Bytes,
    /// By the flags of their services.
    claims: BTreeMap<&'static str, Claim>,
    /// The rows that must follow the services' blocks.
    deferred: BTreeMap<u32, Vec<Key>>,
    begun: Begun,
}

impl<'a> Target<'a> {
    fn open(args: &'a Restore, hooks: &'a Hooks) -> Result<(Target<'a>, Comparison), Failed> {
        let options = args.connect.options()?;
        let tree_access = args.connect.tree(&options)?;
        let mut tree = tree_access.as_ref().map(tree::Access::open).transpose()?;
        if !args.merge {
            check_empty(&options, tree.as_mut())?;
        }
        let comparison = Comparison::begin(&options, hooks)?;
        let (client, session) = (Client::new(options.clone()), Session::new(options.clone()));
        let writing = Writing { options, buckets: BTreeMap::new(), client: None };
        let (backup, claims, deferred, begun) = Default::default();
        let target = Target {
            args,
            hooks,
            client,
            tree_access,
            writing,
            session,
            backup,
            claims,
            deferred,
            begun,
        };
        Ok((target, comparison))
    }

    fn load<R: Read>(
        mut self,
        mut input: Input<R>,
        size: Option<u64>,
        contents: &Contents,
        mut kept: Kept,
    ) -> Done {
        let (args, hooks) = (self.args, self.hooks);
        buckets::check_free(&self.writing.options, hooks, &contents.buckets, args.merge)?;
        if contents.users > 0 && !args.connect.without_users {
            users::check_allowed(&mut self.client)?;
        }
        let (mut users, mut skipped) = (Vec::new(), Vec::new());
        let (mut nodes, mut kinds) = (Vec::new(), BTreeSet::new());
        let mut progress = Progress::new("restored", size);
        let (mut read, mut refused, mut restorers) = (0, Refusals::default(), hooks.restorers());
        while let Some((part, _)) = next_part(&mut input, hooks).map_err(|why| {
            let help = "the restore is incomplete; repeat it with --merge and an intact copy";
            wrong(&args.file, why).help(help)
        })? {
            let mut count = 0;
            match part {
                Part::Head { cluster, unix_ms, .. } => self.backup = backup_name(&cluster, unix_ms),
                Part::Bucket(it) if hooks.leaves_out(&it.name) => skipped.push(it.number),
                Part::Bucket(bucket) => self.make_bucket(bucket, !contents.buckets.is_empty())?,
                Part::Keys { database, .. } if skipped.contains(&database) => {}
                Part::Keys { database, keys } => {
                    count = keys.len() as u64;
                    self.store(database, keys, &mut kept, &mut refused)?;
                }
                Part::Service { kind, content } => {
                    kinds.insert(kind);
                    if let Some(restorer) = restorers.get_mut(&kind) {
                        refused.defer(Exit::Conflict, restorer.store(&self.session, content))?;
                    }
                }
                Part::Users(lines) => users.extend(lines),
                Part::Library(source) => functions::load(&mut self.client, source, args.merge)?,
                Part::Namespace(namespace) => {
                    refused.defer(Exit::Usage, ids::load(&mut self.client, namespace))?;
                }
                Part::Nodes(some) => nodes.extend(some),
                Part::End(_) => {}
            }
            progress.add(count, input.bytes() - read);
            read = input.bytes();
        }
        refused.0.extend(restorers.values().flat_map(|restorer| restorer.conflicts()));
        self.write_deferred(&kinds, &kept)?;
        self.make_nodes(&nodes, &mut refused)?;
        refused.0.extend(self.begun.failures());
        self.finish(&users)?;
        progress.finish();
        refused.report()
    }

    fn make_bucket(&mut self, bucket: Bucket, is_checked: bool) -> Done {
        if !is_checked {
            let one = std::slice::from_ref(&bucket);
            buckets::check_free(&self.writing.options, self.hooks, one, self.args.merge)?;
        }
        buckets::make(&mut self.client, &bucket)?;
        self.writing.buckets.insert(bucket.number, bucket);
        Ok(())
    }

    fn make_nodes(&mut self, nodes: &[Node], refused: &mut Refusals) -> Done {
        let Some(access) = self.tree_access.as_ref().filter(|_| !nodes.is_empty()) else {
            return Ok(());
        };
        let tree = access.open_and_probe()?;
        let omitted = tree_restore::restore(tree, &self.backup, nodes, self.args.merge)?;
        omitted.taken.iter().for_each(|path| self.begun.note(format!("znode {path}")));
        refused.0.extend(omitted.denied);
        Ok(())
    }

    /// Writes the rows that follow the blocks, of which the backup had these kinds.
    ///
    /// Earlier versions saved positions also if a flag left the blocks out, and did not note that
    /// flag. A backup of theirs without any block has either lost its data or had none.
    fn write_deferred(&mut self, kinds: &BTreeSet<u8>, kept: &Kept) -> Done {
        let mut flags = BTreeSet::new();
        for (database, rows) in std::mem::take(&mut self.deferred) {
            let bucket = &self.writing.buckets[&database];
            match self.hooks.with_positions_in(&bucket.name) {
                Some(it) if !kinds.contains(&it.block_kind) && !bucket.is_saved_with_blocks() => {
                    flags.extend((!rows.is_empty()).then_some(it.flag));
                }
                _ => self.write(database, rows, kept)?,
            }
        }
        for flag in flags {
            say(&format!(
                "warning: an earlier version made this backup with --{flag}, or had nothing to \
                 save there; the groups are left out, because their offsets would skip new data"
            ));
        }
        Ok(())
    }

    fn store(
        &mut self,
        database: u32,
        mut rows: Vec<Key>,
        kept: &mut Kept,
        refused: &mut Refusals,
    ) -> Done {
        let Some(name) = self.writing.buckets.get(&database).map(|it| it.name.clone()) else {
            return self.write_data(database, &format!("database {database}"), rows);
        };
        kept.remove_from(&name, &mut rows)?;
        if let Some(whole) = self.hooks.whole(&name) {
            let claim = self.claims.entry(whole.flag);
            let claim = claim.or_insert_with(|| Claim::new(whole, self.backup.clone()));
            rows = claim.admit(&self.writing.options, &name, rows)?;
        }
        if let Some(role) = self.hooks.role(&name) {
            rows.retain(|row| role(&row.key) != Role::Local);
            let optional = rows.extract_if(.., |row| role(&row.key) == Role::IfAbsent).collect();
            keys::load_if_absent(&mut self.writing, database, optional)?;
        }
        let restored = match self.args.merge {
            true => self.hooks.restore_keys(&self.session, &name, &mut rows),
            false => self.hooks.restore_keys(&IfNoneMatch(&self.session), &name, &mut rows),
        };
        refused.defer(Exit::Conflict, restored)?;
        match self.hooks.rows(&name) {
            Some(Rows::AfterBlocks | Rows::Positions) => {
                self.deferred.entry(database).or_default().extend(rows);
            }
            _ => self.write(database, rows, kept)?,
        }
        Ok(())
    }

    /// Writes rows of a bucket that was made.
    fn write(&mut self, database: u32, mut rows: Vec<Key>, kept: &Kept) -> Done {
        let name = &self.writing.buckets[&database].name.clone();
        let (whole, role) = (self.hooks.whole(name), self.hooks.role(name));
        // An empty cluster may have other rows of a service, or a claim keeps clients from them.
        let is_data = |key: &[u8]| {
            whole.is_none_or(|whole| rows::link(whole, name, key) == Link::Independent)
                && role.is_none_or(|role| role(key) == Role::Data)
        };
        if let Some(conflicts) = self.hooks.conflicts(name) {
            let new = rows.extract_if(.., |row| !kept.has_compared(name, &row.key)).collect();
            let client = keys::client_of(&mut self.writing, database)?;
            let may_replace = |key: &[u8]| self.args.merge && !is_data(key);
            rows.extend(self.begun.store(client, (name, conflicts), new, may_replace)?);
        }
        let others = Vec::from_iter(rows.extract_if(.., |row| !is_data(&row.key)));
        if !others.is_empty() {
            keys::load(&mut self.writing, database, others)?;
        }
        self.write_data(database, &format!("bucket {name}"), rows)
    }

    /// Writes keys that only a merge may replace.
    fn write_data(&mut self, database: u32, place: &str, rows: Vec<Key>) -> Done {
        if self.args.merge {
            return keys::load(&mut self.writing, database, rows);
        }
        self.begun.note_keys(place, &absent::load(&mut self.writing, database, rows)?);
        Ok(())
    }

    fn finish(mut self, users: &[Bytes]) -> Done {
        // Until here, an interrupted restore can be repeated. Users come last all the same, because
        // they may take this user's rights away.
        self.claims.into_values().try_for_each(Claim::finish)?;
        if users.is_empty() || self.args.connect.without_users {
            return Ok(());
        }
        users::load(&mut self.client, users, self.writing.options.user.as_deref(), self.args.merge)
    }
}

/// What cannot be merged, and shows only while it is stored: a namespace of another kind, other
/// records at the same offsets, or what clients have written meanwhile. No repeat would get past it,
/// and the claims must end. So the restore goes on, and fails at its end.
#[derive(Default)]
struct Refusals(Vec<Failed>);

impl Refusals {
    /// Keeps a failure with this exit code for the end, and returns any other.
    fn defer(&mut self, exit: Exit, result: Done) -> Done {
        match result {
            Err(failed) if failed.exit == exit => {
                if self.0.iter().all(|known| known.what != failed.what) {
                    self.0.push(failed);
                }
                Ok(())
            }
            result => result,
        }
    }

    fn report(mut self) -> Done {
        let Some(last) = self.0.pop() else { return Ok(()) };
        Err(last.line("note", "the other data was restored"))
    }
}

/// Prints those that were not returned, also if another failure has ended the restore.
impl Drop for Refusals {
    fn drop(&mut self) {
        self.0.iter().for_each(print);
    }
}

fn check_empty(options: &Options, tree: Option<&mut TreeClient>) -> Done {
    let nodes = tree.map(tree::any).transpose()?.unwrap_or_default();
    if !nodes && !keys::any(options)? {
        return Ok(());
    }
    let what = if nodes { "the tree has nodes already" } else { "the cluster has keys already" };
    Err(Failed::new(Exit::Conflict, what)
        .help("restore into a new cluster, or over the existing data with --merge"))
}
