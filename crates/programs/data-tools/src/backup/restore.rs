//! `underpin restore`: verifies a backup, compares it with the cluster, and stores it.
//!
//! A journal in the cluster counts the parts that are stored, so the same command continues it.

use super::file::{Input, Part, SLICE, Totals, count_keys};
use super::journal::{DAY, RestoreJournal};
use super::merge::{Comparison, check_finished};
use super::only::StartNode;
use super::secrets::Secrets;
use super::target::{Contents, Item, Mode, Origin, Source, Stage, Target, compare};
use super::{Hooks, Restore, told, users};
use crate::archive::secret::Secret;
use cmdline::Done;
use cmdline::progress::Progress;
use cmdline::session::Session;
use kit::cli::report::{Exit, Failed, put, say};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

const JOURNAL: &str = "restore-file";
/// The position of a restore that has stored all parts.
const FINISHING: u64 = u64::MAX;

/// The cluster and the time of a backup.
type Head = (String, u64);

/// Reads a backup over and stores it.
pub fn restore(args: &Restore, hooks: &Hooks, start_node: StartNode) -> Done {
    let path = &args.file;
    if path == Path::new("-") {
        return restore_stream(args, hooks, start_node, io::stdin());
    }
    let file = || File::open(path).map_err(|error| Failed::file("read", path, &error));
    let first = file()?;
    let Some(size) = first.metadata().ok().filter(|it| it.is_file()).map(|it| it.len()) else {
        return restore_stream(args, hooks, start_node, first);
    };
    let (contents, mut secrets) =
        check(args, hooks, &mut open(args, hooks, first)?.input, Some(size))?;
    if args.check {
        return Ok(());
    }
    let head = open(args, hooks, file()?)?.head()?;
    if args.only.is_given() {
        let source = &mut open(args, hooks, file()?)?;
        return restore_one(args, hooks, start_node, &head, (source, Some(size)));
    }
    if !args.without_secrets {
        secrets.check(&Session::new(args.connect.options()?))?;
    }
    let (mut target, comparison, position) = open_target(args, hooks, &head)?;
    let kept =
        target.prepare(comparison, &mut |it| compare(it, &mut open(args, hooks, file()?)?))?;
    target.load(&mut open(args, hooks, file()?)?.at(position), &contents, kept)
}

fn restore_one(
    args: &Restore,
    hooks: &Hooks,
    start_node: StartNode,
    (cluster, time_ms): &Head,
    source: (&mut dyn Source, Option<u64>),
) -> Done {
    let mut attempt = args.only.attempt(&args.connect.options()?)?;
    attempt.choose(cluster, *time_ms)?;
    let node = (start_node, args.margin.after_loss());
    args.only.restore(source, attempt, (&args.connect, hooks), node, &|_, _| Ok(()))
}

fn open_target<'a>(
    args: &Restore,
    hooks: &'a Hooks,
    head: &Head,
) -> Result<(Target<'a>, Comparison, Position), Failed> {
    let options = args.connect.options()?;
    let rest = (args.connect.tree(&options)?, !args.connect.without_users);
    let (journal, entry) = RestoreJournal::open_whole(&options, JOURNAL, Some(DAY))?;
    let command = json!({"backup": head, "merge": args.merge, "flags": hooks.set_flags()});
    let stopped_at =
        entry.filter(|it| it["command"] == command).and_then(|it| it["parts"].as_u64());
    let mode = match stopped_at {
        _ if args.merge => Mode::Merge,
        None => Mode::Empty,
        Some(FINISHING) => Mode::Resume(Stage::Finishing),
        Some(_) => Mode::Resume(Stage::Stored),
    };
    if stopped_at.is_some() {
        say("continuing an interrupted restore");
    }
    let (target, comparison) = Target::open(options, hooks, rest, (mode, Origin::File))?;
    let stopped_at = stopped_at.unwrap_or(0);
    Ok((target, comparison, Position { journal, command, stopped_at, read: 0, resumable: 0 }))
}

/// A stream can be read only once, so what the comparison reads is kept in a temporary file.
fn restore_stream(args: &Restore, hooks: &Hooks, start: StartNode, mut stream: impl Read) -> Done {
    let (without_secrets, flags) = (args.without_secrets, args.connect.flags());
    let margin = args.margin.after_loss();
    let contents = Contents { without_secrets, flags, margin, ..Contents::default() };
    let mut beginning = Vec::new();
    if args.check {
        return check(args, hooks, &mut open(args, hooks, stream)?.input, None).map(drop);
    }
    let head = open(args, hooks, Tee { from: &mut stream, to: &mut beginning })?.head()?;
    let mut stream = beginning.as_slice().chain(stream);
    if args.only.is_given() {
        return restore_one(args, hooks, start, &head, (&mut open(args, hooks, stream)?, None));
    }
    let (mut target, comparison, position) = open_target(args, hooks, &head)?;
    if !comparison.is_needed() {
        let source = &mut open(args, hooks, stream)?.at(position);
        return target.load(source, &contents, comparison.finish()?);
    }
    let name = std::env::temp_dir().join(format!("underpin-restore-{}", uuid::Uuid::new_v4()));
    let unusable = |error| Failed::file("write", &name, &error);
    let copy = File::options().read(true).write(true).create_new(true).mode(0o600).open(&name);
    let mut copy = copy.map_err(unusable)?;
    std::fs::remove_file(&name).map_err(unusable)?;
    let kept = target.prepare(comparison, &mut |comparison| {
        let rest = Tee { from: &mut stream, to: &mut &copy };
        compare(comparison, &mut open(args, hooks, (&copy).chain(rest))?)?;
        copy.rewind().map_err(unusable)
    })?;
    target.load(&mut open(args, hooks, copy.chain(stream))?.at(position), &contents, kept)
}

/// Writes down what is read.
struct Tee<'a, R> {
    from: R,
    to: &'a mut dyn Write,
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

fn open<'a, R: Read>(
    args: &'a Restore,
    hooks: &'a Hooks,
    from: R,
) -> Result<Opened<'a, R>, Failed> {
    let path = &args.file;
    let mut input = Input::open(from).map_err(|why| {
        wrong(path, why).help("keys from `kv export` are stored by `underpin kv import`")
    })?;
    let unlocked = input.unlock(args.secret()?);
    unlocked.map_err(|why| Failed::new(Exit::Denied, format!("{} {why}", path.display())))?;
    Ok(Opened { path, hooks, input, position: None })
}

impl Restore {
    /// The key file is read only once, because it may be a pipe.
    fn secret(&self) -> Result<Option<&Secret>, Failed> {
        let Some(path) = &self.key_file else { return Ok(None) };
        if self.secret.get().is_none() {
            let secret = Secret::read(path)?;
            self.secret.get_or_init(|| secret);
        }
        Ok(self.secret.get())
    }
}

/// A backup that is being read.
struct Opened<'a, R> {
    path: &'a Path,
    hooks: &'a Hooks,
    input: Input<R>,
    /// Set while it is being stored.
    position: Option<Position>,
}

/// How far a restore has come, in parts.
struct Position {
    journal: RestoreJournal,
    /// What a restore must have in common with this one to continue it.
    command: Value,
    /// Where an interrupted restore has stopped.
    stopped_at: u64,
    read: u64,
    /// The last position at which a restore can continue.
    resumable: u64,
}

impl Position {
    fn save(&mut self) -> Done {
        let parts = self.resumable.max(self.stopped_at);
        self.journal.save(&json!({"command": self.command, "parts": parts}))
    }
}

impl<R: Read> Opened<'_, R> {
    fn head(mut self) -> Result<Head, Failed> {
        match self.input.next().map_err(|why| wrong(self.path, why))? {
            Some(Part::Head { cluster, unix_ms, .. }) => Ok((cluster, unix_ms)),
            _ => Err(wrong(self.path, "does not begin like a backup".into())),
        }
    }

    fn at(self, position: Position) -> Self {
        Opened { position: Some(position), ..self }
    }
}

impl<R: Read> Source for Opened<'_, R> {
    fn next(&mut self, _: &dyn Fn(Item) -> bool) -> Result<Option<Part>, Failed> {
        let next = next_part(&mut self.input, self.hooks).map_err(|why| {
            // If this fails too, the journal has an earlier position.
            drop(self.position.as_mut().filter(|it| it.read > 0).map(Position::save));
            let help = "the restore is incomplete; repeat it with an intact copy";
            wrong(self.path, why).help(help)
        })?;
        if let (Some((part, _)), Some(position)) = (&next, &mut self.position) {
            position.read += 1;
            // A collection in slices can only be stored from its beginning.
            if !matches!(part, Part::Keys { keys, .. } if keys.last().is_some_and(|it| it.kind == SLICE))
            {
                position.resumable = position.read;
            }
        }
        Ok(next.map(|(part, _)| part))
    }

    fn is_repeated(&self) -> bool {
        self.position.as_ref().is_some_and(|position| position.read <= position.stopped_at)
    }

    fn reach(&mut self, stage: Stage) -> Done {
        let Some(position) = &mut self.position else { return Ok(()) };
        match stage {
            Stage::Stored if !position.journal.is_due() => return Ok(()),
            Stage::Stored => {}
            Stage::Finishing => position.resumable = FINISHING,
            Stage::Finished => return position.journal.remove(),
        }
        position.save()
    }

    fn bytes(&self) -> u64 {
        self.input.bytes()
    }
}

/// The next part. With a service's block come the bytes of users' data in it.
fn next_part<R: Read>(input: &mut Input<R>, hooks: &Hooks) -> Result<Option<(Part, u64)>, String> {
    let Some(part) = input.next()? else { return Ok(None) };
    let bytes = hooks.check_block(&part).map_err(|why| input.malformed(&why))?;
    Ok(Some((part, bytes)))
}

/// Reads and verifies the whole backup.
fn check<'a, R: Read>(
    args: &Restore,
    hooks: &'a Hooks,
    input: &mut Input<R>,
    size: Option<u64>,
) -> Result<(Contents, Secrets<'a>), Failed> {
    let (path, without_secrets) = (&args.file, args.without_secrets);
    let (flags, margin) = (args.connect.flags(), args.margin.after_loss());
    let mut contents = Contents { size, without_secrets, flags, margin, ..Contents::default() };
    let mut secrets = Secrets::new(hooks, !args.connect.without_users);
    let mut service_bytes = BTreeMap::<u8, u64>::new();
    let mut progress = Progress::new("checked", size);
    let (mut totals, mut from) = (Totals::default(), String::new());
    let (mut read, mut users) = (0, 0);
    while let Some((part, bytes)) = next_part(input, hooks).map_err(|why| wrong(path, why))? {
        secrets.note(&part);
        match part {
            Part::Keys { database, keys } => {
                if let Some(bucket) = contents.buckets.iter().find(|it| it.number == database) {
                    hooks.check_keys(&bucket.name, &keys)?;
                    hooks.whole(&bucket.name).map_or(Ok(()), |it| check_finished(it, &keys))?;
                }
                progress.add(count_keys(&keys), input.bytes() - read)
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
            Part::Users(lines) => users += users::count(&lines),
            Part::Library(_) | Part::Namespace(_) | Part::Nodes(_) | Part::Settings(_) => {
                progress.add(0, input.bytes() - read)
            }
        }
        read = input.bytes();
    }
    progress.clear();
    contents.has_users = users > 0;
    let users = match users {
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
    for id in secrets.needed().iter().filter(|_| args.check) {
        put(&format!("its secrets are sealed with the key {id}"))?;
    }
    Ok((contents, secrets))
}
