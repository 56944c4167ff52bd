//! `underpin fs`.

mod health;
mod local;
mod quota;
mod transfer;

use crate::{Client, Object, Reader, Url};
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use kit::cli::report::{self, Exit, Failed};
use kit::cli::{Command, Remote, units};
use serde_json::json;
use std::io::{BufRead, Write};

/// The command's declaration.
pub const FS: Command = Command { grammar: Fs::command, connects: true, run };

/// List, copy and delete files in S3 buckets
#[derive(Debug, Parser)]
#[command(name = "fs")]
struct Fs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List buckets, or the objects and folders below s3://BUCKET/PREFIX
    Ls {
        url: Option<Url>,
        /// List the objects in all folders below it
        #[arg(short, long)]
        recursive: bool,
        /// Print one JSON object for each line
        #[arg(long)]
        json: bool,
    },
    /// Upload, download or copy. `-` is the standard input or output
    Cp(transfer::Args),
    /// Move or rename. Inside one bucket, up to 1,000 objects move atomically
    Mv(transfer::Args),
    /// Write objects to the standard output
    Cat {
        #[arg(required = true)]
        urls: Vec<Url>,
    },
    /// Delete objects
    Rm {
        #[arg(required = true)]
        urls: Vec<Url>,
        /// Delete everything in these folders
        #[arg(short, long)]
        recursive: bool,
    },
    /// Show the size and the number of the objects in a bucket or folder
    Du {
        /// By default, each bucket
        url: Option<Url>,
        /// Print one JSON object for each line
        #[arg(long)]
        json: bool,
    },
    /// Show, set or remove the limit on a bucket's stored bytes
    Quota {
        url: Url,
        /// The new limit, such as 10GiB, or `none`
        size: Option<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Show the nodes' disks, how full they are, and what repair has left to do
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// List the objects that are degraded, unavailable or lost. Exits with 1 if there are any
    Degraded {
        /// Print one JSON object for each line
        #[arg(long)]
        json: bool,
    },
    /// Create a bucket
    Mb { url: Url },
    /// Delete an empty bucket
    Rb { url: Url },
}

type Done = Result<(), Failed>;

fn run(matches: &ArgMatches, remote: &dyn Remote) -> Done {
    let fs = Fs::from_arg_matches(matches);
    let verb = fs.map_err(|error| Failed::new(Exit::Usage, error.to_string()))?.verb;
    let client = &Client::new(remote.session()?);
    match verb {
        Verb::Ls { url: None, json, .. } => client.buckets()?.iter().try_for_each(|name| {
            let line =
                if json { json!({"bucket": name}).to_string() } else { format!("s3://{name}/") };
            report::list(&line)
        }),
        Verb::Ls { url: Some(url), recursive, json } => list(client, &url, recursive, json),
        Verb::Cp(args) => transfer::run(client, &args, transfer::Mode::Copy),
        Verb::Mv(args) => transfer::run(client, &args, transfer::Mode::Move),
        Verb::Cat { urls } => urls.iter().try_for_each(|url| cat(client, url)),
        Verb::Rm { urls, recursive } => {
            urls.iter().try_for_each(|it| remove(client, it, recursive))
        }
        Verb::Du { url: Some(url), json } => usage(client, &url, json),
        Verb::Du { url: None, json } => (client.buckets()?.into_iter())
            .try_for_each(|bucket| usage(client, &Url { bucket, key: String::new() }, json)),
        Verb::Quota { url, size, json } => {
            quota::run(remote, only_bucket(&url)?, size.as_deref(), json)
        }
        Verb::Status { json } => health::status(remote, json),
        Verb::Degraded { json } => health::degraded(remote, json),
        Verb::Mb { url } => Ok(client.create_bucket(only_bucket(&url)?)?),
        Verb::Rb { url } => Ok(client.delete_bucket(only_bucket(&url)?)?),
    }
}

fn only_bucket(url: &Url) -> Result<&Url, Failed> {
    let wrong = || Failed::new(Exit::Usage, format!("got {url}, expected s3://BUCKET"));
    url.key.is_empty().then_some(url).ok_or_else(wrong)
}

/// The object that a URL names exactly, if there is one.
fn named_object(client: &Client, url: &Url) -> Result<Option<Object>, Failed> {
    if url.is_folder() {
        return Ok(None);
    }
    let first = client.list(url, true, None)?.objects.into_iter().next();
    Ok(first.filter(|object| object.key == url.key))
}

fn existing_object(client: &Client, url: &Url) -> Result<Object, Failed> {
    let found = if url.is_folder() { None } else { client.head(url)? };
    found.ok_or_else(|| {
        Failed::new(Exit::No, format!("there is no object {url}"))
            .help("`underpin fs ls` lists objects; for a folder, use --recursive")
    })
}

fn list(client: &Client, url: &Url, recursive: bool, json: bool) -> Done {
    let show = |key: &str, object: Option<&Object>| {
        let url = url.with_key(key).to_string();
        let name = printable(&url);
        report::list(&match object {
            Some(Object { size, modified, etag, .. }) if json => {
                json!({"url": url, "size": size, "modified": modified, "etag": etag}).to_string()
            }
            None if json => json!({"url": url, "folder": true}).to_string(),
            Some(Object { size, modified, .. }) => {
                format!("{:19.19}  {size:>12}  {name}", modified.replace('T', " "))
            }
            None => format!("{:19}  {:>12}  {name}", "", "folder"),
        })
    };
    let exact = named_object(client, url)?;
    exact.iter().try_for_each(|object| show(&object.key, Some(object)))?;
    let (folder, mut next, mut any) = (url.join(""), None::<String>, exact.is_some());
    loop {
        let page = client.list(&folder, recursive, next.as_deref())?;
        let mut entries: Vec<_> = page.objects.iter().map(|it| (&it.key, Some(it))).collect();
        entries.extend(page.folders.iter().map(|key| (key, None)));
        entries.sort_by_key(|(key, _)| *key);
        entries.iter().try_for_each(|(key, object)| show(key, *object))?;
        any |= !entries.is_empty();
        next = page.next;
        match next {
            Some(_) => {}
            None if any || url.key.is_empty() => return Ok(()),
            None => return Err(nothing_at(url)),
        }
    }
}

/// A key must not send escape sequences to a terminal or look like two lines.
fn printable(text: &str) -> String {
    let show = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.into() };
    text.chars().map(show).collect()
}

fn nothing_at(url: &Url) -> Failed {
    Failed::new(Exit::No, format!("there is nothing at {url}"))
}

fn cat(client: &Client, url: &Url) -> Done {
    let object = existing_object(client, url)?;
    let mut reader = Reader::new(client, url.clone(), 0..object.size, Some(object.etag));
    let mut out = std::io::stdout().lock();
    loop {
        let piece = reader.fill_buf().map_err(|error| transfer::failed(url, error))?;
        if piece.is_empty() {
            return out.flush().map_err(|error| Failed::stdout(&error));
        }
        out.write_all(piece).map_err(|error| Failed::stdout(&error))?;
        let count = piece.len();
        reader.consume(count);
    }
}

fn remove(client: &Client, url: &Url, recursive: bool) -> Done {
    if !recursive {
        existing_object(client, url)?;
        return Ok(client.delete(url)?);
    }
    let exact = named_object(client, url)?.map(Ok);
    let objects = exact.into_iter().chain(client.objects(&url.join("")));
    let deleted = transfer::in_parallel(objects.map(|object| Ok(object?)), |object| {
        Ok(client.delete(&url.with_key(object.key))?)
    })?;
    if deleted == 0 && !url.key.is_empty() { Err(nothing_at(url)) } else { Ok(()) }
}

fn usage(client: &Client, url: &Url, json: bool) -> Done {
    let (mut bytes, mut objects) = (0, 0_u64);
    for object in
        named_object(client, url)?.map(Ok).into_iter().chain(client.objects(&url.join("")))
    {
        (bytes, objects) = (bytes + object?.size, objects + 1);
    }
    report::list(&match json {
        true => json!({"url": url.to_string(), "bytes": bytes, "objects": objects}).to_string(),
        false => format!("{:>10}  {objects:>8} objects  {url}", units::size(bytes)),
    })
}
