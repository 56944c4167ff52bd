//! `underpin restore`: verifies a backup, compares it with the cluster, and stores it.

use super::file::{Input, Part, Totals, count_keys};
use super::merge::{Comparison, check_finished};
use super::only::StartNode;
use super::target::{Contents, Item, Mode, Source, Target, compare};
use super::{Hooks, Restore, told};
use cmdline::Done;
use cmdline::progress::Progress;
use kit::cli::report::{Exit, Failed, put};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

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
    let contents = check(args, hooks, &mut open(path, hooks, first)?.input, Some(size))?;
    if args.check {
        return Ok(());
    } else if args.only.is_given() {
        let source = &mut open(path, hooks, file()?)?;
        return args.only.restore(source, Some(size), (&args.connect, hooks), start_node);
    }
    let (target, mut comparison) = open_target(args, hooks)?;
    if comparison.is_needed() {
        compare(&mut comparison, &mut open(path, hooks, file()?)?)?;
    }
    target.load(&mut open(path, hooks, file()?)?, &contents, comparison.finish())
}

fn open_target<'a>(args: &Restore, hooks: &'a Hooks) -> Result<(Target<'a>, Comparison), Failed> {
    let options = args.connect.options()?;
    let rest = (args.connect.tree(&options)?, !args.connect.without_users);
    Target::open(options, hooks, rest, if args.merge { Mode::Merge } else { Mode::Empty })
}

/// A stream can be read only once, so what the comparison reads is kept in a temporary file.
fn restore_stream(args: &Restore, hooks: &Hooks, start: StartNode, mut stream: impl Read) -> Done {
    let (path, contents) = (&args.file, Contents::default());
    if args.check {
        return check(args, hooks, &mut open(path, hooks, stream)?.input, None).map(drop);
    } else if args.only.is_given() {
        let source = &mut open(path, hooks, stream)?;
        return args.only.restore(source, None, (&args.connect, hooks), start);
    }
    let (target, mut comparison) = open_target(args, hooks)?;
    if !comparison.is_needed() {
        return target.load(&mut open(path, hooks, stream)?, &contents, comparison.finish());
    }
    let name = std::env::temp_dir().join(format!("underpin-restore-{}", uuid::Uuid::new_v4()));
    let unusable = |error| Failed::file("write", &name, &error);
    let copy = File::options().read(true).write(true).create_new(true).mode(0o600).open(&name);
    let mut copy = copy.map_err(unusable)?;
    std::fs::remove_file(&name).map_err(unusable)?;
    compare(&mut comparison, &mut open(path, hooks, Tee { from: &mut stream, to: &mut copy })?)?;
    copy.rewind().map_err(unusable)?;
    target.load(&mut open(path, hooks, copy.chain(stream))?, &contents, comparison.finish())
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

fn open<'a, R: Read>(path: &'a Path, hooks: &'a Hooks, from: R) -> Result<Opened<'a, R>, Failed> {
    let input = Input::open(from).map_err(|why| {
        wrong(path, why).help("keys from `kv export` are stored by `underpin kv import`")
    })?;
    Ok(Opened { path, hooks, input })
}

/// A backup that is being read.
struct Opened<'a, R> {
    path: &'a Path,
    hooks: &'a Hooks,
    input: Input<R>,
}

impl<R: Read> Source for Opened<'_, R> {
    fn next(&mut self, _: &dyn Fn(Item) -> bool) -> Result<Option<Part>, Failed> {
        let next = next_part(&mut self.input, self.hooks).map_err(|why| {
            let help = "the restore is incomplete; repeat it with --merge and an intact copy";
            wrong(self.path, why).help(help)
        })?;
        Ok(next.map(|(part, _)| part))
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
fn check<R: Read>(
    args: &Restore,
    hooks: &Hooks,
    input: &mut Input<R>,
    size: Option<u64>,
) -> Result<Contents, Failed> {
    let (path, mut contents) = (&args.file, Contents { size, ..Contents::default() });
    let mut service_bytes = BTreeMap::<u8, u64>::new();
    let mut progress = Progress::new("checked", size);
    let (mut totals, mut from) = (Totals::default(), String::new());
    let (mut read, mut users) = (0, 0);
    while let Some((part, bytes)) = next_part(input, hooks).map_err(|why| wrong(path, why))? {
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
            Part::Users(lines) => users += lines.len(),
            Part::Library(_) | Part::Namespace(_) | Part::Nodes(_) => {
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
    Ok(contents)
}
