//! A job's inputs. Objects are read where they are. Anything else is first exported by the
//! submitter to a temporary object, so that every attempt of a task reads the same lines.

mod bucket;
mod table;
mod topic;

use crate::client::Client;
use crate::engine::{Control, Emit, Side, write_line};
use crate::plan::Piece;
use crate::warnings::AMBIGUOUS_LINES;
use files_client::{Object, Url, Writer};
use kit::cli::Remote;
use kit::cli::report::{Exit, Failed};
use std::io;
use std::str::FromStr;

/// The most objects in one input. Each task reads the plan that lists them.
const OBJECTS_MAX: usize = 200_000;

/// An input as the command line names it.
#[derive(Clone, Debug)]
pub enum Input {
    Objects(Url),
    Bucket { name: String, prefix: String },
    Topic(topic::Selection),
    Table { database: String, name: String },
}

/// An input that is known to exist.
pub enum Resolved {
    Objects(Vec<Piece>),
    Export(Export, Side),
}

/// Emits all lines of an input.
type Export = Box<dyn FnOnce(Emit, &Control) -> io::Result<()>>;

impl FromStr for Input {
    type Err = String;

    fn from_str(text: &str) -> Result<Input, String> {
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let (first, second) = rest.split_once('/').unwrap_or((rest, ""));
        match scheme {
            "s3" => text.parse().map(Input::Objects),
            "topic" => rest.parse().map(Input::Topic),
            "kv" if !first.is_empty() => {
                Ok(Input::Bucket { name: first.into(), prefix: second.into() })
            }
            "sql" if !first.is_empty() && !second.is_empty() => {
                Ok(Input::Table { database: first.into(), name: second.into() })
            }
            _ => Err("expected s3://BUCKET/KEY, kv://BUCKET/PREFIX, topic://NAME or \
                      sql://DATABASE/TABLE; `underpin fs cp` uploads a local file"
                .into()),
        }
    }
}

/// Checks that an input exists and may be read. `escapes` is that of [`pair_line`].
pub fn resolve(
    input: &Input,
    side: Side,
    escapes: bool,
    client: &Client,
    remote: &dyn Remote,
) -> Result<Resolved, Failed> {
    let export = match input {
        Input::Objects(url) => return objects(&client.files, url, side).map(Resolved::Objects),
        Input::Bucket { name, prefix } => bucket::open(remote, name, prefix, escapes)?,
        Input::Topic(selection) => topic::open(client, selection, escapes)?,
        Input::Table { database, name } => table::open(client, database, name)?,
    };
    Ok(Resolved::Export(export, side))
}

impl Resolved {
    /// Its objects. An export is written to `staging`.
    pub fn into_objects(
        self,
        client: &files_client::Client,
        staging: Url,
        control: &Control,
    ) -> io::Result<Vec<Piece>> {
        let (export, side) = match self {
            Resolved::Objects(objects) => return Ok(objects),
            Resolved::Export(export, side) => (export, side),
        };
        let mut out = Writer::new(client, staging.clone());
        export(&mut |line| control.check().and_then(|()| write_line(&mut out, line)), control)?;
        out.finish()?;
        let object =
            client.head(&staging)?.ok_or_else(|| io::Error::other("the export is gone"))?;
        Ok(vec![Piece::whole(&staging, object, side)])
    }
}

/// The object that `url` names, or else those in that folder whose names are not hidden.
fn objects(client: &files_client::Client, url: &Url, side: Side) -> Result<Vec<Piece>, Failed> {
    if !url.is_folder()
        && let Some(object) = client.head(url)?
    {
        return Ok(vec![Piece::whole(url, object, side)]);
    }
    let (folder, mut found) = (url.join(""), Vec::new());
    let is_hidden = |object: &Object| {
        let mut names = object.key[folder.key.len()..].split('/');
        object.key.ends_with('/') || names.any(|name| name.starts_with(['_', '.']))
    };
    for object in client.objects(&folder) {
        found.extend(
            Some(object?).filter(|it| !is_hidden(it)).map(|it| Piece::whole(url, it, side)),
        );
        if found.len() > OBJECTS_MAX {
            return Err(super::usage(format!("{folder} holds more than {OBJECTS_MAX} objects")));
        }
    }
    if found.is_empty() {
        return Err(Failed::new(Exit::No, format!("the input {url} matches no object"))
            .help("name an object or a folder; names that begin with _ or . are left out"));
    }
    Ok(found)
}

/// Appends a field, with a backslash sequence for each of the `special` bytes.
fn push_field(line: &mut Vec<u8>, field: &[u8], special: &[u8]) {
    for byte in field {
        match byte {
            _ if !special.contains(byte) => line.push(*byte),
            b'\n' => line.extend(b"\\n"),
            b'\t' => line.extend(b"\\t"),
            _ => line.extend([b'\\', *byte]),
        }
    }
}

/// A key, a tab and a value. Unless `escapes` is set, backslashes stay as they are, so that JSON
/// stays JSON, and the lines that have got one are counted.
fn pair_line(key: Option<&[u8]>, value: &[u8], escapes: bool, control: &Control) -> Vec<u8> {
    let (mut line, special) = (Vec::new(), if escapes { &b"\t\n\\"[..] } else { b"\t\n" });
    if let Some(key) = key {
        push_field(&mut line, key, special);
        line.push(b'\t');
    }
    push_field(&mut line, value, &special[1..]);
    if !escapes && line.len() > key.map_or(0, |key| key.len() + 1) + value.len() {
        control.count(AMBIGUOUS_LINES, 1);
    }
    line
}

fn interrupted(failed: Failed) -> io::Error {
    io::Error::other(failed.what)
}
