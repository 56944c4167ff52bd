//! `underpin import`: a Redis, or a file that one wrote, into the cluster.
//!
//! A running Redis is copied as its replicas do it ([`Primary`]): all keys as of one moment, then every
//! change since, until the copy has caught up, and with `--follow` until the switch. Then the keys get their
//! ends ([`ends`]), and the copy is whole.

use super::address::Address;
use super::changes::Changes;
use super::ends;
use super::input::Input;
use super::ordered::Complaints;
use super::primary::{Primary, Wire};
use super::store::{SLICE_BYTES, Store};
use crate::backup::{self, DATABASES};
use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put, say};
use crate::signals::{self, Hangups};
use crate::terminal::Progress;
use client::{Client, Command, Options};
use state::redis::rdb::file::File as RedisFile;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// Copy a running Redis, or a file that one wrote (dump.rdb), into the cluster
///
/// All databases, or the one that the address names: every type, expiry times, scripts and functions. A
/// running Redis goes on working; it must allow this program to be its replica. The copy ends once it has
/// caught up, or with --follow when you say so: stop the programs that write to the Redis, press Ctrl-C
/// here, and start them again with the cluster's address.
#[derive(Debug, clap::Args)]
pub struct Import {
    /// redis://[user:password@]host[:port][/database], or a file; - is stdin
    #[arg(value_name = "REDIS|FILE")]
    from: String,
    /// Go on with every change until Ctrl-C
    #[arg(long)]
    follow: bool,
    /// Also if the cluster has keys: what is copied takes the place of what has the same name
    #[arg(long)]
    merge: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Why a copy of a running Redis is over.
enum End {
    /// It is whole: so many keys and changes.
    Whole(u64, u64),
    /// What comes next can't be had any more.
    Lost(String),
    /// The Redis did not answer when the copy was to end.
    Left(String),
}

/// Carries it out.
pub fn run(args: &Import) -> Done {
    let options = args.connect.options(0)?;
    // An election may take its time; a copy need not end for it.
    let timeout = options.timeout.max(Duration::from_secs(30));
    let options = Options { timeout, rounds_max: u32::MAX >> 8, ..options };
    let address = match args.from.contains("://") {
        true => Some(Address::parse(&args.from)?),
        false if args.follow => {
            return Err(Failed::new(Exit::Usage, "only a running Redis can be followed")
                .help("name it by redis://host:port"));
        }
        false => None,
    };
    if address.as_ref().is_some_and(|address| address.tls) {
        return Err(Failed::new(Exit::Usage, "a Redis behind TLS can't be read directly"));
    }
    if !args.merge && backup::has_keys(&args.connect.options(0)?)? {
        return Err(Failed::new(Exit::Conflict, "the cluster has keys already")
            .help("import into a new cluster, or add --merge to overwrite keys of the same name"));
    }
    match address {
        Some(address) => running(args, &options, &address),
        None => file(&args.from, options),
    }
}

// ---- files -----------------------------------------------------------------------------------

fn file(from: &str, options: Options) -> Done {
    let mut store = Store::new(options, None, false);
    if from == "-" {
        load(&mut store, Input::new(std::io::stdin(), None), None, "stdin")?;
    } else {
        let path = Path::new(from);
        let file = File::open(path).map_err(|error| Failed::file("read", path, &error))?;
        let bytes = file.metadata().ok().filter(|facts| facts.is_file()).map(|facts| facts.len());
        load(&mut store, Input::new(file, bytes), bytes, from)?;
    }
    complain(&store.complaints)
}

/// Stores all that a file has. What was read before an error is stored too.
fn load<R: Read>(store: &mut Store, input: Input<R>, bytes: Option<u64>, name: &str) -> Done {
    let mut progress = Progress::new("copied", bytes);
    let mut read = 0;
    let mut file = RedisFile::open(input, SLICE_BYTES)
        .map_err(|why| Failed::new(Exit::No, format!("{name} is no file of Redis: {why}")))?;
    loop {
        let part = file.next_part();
        let (at, goes_on, keys) = (file.position(), file.goes_on(), store.keys);
        match part {
            Ok(Some(part)) => store.part(part, goes_on)?,
            Ok(None) => break,
            Err(why) => {
                store.flush()?;
                progress.clear();
                let error = file.source().error.take();
                let why = error.map_or(why.to_string(), |error| error.to_string());
                return Err(Failed::new(Exit::No, format!("{name}, at byte {at}: {why}"))
                    .help(format!("the {} keys before that place were stored", store.keys)));
            }
        }
        progress.add(store.keys.saturating_sub(keys), at - read);
        read = at;
    }
    store.flush()?;
    progress.finish();
    Ok(())
}

fn complain(complaints: &Complaints) -> Done {
    if complaints.count == 0 {
        return Ok(());
    }
    let what = format!("{} keys or commands could not be taken; all others were", complaints.count);
    let lines = complaints.first.iter().enumerate();
    Err(lines.fold(Failed::new(Exit::No, what), |failed, (at, line)| {
        failed.line(if at == 0 { "first" } else { "" }, line.clone())
    }))
}

// ---- a running Redis -------------------------------------------------------------------------

fn running(args: &Import, options: &Options, address: &Address) -> Done {
    let (to, stop) = channel();
    signals::watch(to, Hangups::AsInherited, || ())?;
    say(&format!("asking the Redis at {} for all it has", address.endpoint));
    let mut primary = Primary::follow(address)?;
    loop {
        let why = match copy(args, options, (address, &primary), &stop)? {
            End::Whole(keys, changes) => {
                return put(&format!("the copy is whole: {keys} keys and {changes} changes since"));
            }
            End::Lost(why) if args.merge => return give_up(options, address, &why),
            End::Left(why) => return give_up(options, address, &why),
            End::Lost(why) => why,
        };
        // What is here may be all that is left: it goes only when the Redis sends everything anew.
        primary = match Primary::follow(address) {
            Ok(primary) => primary,
            Err(failed) => return give_up(options, address, &failed.what),
        };
        say(&format!("the Redis was lost: {why}; beginning anew"));
        for bucket in (0..DATABASES).filter(|at| wanted(address, *at)) {
            let mut client = Client::new(Options { bucket, ..options.clone() });
            client.call(&Command::repeatable(["FLUSHDB"])).map_err(Failed::call)?;
        }
    }
}

/// Leaves what was copied ready for use.
fn give_up(options: &Options, address: &Address, why: &str) -> Done {
    settle_ends(options, address)?;
    Err(Failed::new(Exit::Unavailable, format!("the Redis was lost: {why}"))
        .help("what came before is here; to have later changes too, delete it and begin anew"))
}

fn settle_ends(options: &Options, address: &Address) -> Done {
    say("setting when keys end");
    let mut databases = (0..DATABASES).filter(|at| wanted(address, *at));
    databases.try_for_each(|database| ends::settle(options, database).map(drop))
}

fn wanted(address: &Address, database: u8) -> bool {
    address.database.is_none_or(|only| only == u64::from(database))
}

fn copy(
    args: &Import,
    options: &Options,
    (address, primary): (&Address, &Primary),
    stop: &Receiver<()>,
) -> Result<End, Failed> {
    let mut store = Store::new(options.clone(), address.database, true);
    let input = Input::new((&*primary.spool).take(primary.file_bytes), Some(primary.file_bytes));
    let loaded = load(&mut store, input, Some(primary.file_bytes), "what the Redis sent");
    match (loaded, primary.spool.ended()) {
        (Err(_), Some(why)) => return Ok(End::Lost(why)),
        (loaded, _) => loaded?,
    }
    let mut changes = Changes::default();
    (changes.merges, changes.database) = (args.merge, store.selected);
    if let Some(end) = follow(args, address, primary, (&mut store, &mut changes), stop)? {
        return Ok(end);
    }
    if store.put_off {
        settle_ends(options, address)?;
    }
    complain(&store.complaints)?;
    Ok(End::Whole(store.keys, changes.count))
}

/// Carries out changes until the copy may end; the reason if the Redis was lost before.
fn follow(
    args: &Import,
    address: &Address,
    primary: &Primary,
    (store, changes): (&mut Store, &mut Changes),
    stop: &Receiver<()>,
) -> Result<Option<End>, Failed> {
    let mut buffer = vec![0; 256 << 10];
    // The copy ends when it has come so far; or, if the Redis does not say how far, with what has come.
    let mut until = None;
    let mut told = false;
    let mut progress = Progress::new("followed", None).of("change");
    loop {
        if until.is_none() && (!args.follow || stop.try_recv().is_ok()) {
            until = Some(Wire::open(address).and_then(|mut wire| wire.offset()));
        }
        let failed =
            |error: std::io::Error| Failed::new(Exit::No, format!("lost what came: {error}"));
        let count = primary.spool.read(&mut buffer, Duration::from_millis(100)).map_err(failed)?;
        let before = changes.count;
        changes.take(&buffer[..count], store)?;
        if let Some(whole) = changes.flush(store)? {
            let stored = primary.begins + whole;
            primary.stored.store(stored, Relaxed);
            if matches!(until, Some(Ok(until)) if until <= stored) {
                progress.finish();
                return Ok(None);
            }
            if args.follow && !told && primary.spool.waiting() == 0 {
                told = true;
                say(
                    "caught up: from now on every change is here at once. To switch, stop the programs",
                );
                say(
                    "that write to the Redis, press Ctrl-C here, and start them with the new address",
                );
            }
        }
        progress.behind(primary.spool.waiting());
        progress.add(changes.count - before, 0);
        let end = match &until {
            Some(Err(failed)) => Some(End::Left(failed.what.clone())),
            _ => primary.spool.ended().map(End::Lost),
        };
        if count == 0 && end.is_some() {
            progress.clear();
            return Ok(end);
        }
    }
}
