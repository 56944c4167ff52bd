//! `underpin export`: all keys, as a Redis loads them.
//!
//! They are in the file as they were at one moment, like in a backup.

use super::pieces::{Words, of_whole};
use crate::backup::{self, Key, STRING, Sink};
use base::Bytes;
use client::{Client, Options};
use cmdline::Done;
use cmdline::connect::Connect;
use kit::cli::report::{Exit, Failed, say};
use state::redis::rdb::Value;
use state::redis::rdb::file::Writer;
use std::fs::File;
use std::io::{self, BufWriter, IsTerminal, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use wire::resp::write_request;

/// Write the keys of databases 0 to 15 to a file that a Redis loads
///
/// Start a Redis 7 on the file of --rdb with `redis-server --dbfilename FILE`. Load the file of
/// --resp into a running Redis with `redis-cli -h HOST -p PORT --pipe < FILE`.
#[derive(Debug, clap::Args)]
pub struct Export {
    /// Write an RDB file
    #[arg(long, value_name = "FILE", required_unless_present = "resp", conflicts_with = "resp")]
    rdb: Option<PathBuf>,
    /// Write Redis commands; - is stdout
    #[arg(long, value_name = "FILE")]
    resp: Option<PathBuf>,
    #[command(flatten)]
    connect: Connect,
}

/// Carries it out.
pub fn run(args: &Export) -> Done {
    let options = args.connect.options(0)?;
    let options = Options { timeout: options.timeout.max(Duration::from_secs(30)), ..options };
    let (path, form) = match (&args.rdb, &args.resp) {
        (Some(path), _) => (path, Form::File(Writer::default())),
        (None, Some(path)) => (path, Form::Commands),
        (None, None) => unreachable!("the grammar asks for one"),
    };
    let libraries = backup::libraries(&mut Client::new(options.clone())).map_err(Failed::call)?;
    let written = |error| Failed::file("write", path, &error);
    let (file, seekable) = open(path)?;
    let place = At { bytes: 0, form, database: None };
    let mut out = Out { file: BufWriter::with_capacity(1 << 20, file), seekable, at: place };
    out.begin(&libraries).map_err(written)?;
    let saved = backup::save_keys(&options, &mut out)?;
    out.end().map_err(written)?;
    saved.whole()
}

fn open(path: &Path) -> Result<(File, bool), Failed> {
    if path == Path::new("-") {
        if io::stdout().is_terminal() {
            return Err(Failed::new(
                Exit::Usage,
                "an RDB file is binary, and is not written to a terminal",
            )
            .help("name a file, or pipe the output into `redis-cli -h HOST -p PORT --pipe`"));
        }
        let stdout = io::stdout().as_fd().try_clone_to_owned();
        return Ok((File::from(stdout.map_err(|error| Failed::stdout(&error))?), false));
    }
    let file = File::options().write(true).create_new(true).mode(0o600).open(path);
    file.map(|file| (file, true)).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            Failed::new(Exit::Conflict, format!("{} exists", path.display()))
                .help("choose another name")
        }
        _ => Failed::file("write", path, &error),
    })
}

/// How it is written.
#[derive(Clone, Copy, Debug)]
enum Form {
    File(Writer),
    Commands,
}

/// Where one is in the file.
#[derive(Clone, Copy, Debug)]
struct At {
    bytes: u64,
    form: Form,
    database: Option<u8>,
}

struct Out {
    file: BufWriter<File>,
    seekable: bool,
    at: At,
}

impl Out {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.at.bytes += bytes.len() as u64;
        self.file.write_all(bytes)
    }

    fn command(&mut self, words: &Words) -> io::Result<()> {
        let mut bytes = Vec::new();
        write_request(words.iter(), &mut bytes);
        self.write(&bytes)
    }

    fn begin(&mut self, libraries: &[Bytes]) -> io::Result<()> {
        if let Form::File(writer) = &mut self.at.form {
            let mut bytes = writer.begin();
            libraries.iter().for_each(|source| bytes.extend(writer.functions(source)));
            return self.write(&bytes);
        }
        libraries.iter().try_for_each(|source| {
            let load = ["FUNCTION".into(), "LOAD".into(), "REPLACE".into(), source.clone()];
            self.command(&load.to_vec())
        })
    }

    fn database(&mut self, database: u8) -> io::Result<()> {
        if self.at.database.replace(database) == Some(database) {
            return Ok(());
        }
        if let Form::File(writer) = &mut self.at.form {
            let bytes = writer.database(database.into());
            return self.write(&bytes);
        }
        self.command(&vec!["SELECT".into(), database.to_string().into()])
    }

    fn key(&mut self, key: Key) -> io::Result<()> {
        let Key { key: name, kind, ends_at_ms, value } = key;
        let is_string = kind == STRING;
        if let Form::File(writer) = &mut self.at.form {
            let dumped = if is_string { Value::String(value).dump() } else { value };
            let bytes = writer.key(&name, ends_at_ms, &dumped);
            return self.write(&bytes);
        }
        let value = if is_string {
            Value::String(value)
        } else {
            self.command(&vec!["DEL".into(), name.clone()])?;
            Value::restore(value).map_err(|_| io::Error::other("a value can't be understood"))?
        };
        of_whole(&name, value).iter().try_for_each(|words| self.command(words))?;
        match ends_at_ms {
            Some(end) => self.command(&vec!["PEXPIREAT".into(), name, end.to_string().into()]),
            None => Ok(()),
        }
    }

    fn end(mut self) -> io::Result<()> {
        if let Form::File(writer) = &mut self.at.form {
            let bytes = writer.end();
            self.write(&bytes)?;
        }
        self.file.flush()?;
        if self.seekable {
            self.file.get_ref().sync_all()?;
            say(&format!("{} bytes", self.at.bytes));
        }
        Ok(())
    }
}

impl Sink for Out {
    type Place = Option<At>;

    fn place(&self) -> Option<At> {
        Some(self.at)
    }

    fn go_back(&mut self, place: Option<At>) -> io::Result<bool> {
        let Some(at) = place.filter(|_| self.seekable) else { return Ok(false) };
        self.file.flush()?;
        self.file.get_ref().set_len(at.bytes)?;
        self.file.seek(SeekFrom::Start(at.bytes))?;
        self.at = at;
        Ok(true)
    }

    fn keys(&mut self, database: u32, keys: Vec<Key>) -> io::Result<()> {
        self.database(database as u8)?; // It takes no buckets.
        keys.into_iter().try_for_each(|key| self.key(key))
    }
}
