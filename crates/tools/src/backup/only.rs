//! `--only`: restores one thing into a cluster that is in use.
//!
//! Keys and subtrees are stored here. Services declare their own kinds in [`kit::extract`].

use super::file::{Bucket, Node, Part, count_keys};
use super::keys::DATABASES;
use super::target::{Contents, Item, Mode, Source, Target};
use super::{ConnectArgs, Hooks, Writing, buckets, sliced, tree, tree_restore};
use base::Bytes;
use client::tree::{self as znodes, Acl, TreeError, code};
use client::{Client, Options};
use cmdline::Done;
use cmdline::progress::Progress;
use cmdline::session::Session;
use kit::cli::report::{Exit, Failed, put, say};
use kit::extract::{Kind, Method, Reader, Request, TemporaryNode};
use std::sync::Arc;

/// How many of the keys or znodes that stay are named.
const NAMED_MAX: usize = 20;

/// Starts an empty node, runs a function with it, and removes it.
pub type StartNode = fn(&mut dyn FnMut(&TemporaryNode) -> Done) -> Done;

/// The flags that choose one thing.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Only {
    /// Restore one thing into a cluster that is in use: sql:DATABASE[.TABLE], topic:NAME,
    /// files:BUCKET[/PREFIX], keys:BUCKET[/PREFIX], tree:/PATH or schema:SUBJECT
    #[arg(long, value_name = "KIND:NAME")]
    only: Option<String>,
    /// Give it this name, written like the name in --only [default: the same name]
    #[arg(long = "as", value_name = "NAME", requires = "only")]
    new_name: Option<String>,
    /// Replace what has that name
    #[arg(long, requires = "only")]
    overwrite: bool,
}

impl Only {
    /// Whether one thing was chosen.
    pub(crate) fn is_given(&self) -> bool {
        self.only.is_some()
    }

    /// Restores it from a source of this size.
    pub(crate) fn restore(
        &self,
        source: &mut dyn Source,
        size: Option<u64>,
        (connect, hooks): (&ConnectArgs, &Hooks),
        start_node: StartNode,
    ) -> Done {
        let only = self.only.as_deref().unwrap_or_default();
        let (kind, name) = only.split_once(':').filter(|it| !it.1.is_empty()).unwrap_or_default();
        let options = connect.options()?;
        let request = Request {
            name: name.to_owned(),
            new_name: self.new_name.clone().unwrap_or_else(|| name.to_owned()),
            overwrites: self.overwrite,
            cluster: Arc::new(Session::new(options.clone())),
        };
        let source = &mut Shown { source, progress: Some(Progress::new("read", size)), read: 0 };
        let done = match (kind, hooks.kinds().iter().find(|known| known.name == kind)) {
            ("keys", _) => restore_keys(source, options, &request)?,
            ("tree", _) => restore_subtree(source, connect.tree(&options)?, &request)?,
            (_, Some(kind)) => match (kind.begin)(request)? {
                Method::Read(reader) => read(&mut OfKind::new(source, kind), reader)?,
                Method::Copy(copy) => {
                    let (mut copy, mut done) = (Some(copy), String::new());
                    start_node(&mut |node| {
                        fill(node, &mut OfKind::new(source, kind), hooks)?;
                        done = copy.take().expect("it is called once")(node)?;
                        Ok(())
                    })?;
                    done
                }
            },
            (_, None) => {
                let forms =
                    hooks.kinds().iter().map(|kind| format!("{}:{}", kind.name, kind.forms));
                let forms = Vec::from_iter(forms).join(", ");
                let what = format!(
                    "got --only {only}, expected {forms}, keys:BUCKET[/PREFIX] or tree:/PATH"
                );
                return Err(Failed::new(Exit::Usage, what));
            }
        };
        put(&done)
    }
}

/// A source with a progress bar.
struct Shown<'a> {
    source: &'a mut dyn Source,
    progress: Option<Progress>,
    read: u64,
}

impl Source for Shown<'_> {
    fn next(&mut self, is_wanted: &dyn Fn(Item) -> bool) -> Result<Option<Part>, Failed> {
        let part = self.source.next(is_wanted)?;
        let bytes = self.source.bytes() - std::mem::replace(&mut self.read, self.source.bytes());
        match (&part, &mut self.progress) {
            (Some(Part::Keys { keys, .. }), Some(shown)) => shown.add(count_keys(keys), bytes),
            (Some(_), Some(shown)) => shown.add(0, bytes),
            _ => self.progress.take().into_iter().for_each(Progress::clear),
        }
        Ok(part)
    }

    fn bytes(&self) -> u64 {
        self.read
    }
}

/// The head of a source, and the buckets and blocks of one kind of thing.
struct OfKind<'a> {
    source: &'a mut dyn Source,
    kind: &'a Kind,
    buckets: Vec<u32>,
}

impl<'a> OfKind<'a> {
    fn new(source: &'a mut dyn Source, kind: &'a Kind) -> OfKind<'a> {
        OfKind { source, kind, buckets: Vec::new() }
    }
}

impl Source for OfKind<'_> {
    fn next(&mut self, is_wanted: &dyn Fn(Item) -> bool) -> Result<Option<Part>, Failed> {
        loop {
            let part = self.source.next(&|item| match item {
                Item::Keys(database) => self.buckets.contains(&database),
                Item::Series(kind, _) => self.kind.block_kind == Some(kind) && is_wanted(item),
                Item::Rest => false,
            })?;
            match &part {
                Some(Part::Bucket(it))
                    if self.kind.buckets.iter().any(|own| own.name() == it.name) =>
                {
                    self.buckets.push(it.number);
                }
                Some(Part::Keys { database, .. }) if self.buckets.contains(database) => {}
                Some(Part::Service { kind, .. }) if self.kind.block_kind == Some(*kind) => {}
                Some(Part::Head { .. }) | None => {}
                Some(_) => continue,
            }
            return Ok(part);
        }
    }

    fn bytes(&self) -> u64 {
        self.source.bytes()
    }
}

fn read(source: &mut dyn Source, mut reader: Box<dyn Reader>) -> Result<String, Failed> {
    while let Some(part) =
        source.next(&|item| matches!(item, Item::Series(_, name) if reader.wants(name)))?
    {
        match part {
            Part::Keys { keys, .. } => {
                keys.into_iter().try_for_each(|key| reader.row(&key.key, key.value))?;
            }
            Part::Service { content, .. } => reader.block(content)?,
            _ => {}
        }
    }
    reader.finish()
}

/// Restores a source into a temporary node.
fn fill(node: &TemporaryNode, source: &mut dyn Source, hooks: &Hooks) -> Done {
    let options = Options {
        password: Some(node.password.clone()),
        timeout: super::PATIENCE,
        ..Options::new([node.address("resp").to_string()])
    };
    let (target, comparison) = Target::open(options, hooks, (None, false), Mode::Merge)?;
    target.load(source, &Contents::default(), comparison.finish())
}

fn restore_keys(
    source: &mut dyn Source,
    options: Options,
    request: &Request,
) -> Result<String, Failed> {
    let [(from, prefix), (to, new_prefix)] =
        [&request.name, &request.new_name].map(|name| name.split_once('/').unwrap_or((name, "")));
    if [from, to].iter().any(|bucket| bucket.is_empty() || bucket.starts_with('_')) {
        let what = "expected keys:BUCKET[/PREFIX], with a database from 0 to 15 or a user's bucket";
        return Err(Failed::new(Exit::Usage, what));
    }
    let (mut number, mut saved) = (database(from), None);
    let (mut writing, mut target) = (Writing::new(options), None);
    let (mut count, mut kept, mut expired, now) = (0, Staying::default(), 0, super::now_ms());
    while let Some(part) =
        source.next(&|item| matches!(item, Item::Keys(it) if number == Some(it)))?
    {
        match part {
            Part::Bucket(it) if it.name == from => (number, saved) = (Some(it.number), Some(it)),
            Part::Keys { database, mut keys } if number == Some(database) => {
                keys.retain(|key| key.key.starts_with(prefix.as_bytes()));
                // Restoring one would only delete the key that has its name by now.
                let ended = keys.extract_if(.., |key| key.ends_at_ms.is_some_and(|it| it <= now));
                expired += count_keys(&Vec::from_iter(ended));
                for key in &mut keys {
                    key.key = [new_prefix.as_bytes(), &key.key[prefix.len()..]].concat().into();
                }
                if keys.is_empty() {
                    continue;
                }
                let to = match target {
                    Some(to) => to,
                    None => *target.insert(open_bucket(&mut writing, saved.as_ref(), to)?),
                };
                count += count_keys(&keys);
                let taken = sliced::load(&mut writing, to, keys, request.overwrites)?;
                taken.iter().for_each(|key: &Bytes| kept.add(key.escape_ascii().to_string()));
            }
            _ => {}
        }
    }
    if expired > 0 {
        say(&format!("warning: {expired} keys have expired since they were saved"));
    } else if count == 0 {
        return Err(request.missing("key in"));
    }
    kept.report(count, "keys", request)
}

fn database(name: &str) -> Option<u32> {
    name.parse().ok().filter(|number| *number < u32::from(DATABASES))
}

/// Finds the bucket that gets the keys, or creates it like the saved one. Returns its number.
fn open_bucket(writing: &mut Writing, saved: Option<&Bucket>, name: &str) -> Result<u32, Failed> {
    let mut client = Client::new(writing.options.clone());
    let find = |client: &mut Client| {
        buckets::all(client).map(|all| all.into_iter().find(|bucket| bucket.name == name))
    };
    if let (None, Some(saved)) = (database(name), saved)
        && find(&mut client)?.is_none()
    {
        buckets::make(&mut client, &Bucket { number: 0, name: name.to_owned(), ..saved.clone() })?;
    }
    let found = find(&mut client)?;
    let Some(number) = database(name).or(found.as_ref().map(|bucket| bucket.number)) else {
        return Err(Failed::new(Exit::Usage, format!("there is no bucket `{name}`"))
            .help("create it with `underpin bucket create`, or name a database from 0 to 15"));
    };
    let [from, to] = [saved, found.as_ref()].map(|it| it.filter(|it| buckets::is_leaderless(it)));
    if from.map(|bucket| &bucket.kind) != to.map(|bucket| &bucket.kind) {
        let what = "keys cannot move between a leaderless or Paxos bucket and one of another kind";
        return Err(Failed::new(Exit::Conflict, what).help("name a new bucket with --as"));
    }
    writing.buckets.extend(found.map(|bucket| (bucket.number, bucket)));
    Ok(number)
}

fn restore_subtree(
    source: &mut dyn Source,
    access: Option<tree::Access>,
    request: &Request,
) -> Result<String, Failed> {
    let [from, to] = [&request.name, &request.new_name].map(|path| path.trim_end_matches('/'));
    let is_valid =
        |path: &&str| path.starts_with('/') && path.split('/').nth(1) != Some("zookeeper");
    let Some(access) = access.filter(|_| [from, to].iter().all(is_valid)) else {
        let what =
            "expected tree:/PATH with a path other than / and /zookeeper, and no --without-tree";
        return Err(Failed::new(Exit::Usage, what));
    };
    let moved = |node: Node| {
        let rest = node.path.strip_prefix(from).filter(|it| it.is_empty() || it.starts_with('/'));
        Some(Node { path: format!("{to}{}", rest?), ..node })
    };
    let mut nodes = Vec::new();
    while let Some(part) = source.next(&|item| matches!(item, Item::Rest))? {
        if let Part::Nodes(some) = part {
            nodes.extend(some.into_iter().filter_map(moved));
        }
    }
    if nodes.is_empty() {
        return Err(request.missing("znode"));
    }
    nodes.sort_by(|a, b| a.path.cmp(&b.path));
    let mut tree = access.open_and_probe()?;
    for parent in to.match_indices('/').skip(1).map(|(at, _)| &to[..at]) {
        let is_missing =
            tree.0.exists(parent).map_err(|error| tree::failed(parent, error))?.is_none();
        match is_missing
            .then(|| tree.0.create(parent, b"", &[Acl::open()], znodes::Mode::Persistent))
        {
            None | Some(Ok(_) | Err(TreeError::Refused(code::NODE_EXISTS))) => {}
            Some(Err(error)) => return Err(tree::failed(parent, error)),
        }
    }
    let omitted = tree_restore::restore(tree, to.as_bytes(), &nodes, request.overwrites)?;
    let mut kept = Staying::default();
    omitted.taken.into_iter().for_each(|path| kept.add(path));
    omitted.denied.map_or_else(|| kept.report(nodes.len() as u64, "znodes", request), Err)
}

/// The keys or znodes that the cluster has with other values.
#[derive(Default)]
struct Staying {
    names: Vec<String>,
    count: u64,
}

impl Staying {
    fn add(&mut self, name: String) {
        self.count += 1;
        self.names.extend((self.names.len() < NAMED_MAX).then_some(name));
    }

    fn report(self, all: u64, what: &str, request: &Request) -> Result<String, Failed> {
        let done = format!("restored {} {what} into {}", all - self.count, request.new_name);
        if self.count == 0 {
            return Ok(done);
        }
        let failed = Failed::new(Exit::Conflict, format!("{done}; {} others exist", self.count));
        let failed = self.names.into_iter().fold(failed, |failed, name| failed.line("kept", name));
        Err(failed.help("choose another name with --as, or replace them with --overwrite"))
    }
}
