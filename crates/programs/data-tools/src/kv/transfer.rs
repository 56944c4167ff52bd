//! `underpin kv import` and `export`.
//!
//! An import sends a window of keys at a time, all on their way at once, and repeats what was not
//! answered: storing the same value again does no harm unless someone else writes the same keys
//! meanwhile. An export is not one moment's picture: keys that change while it runs may be in it
//! as before or as after.

use super::file::{Format, NAMES, Pair, Pairs, ParseError, encoding};
use super::{Common, walk};
use client::{Client, Command, ErrorCode, Value};
use cmdline::Done;
use cmdline::progress::Progress;
use encoding_rs::Encoding;
use kit::cli::report::{Exit, Failed, say};
use std::fs::File;
use std::io::{BufWriter, IsTerminal, Write};
use std::path::{Path, PathBuf};

/// The arguments of `underpin kv import`.
#[derive(Debug, clap::Args)]
pub struct Import {
    /// The file; - is stdin
    #[arg(default_value = "-")]
    file: PathBuf,
    /// The file's format [default: detected]
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// The file's character encoding, if it is not Unicode: windows-1252, gbk, shift_jis, …
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
    #[command(flatten)]
    common: Common,
}

/// The arguments of `underpin kv export`.
#[derive(Debug, clap::Args)]
pub struct Export {
    /// A pattern: * matches anything, ? one character, and [abc] one of these
    #[arg(default_value = "*")]
    pattern: String,
    /// The output format
    #[arg(long, value_enum, default_value = "jsonl")]
    format: Format,
    #[command(flatten)]
    common: Common,
}

/// A window is sent when it holds so many keys or so many bytes, whichever comes first.
const WINDOW_KEYS: usize = 512;
const WINDOW_BYTES: usize = 1 << 20;
/// Values fetched at once: at most this many times the largest value is held.
const FETCH_KEYS: usize = 16;

/// Stores a file's keys.
pub fn import(args: &Import) -> Done {
    let mut client = args.common.client()?;
    let wrong = |wrong: ParseError| {
        let failed = Failed::new(Exit::Usage, format!("{}:{wrong}", args.file.display()));
        wrong.help.into_iter().fold(failed, Failed::help)
    };
    let (input, size) = open(&args.file)?;
    let mut pairs = match input {
        Some(file) => Pairs::open(file, args.format, args.encoding),
        None => Pairs::open(std::io::stdin(), args.format, args.encoding),
    }
    .map_err(wrong)?;
    let mut progress = Progress::new("imported", size);
    let mut window = Window::default();
    let (mut stored, mut read) = (0, 0);
    loop {
        let pair = pairs.next().transpose().map_err(|why| {
            wrong(why).help(match stored {
                0 => "nothing was stored".to_owned(),
                keys => {
                    format!("{keys} keys before it were stored; importing them again does no harm")
                }
            })
        })?;
        let end = pair.is_none();
        pair.iter().for_each(|pair| window.push(pair));
        if end || window.commands.len() >= WINDOW_KEYS || window.bytes >= WINDOW_BYTES {
            let (keys, bytes) = (window.commands.len() as u64, pairs.bytes());
            window.send(&mut client)?;
            progress.add(keys, bytes - read);
            (stored, read) = (stored + keys, bytes);
        }
        if end {
            break;
        }
    }
    progress.finish();
    pairs.skipped().iter().for_each(|skipped| say(skipped));
    Ok(())
}

#[derive(Default)]
struct Window {
    commands: Vec<Command>,
    bytes: usize,
}

impl Window {
    fn push(&mut self, pair: &Pair) {
        self.bytes += pair.key.len() + pair.value.len();
        let mut command = Command::repeatable([&b"SET"[..], &pair.key, &pair.value]);
        if let Some(ttl_ms) = pair.ttl_ms {
            command = command.word("PX").word(ttl_ms.to_string());
        }
        self.commands.push(command);
    }

    fn send(&mut self, client: &mut Client) -> Done {
        for result in client.pipeline(&self.commands) {
            result.map_err(Failed::call)?;
        }
        *self = Window::default();
        Ok(())
    }
}

/// The file with its size if that is known, or nothing for stdin.
fn open(path: &Path) -> Result<(Option<File>, Option<u64>), Failed> {
    if path == Path::new("-") {
        if std::io::stdin().is_terminal() {
            say("reading pairs from this terminal; Ctrl-D ends them");
        }
        return Ok((None, None));
    }
    let file = File::open(path).map_err(|error| Failed::file("read", path, &error))?;
    let size = file.metadata().ok().filter(|facts| facts.is_file()).map(|facts| facts.len());
    Ok((Some(file), size))
}

/// Prints keys with their values.
pub fn export(args: &Export) -> Done {
    let mut client = args.common.client()?;
    let mut out = BufWriter::new(std::io::stdout().lock());
    let mut progress = Progress::new("exported", None);
    if args.format == Format::Csv {
        writeln!(out, "{}", NAMES.join(",")).map_err(|error| Failed::stdout(&error))?;
    }
    let mut others = 0;
    walk(&mut client, &args.pattern, |client, keys| {
        for keys in keys.chunks(FETCH_KEYS) {
            let pairs = fetch(client, keys, &mut others)?;
            for pair in &pairs {
                let line = pair.line(args.format);
                writeln!(out, "{line}").map_err(|error| Failed::stdout(&error))?;
            }
            progress.add(pairs.len() as u64, 0);
        }
        Ok(true)
    })?;
    out.flush().map_err(|error| Failed::stdout(&error))?;
    progress.finish();
    if others > 0 {
        say(&format!("left out {others} keys that are not strings"));
    }
    if others > 0 || args.pattern == "*" {
        let bucket = &args.common.bucket;
        say(&format!("these are the strings of bucket {bucket}; `underpin backup` has everything"));
    }
    Ok(())
}

/// The pairs of those of `keys` that still exist. Those that hold something else than a string are
/// counted.
fn fetch(client: &mut Client, keys: &[Vec<u8>], others: &mut u64) -> Result<Vec<Pair>, Failed> {
    let ask = |name: &str, key: &[u8]| Command::read([name.as_bytes(), key]);
    let commands: Vec<_> =
        keys.iter().flat_map(|key| [ask("GET", key), ask("PTTL", key)]).collect();
    let mut answers = client.pipeline(&commands).into_iter();
    let mut pairs = Vec::new();
    for key in keys {
        let mut next = || answers.next().expect("an answer to each");
        let (value, ttl) = (next(), next());
        if matches!(&value, Err(error) if error.code() == Some(ErrorCode::WrongType)) {
            *others += 1;
            continue;
        }
        let (value, ttl) = (value.map_err(Failed::call)?, ttl.map_err(Failed::call)?);
        if let Value::Bulk(value) = value {
            let ttl_ms = ttl.integer().and_then(|ttl| u64::try_from(ttl).ok());
            pairs.push(Pair {
                key: key.clone(),
                value: value.to_vec(),
                ttl_ms: ttl_ms.filter(|ttl| *ttl > 0),
            });
        }
    }
    Ok(pairs)
}
