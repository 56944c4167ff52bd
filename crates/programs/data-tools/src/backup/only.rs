//! `--only`: restores one thing into a cluster that is in use.
//!
//! Subtrees are stored here, and keys in [`only_keys`]. Services declare their own kinds in
//! [`kit::extract`].
//!
//! A journal in the cluster names the backup or point, so that a repeated command uses the same. A
//! service finds by itself what an interrupted restore has left. For that, the first row that its
//! [`Reader`] gets has the key [`UNFINISHED`], and the name of the backup as its value. If the journal
//! has an interrupted run, the second row has the same key and no value.

use super::file::{Node, Part, count_keys};
use super::journal::{DAY, RestoreJournal};
use super::target::{Contents, Item, Mode, Origin, Source, Target, backup_name};
use super::{ConnectArgs, Hooks, counters, only_keys, tree, tree_restore};
use client::Options;
use client::tree::{self as znodes, Acl, TreeError, code};
use cmdline::Done;
use cmdline::progress::Progress;
use cmdline::session::Session;
use kit::cli::report::{Exit, Failed, put, say};
use kit::extract::{Kind, Method, Reader, Request, TemporaryNode};
use kit::restore::UNFINISHED;
use kit::standby::State;
use serde_json::{Value, json};
use std::sync::Arc;

/// How many of the keys or znodes that stay are named.
const NAMED_MAX: usize = 20;

/// Starts an empty node, runs a function with it, and removes it.
pub type StartNode = fn(&mut dyn FnMut(&TemporaryNode) -> Done) -> Done;

/// Changes a temporary node that has been filled. The options lead to it.
pub(crate) type Amend<'a> = &'a dyn Fn(&TemporaryNode, Options) -> Done;

/// The flags that choose one thing.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Only {
    /// Restore one thing into a cluster that is in use: sql:DATABASE[.TABLE], topic:NAME,
    /// files:BUCKET[/PREFIX], keys:BUCKET[/PREFIX], tree:/PATH or schema:SUBJECT
    #[arg(long, value_name = "KIND:NAME")]
    only: Option<String>,
    /// Restore the item of --only under this name, such as shop.orders_old for sql:shop.orders [default: the same name]
    #[arg(long = "as", value_name = "NAME", requires = "only")]
    new_name: Option<String>,
    /// With --only, replace an existing item of the same name
    #[arg(long, requires = "only")]
    overwrite: bool,
}

/// One run of a command that may have been interrupted before.
pub(crate) struct Attempt {
    journal: RestoreJournal,
    entry: Value,
    is_continued: bool,
}

impl Attempt {
    /// The cluster and the time of the backup from which an interrupted run has restored.
    pub fn interrupted(&self) -> Option<(&str, u64)> {
        self.entry["cluster"].as_str().zip(self.entry["time_ms"].as_u64())
    }

    /// Says which backup this run restores from.
    pub fn choose(&mut self, cluster: &str, time_ms: u64) -> Done {
        // Another version may cut the keys into other blocks.
        let version = env!("CARGO_PKG_VERSION");
        if self.interrupted() == Some((cluster, time_ms)) && self.entry["version"] == version {
            say("continuing an interrupted restore");
            self.is_continued = true;
            return Ok(());
        }
        self.entry = json!({"cluster": cluster, "time_ms": time_ms, "version": version});
        self.journal.save(&self.entry)
    }

    /// What was last [saved](Attempt::save), or null.
    pub fn position(&self) -> Value {
        self.entry["position"].clone()
    }

    /// Whether it is time to save a position.
    pub fn is_due(&self) -> bool {
        self.journal.is_due()
    }

    /// Notes how far it has come.
    pub fn save(&mut self, position: Value) -> Done {
        self.entry["position"] = position;
        self.journal.save(&self.entry)
    }

    /// Keeps the journal only after a failure that a repetition may get past.
    fn end(mut self, result: Result<String, Failed>) -> Done {
        let stays = result.as_ref().is_err_and(|failed| match failed.exit {
            Exit::Unavailable | Exit::Unknown => true,
            Exit::No => !self.position().is_null(),
            _ => false,
        });
        let removed = if stays { Ok(()) } else { self.journal.remove() };
        put(&result?).and(removed)
    }
}

impl Only {
    /// Whether one thing was chosen.
    pub(crate) fn is_given(&self) -> bool {
        self.only.is_some()
    }

    /// Whether that is of this kind.
    pub(crate) fn is_of(&self, kind: &str) -> bool {
        self.only.as_deref().and_then(|only| only.split_once(':')).is_some_and(|it| it.0 == kind)
    }

    /// The name of the thing, without its kind.
    pub(crate) fn name(&self) -> &str {
        self.only.as_deref().and_then(|only| only.split_once(':')).map_or("", |it| it.1)
    }

    /// Looks for an interrupted run with the same flags.
    pub(crate) fn attempt(&self, options: &Options) -> Result<Attempt, Failed> {
        let key = format!("only/{}", json!([self.only, self.new_name, self.overwrite]));
        let (journal, entry) = RestoreJournal::open(options, &key, Some(DAY))?;
        Ok(Attempt { journal, entry: entry.unwrap_or_default(), is_continued: false })
    }

    /// Restores it from a source of this size. The counters of a temporary node skip the margin.
    pub(crate) fn restore(
        &self,
        (source, size): (&mut dyn Source, Option<u64>),
        mut attempt: Attempt,
        cluster: (&ConnectArgs, &Hooks),
        node: (StartNode, u64),
        amend: Amend,
    ) -> Done {
        let source = &mut Shown { source, progress: Some(Progress::new("read", size)), read: 0 };
        let result = self.store(source, &mut attempt, cluster, node, amend);
        attempt.end(result)
    }

    /// Returns the line that says what was restored.
    fn store(
        &self,
        source: &mut dyn Source,
        attempt: &mut Attempt,
        (connect, hooks): (&ConnectArgs, &Hooks),
        (start_node, margin): (StartNode, u64),
        amend: Amend,
    ) -> Result<String, Failed> {
        let only = self.only.as_deref().unwrap_or_default();
        let (kind, name) = only.split_once(':').filter(|it| !it.1.is_empty()).unwrap_or_default();
        let known = hooks.kinds().iter().find(|known| known.name == kind);
        if let Some(flag) = known.and_then(|kind| hooks.flag_against(kind)) {
            let what = format!("--{flag} leaves out what --only {only} restores");
            return Err(Failed::new(Exit::Usage, what).help("pass only one of them"));
        }
        let options = connect.options()?;
        let request = Request {
            name: name.to_owned(),
            new_name: self.new_name.clone().unwrap_or_else(|| name.to_owned()),
            overwrites: self.overwrite,
            cluster: Arc::new(Session::new(options.clone())),
        };
        Ok(match (kind, known) {
            ("keys", _) => only_keys::restore(source, options, &request, attempt)?,
            ("tree", _) => restore_subtree(source, connect.tree(&options)?, &request)?,
            (_, Some(kind)) => match (kind.begin)(request)? {
                Method::Read(reader) => read(&mut OfKind::new(source, kind), reader, attempt)?,
                Method::Copy(copy) => {
                    let (mut copy, mut done) = (Some(copy), String::new());
                    start_node(&mut |node| {
                        let options = fill(node, &mut OfKind::new(source, kind), hooks)?;
                        amend(node, options.clone())?;
                        let session = Session::new(options);
                        counters::raise_in_services(&session, State::Open, None, margin)?;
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
        })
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
                Item::Settings | Item::Rest => false,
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

fn read(
    source: &mut dyn Source,
    mut reader: Box<dyn Reader>,
    attempt: &Attempt,
) -> Result<String, Failed> {
    while let Some(part) =
        source.next(&|item| matches!(item, Item::Series(_, name) if reader.wants(name)))?
    {
        match part {
            Part::Head { cluster, unix_ms, .. } => {
                reader.row(UNFINISHED.as_bytes(), backup_name(&cluster, unix_ms))?;
                if attempt.is_continued {
                    reader.row(UNFINISHED.as_bytes(), Default::default())?;
                }
            }
            Part::Keys { keys, .. } => {
                keys.into_iter().try_for_each(|key| reader.row(&key.key, key.value))?;
            }
            Part::Service { content, .. } => reader.block(content)?,
            _ => {}
        }
    }
    reader.finish()
}

/// Restores a source into a temporary node, and returns the options that lead there.
fn fill(node: &TemporaryNode, source: &mut dyn Source, hooks: &Hooks) -> Result<Options, Failed> {
    let options = Options {
        password: Some(node.password.clone()),
        timeout: super::PATIENCE,
        ..Options::new([node.address("resp").to_string()])
    };
    let (target, comparison) =
        Target::open(options.clone(), hooks, (None, false), (Mode::Merge, Origin::File))?;
    let contents = Contents { is_temporary: true, ..Contents::default() };
    target.load(source, &contents, comparison.finish()?).map(|()| options)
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
    let mut tree = access.open()?;
    for parent in to.match_indices('/').skip(1).map(|(at, _)| &to[..at]) {
        let is_missing =
            tree.exists(parent).map_err(|error| tree::failed(parent, error))?.is_none();
        match is_missing.then(|| tree.create(parent, b"", &[Acl::open()], znodes::Mode::Persistent))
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
#[derive(Clone, Default)]
pub(super) struct Staying {
    pub names: Vec<String>,
    pub count: u64,
}

impl Staying {
    pub fn add(&mut self, name: String) {
        self.count += 1;
        self.names.extend((self.names.len() < NAMED_MAX).then_some(name));
    }

    pub fn report(self, all: u64, what: &str, request: &Request) -> Result<String, Failed> {
        let done = format!("restored {} {what} into {}", all - self.count, request.new_name);
        if self.count == 0 {
            return Ok(done);
        }
        let failed = Failed::new(Exit::Conflict, format!("{done}; {} others exist", self.count));
        let failed = self.names.into_iter().fold(failed, |failed, name| failed.line("kept", name));
        Err(failed.help("choose another name with --as, or replace them with --overwrite"))
    }
}
