//! `underpin fs cp` and `mv`.

use super::local::{self, Downloads};
use super::{Done, cat, existing_object, nothing_at};
use crate::client::{self, RENAMES_MAX};
use crate::{Client, Reader, Url, Writer};
use indicatif::{ProgressBar, ProgressStyle};
use kit::cli::report::{Exit, Failed, say};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{fmt, io};

/// How many objects are transferred at once.
const THREADS: usize = 8;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A local path or s3://BUCKET/KEY
    #[arg(value_parser = place)]
    source: Place,
    /// A local path or s3://BUCKET/KEY. A folder receives the file under its name
    #[arg(value_parser = place)]
    target: Place,
    /// Transfer everything in the source folder into the target folder
    #[arg(short, long)]
    recursive: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Copy,
    Move,
}

#[derive(Clone, Debug)]
enum Place {
    Standard,
    Local(PathBuf),
    Remote(Url),
}

struct Transfer {
    source: Place,
    target: Place,
    size: u64,
    etag: Option<String>,
}

fn place(text: &str) -> Result<Place, String> {
    match text {
        "-" => Ok(Place::Standard),
        _ if text.contains("://") => text.parse().map(Place::Remote),
        _ => Ok(Place::Local(text.into())),
    }
}

pub fn run(client: &Client, args: &Args, mode: Mode) -> Done {
    let plain_copy = mode == Mode::Copy && !args.recursive;
    let mut transfers = match (&args.source, &args.target) {
        (Place::Remote(url), Place::Standard) if plain_copy => return cat(client, url),
        (Place::Standard, Place::Remote(url)) if plain_copy && !url.is_folder() => {
            return upload(client, io::stdin().lock(), url).map_err(|it| failed(url, it));
        }
        (Place::Standard, _) | (_, Place::Standard) => {
            return Err(usage("`-` can be copied only to or from one object"));
        }
        (Place::Local(_), Place::Local(_)) => {
            return Err(usage("one side must be s3://BUCKET/KEY"));
        }
        (Place::Local(path), Place::Remote(_)) => local_sources(path, args)?,
        (Place::Remote(url), _) => remote_sources(client, url, args)?,
    };
    if mode == Mode::Move {
        refuse_moves_onto_themselves(&transfers)?;
    }
    // A bucket has no marker of its own, so that of the source folder has no target.
    let to_bucket =
        |it: &mut Transfer| matches!(&it.target, Place::Remote(to) if to.key.is_empty());
    let marker = transfers.extract_if(.., to_bucket).next();
    if let Some(Transfer { source, size: 1.., .. }) = &marker {
        return Err(usage(format!("{source} is not empty, and would have no name in the bucket"))
            .help("give a folder as the target"));
    }
    // The marker of a folder `a/a/` takes the place of that of `a/`.
    let is_replaced = |url: &Url| transfers.iter().any(|it| it.target.url() == Some(url));
    let marker = marker.as_ref().and_then(|it| it.source.url()).filter(|url| !is_replaced(url));
    // Where a target is also a source, its key is the shorter one, and it must be read first.
    let overlaps = overlaps(&transfers);
    if overlaps {
        transfers.sort_by_key(|it| it.source.url().map(|url| url.key.len()));
    }
    match (mode, &args.source, &args.target) {
        (Mode::Move, Place::Remote(from), Place::Remote(to)) if from.bucket == to.bucket => {
            rename(client, from, &transfers, overlaps)?;
        }
        _ => copy(client, transfers, mode, overlaps)?,
    }
    match marker {
        Some(url) if mode == Mode::Move => Ok(client.delete(url)?),
        _ => Ok(()),
    }
}

/// Whether an object is both a source and a target, as when `a/a/x` and `a/x` move out of `a`.
fn overlaps(transfers: &[Transfer]) -> bool {
    let sources: BTreeSet<&Url> = transfers.iter().filter_map(|it| it.source.url()).collect();
    transfers.iter().filter_map(|it| it.target.url()).any(|target| sources.contains(target))
}

/// A file on a mount may be the very object on the other side, which a move would delete.
fn refuse_moves_onto_themselves(transfers: &[Transfer]) -> Done {
    let mounts = crate::mount::mount_points();
    for transfer in transfers {
        if let (Place::Local(path), Place::Remote(url)) | (Place::Remote(url), Place::Local(path)) =
            (&transfer.source, &transfer.target)
            && mounts.iter().any(|mount| local::may_show(mount, path, url))
        {
            let what = format!("`{}` is on a mount, and may be {url} itself", path.display());
            return Err(usage(what).help("give both sides as s3://BUCKET/KEY"));
        }
    }
    Ok(())
}

fn rename(client: &Client, source: &Url, transfers: &[Transfer], overlaps: bool) -> Done {
    // Repeating such a move after an interruption would move some objects twice.
    if overlaps && transfers.len() > RENAMES_MAX {
        let what = format!(
            "some targets lie in {source} and are sources too, which works for up to \
             {RENAMES_MAX} objects, and there are {}",
            transfers.len()
        );
        return Err(usage(what).help("move the folder to an unused name first"));
    }
    let keys = |it: &Transfer| Some((it.source.url()?.key.clone(), it.target.url()?.key.clone()));
    let keys = Vec::from_iter(transfers.iter().filter_map(keys));
    keys.chunks(RENAMES_MAX).try_for_each(|some| Ok(client.rename(source, some, true)?))
}

/// Copies the bytes, and deletes each source of a move.
fn copy(client: &Client, transfers: Vec<Transfer>, mode: Mode, in_order: bool) -> Done {
    let style =
        ProgressStyle::with_template("{wide_bar} {bytes}/{total_bytes} {bytes_per_sec} {eta}");
    let bar = ProgressBar::new(transfers.iter().map(|transfer| transfer.size).sum());
    let bar = bar.with_style(style.expect("the template is valid"));
    let downloads = Downloads::default();
    let run = |transfer: Transfer| {
        let what = format!("{} to {}", transfer.source, transfer.target);
        transfer.run(client, mode, &bar, &downloads).map_err(|error| failed(what, error))
    };
    let done = match in_order {
        true => transfers.into_iter().try_for_each(run),
        false => in_parallel(transfers.into_iter().map(Ok), run).map(drop),
    };
    bar.finish_and_clear();
    done
}

fn usage(what: impl Into<String>) -> Failed {
    Failed::new(Exit::Usage, what)
}

fn remote_sources(client: &Client, url: &Url, args: &Args) -> Result<Vec<Transfer>, Failed> {
    let transfer = |object: crate::Object, target: Place| {
        let source = Place::Remote(url.with_key(object.key));
        Transfer { source, target, size: object.size, etag: Some(object.etag) }
    };
    if !args.recursive {
        let target = args.target.for_file(url.name())?;
        if matches!(&target, Place::Remote(target) if target == url) {
            return Err(usage(format!("{url} is both the source and the target")));
        }
        return Ok(vec![transfer(existing_object(client, url)?, target)]);
    }
    let (folder, mut transfers) = (url.join(""), Vec::new());
    if let Place::Remote(target) = &args.target
        && target.join("").to_string().starts_with(&folder.to_string())
    {
        return Err(usage(format!("{target} lies inside {folder}")));
    }
    for object in client.objects(&folder) {
        let object = object?;
        let is_folder_marker = object.key.ends_with('/') && object.size == 0;
        if !(is_folder_marker && matches!(args.target, Place::Local(_))) {
            let target = args.target.join(&object.key[folder.key.len()..])?;
            transfers.push(transfer(object, target));
        }
    }
    local::ensure_no_file_is_a_folder(transfers.iter().filter_map(|it| match &it.target {
        Place::Local(path) => Some(path.as_path()),
        _ => None,
    }))?;
    if transfers.is_empty() { Err(nothing_at(&folder)) } else { Ok(transfers) }
}

fn local_sources(root: &Path, args: &Args) -> Result<Vec<Transfer>, Failed> {
    let unreadable = |path: &Path, error| Failed::file("read", path, &error);
    let name = |path: &Path| {
        let wrong =
            || usage(format!("the name `{}` is not UTF-8, as a key must be", path.display()));
        path.to_str().map(str::to_owned).ok_or_else(wrong)
    };
    let transfer = |path: PathBuf, size, target| Transfer {
        source: Place::Local(path),
        target,
        size,
        etag: None,
    };
    let metadata = fs::metadata(root).map_err(|error| unreadable(root, error))?;
    if !metadata.is_dir() {
        let target = args.target.for_file(&name(root.file_name().unwrap_or_default().as_ref())?)?;
        return Ok(vec![transfer(root.to_owned(), metadata.len(), target)]);
    }
    if !args.recursive {
        return Err(usage(format!("`{}` is a folder", root.display())).help("use --recursive"));
    }
    let (mut folders, mut transfers) = (vec![root.to_owned()], Vec::new());
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).map_err(|error| unreadable(&folder, error))? {
            let path = entry.map_err(|error| unreadable(&folder, error))?.path();
            match fs::metadata(&path) {
                Ok(metadata) if metadata.is_file() => {
                    let inside = path.strip_prefix(root).expect("it was found below the root");
                    let target = args.target.join(&name(inside)?)?;
                    transfers.push(transfer(path, metadata.len(), target));
                }
                Ok(metadata) if metadata.is_dir() && !path.is_symlink() => folders.push(path),
                Err(error) if !path.is_symlink() => return Err(unreadable(&path, error)),
                _ => say(&format!("warning: `{}` is not a file, and is left out", path.display())),
            }
        }
    }
    Ok(transfers)
}

impl Place {
    fn url(&self) -> Option<&Url> {
        if let Place::Remote(url) = self { Some(url) } else { None }
    }

    /// Where a single file goes: into this folder, or to this very name.
    fn for_file(&self, name: &str) -> Result<Place, Failed> {
        let is_folder = match self {
            Place::Remote(url) => url.is_folder(),
            Place::Local(path) => path.is_dir() || path.to_string_lossy().ends_with('/'),
            Place::Standard => false,
        };
        if is_folder { self.join(name) } else { Ok(self.clone()) }
    }

    fn join(&self, relative: &str) -> Result<Place, Failed> {
        match self {
            Place::Remote(url) => Ok(Place::Remote(url.join(relative))),
            // Whoever wrote the key must not choose a path outside of the target.
            Place::Local(_) if relative.split('/').any(|it| matches!(it, "" | "." | "..")) => {
                Err(usage(format!("the key {relative:?} cannot be a path below `{self}`"))
                    .help("copy that object by itself, to a name of your choice"))
            }
            Place::Local(path) => Ok(Place::Local(path.join(relative))),
            Place::Standard => Ok(Place::Standard),
        }
    }
}

impl Transfer {
    /// A move deletes its source only if that is still what was copied.
    fn run(
        self,
        client: &Client,
        mode: Mode,
        bar: &ProgressBar,
        downloads: &Downloads,
    ) -> io::Result<()> {
        let is_move = mode == Mode::Move;
        match (&self.source, &self.target) {
            (Place::Local(path), Place::Remote(url)) => {
                let file = File::open(path)?;
                let before = file.metadata()?;
                upload(client, bar.wrap_read(file), url)?;
                return if is_move { local::remove_unchanged(path, &before) } else { Ok(()) };
            }
            (Place::Remote(url), Place::Local(path)) => {
                let reader = Reader::new(client, url.clone(), 0..self.size, self.etag.clone());
                downloads.store(bar.wrap_read(reader), path)?;
                if is_move {
                    local::make_durable(path)?;
                }
            }
            (Place::Remote(from), Place::Remote(to)) => {
                client.copy(from, to)?;
                bar.inc(self.size);
            }
            _ => unreachable!("other transfers were refused"),
        }
        match self.source.url().zip(self.etag) {
            Some((url, etag)) if is_move => Ok(client.delete_unchanged(url, &etag)?),
            _ => Ok(()),
        }
    }
}

fn upload(client: &Client, mut source: impl io::Read, url: &Url) -> io::Result<()> {
    let mut writer = Writer::new(client, url.clone());
    io::copy(&mut source, &mut writer)?;
    writer.finish()?;
    Ok(())
}

/// Runs `work` on each item until one fails, and returns how many there were.
pub fn in_parallel<T>(
    items: impl Iterator<Item = Result<T, Failed>> + Send,
    work: impl Fn(T) -> Done + Sync,
) -> Result<usize, Failed> {
    let items = Mutex::new(Some(items));
    let items = || items.lock().unwrap_or_else(PoisonError::into_inner);
    let next = || items().as_mut()?.next();
    let thread = || {
        let count = std::iter::from_fn(next).try_fold(0, |done, it| work(it?).map(|()| done + 1));
        count.inspect_err(|_| *items() = None)
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(thread)).collect();
        threads.into_iter().map(|thread| thread.join().expect("no transfer panics")).sum()
    })
}

/// The failure of a stream, which may be one of the cluster.
pub fn failed(what: impl fmt::Display, error: io::Error) -> Failed {
    match error.downcast::<client::Error>() {
        Ok(error) => error.into(),
        Err(error) => Failed::new(Exit::No, format!("cannot copy {what}: {error}")),
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Standard => f.write_str("-"),
            Place::Local(path) => path.display().fmt(f),
            Place::Remote(url) => url.fmt(f),
        }
    }
}
