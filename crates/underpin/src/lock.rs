//! `underpin lock`: one at a time, whatever machine it runs on.

use crate::cli::Done;
use crate::connect::{Connect, duration};
use crate::report::{Exit, Failed, put, say};
use client::{Command, Lock, LockOptions, Value};
use std::process::{Child, ExitStatus};
use std::thread::sleep;
use std::time::Duration;

/// Hold a lock while a command runs, or show who holds it
///
/// The command gets the lock's name and fencing token in UNDERPIN_LOCK and UNDERPIN_FENCE, and
/// `underpin lock` exits with the command's exit code. If the lock is lost while the command runs,
/// the command is killed.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The lock's name
    name: String,
    /// How long the lock stays held after this process stops renewing it
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    lease: Duration,
    /// How long to wait for the lock [default: forever]
    #[arg(long, value_name = "TIME", value_parser = duration, conflicts_with = "try")]
    wait: Option<Duration>,
    /// Do not wait: exit with 1 if the lock is held
    #[arg(long)]
    r#try: bool,
    /// Take a shared (read) lock
    #[arg(long)]
    shared: bool,
    /// The command to run. Without one, show who holds the lock
    #[arg(last = true)]
    command: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

/// One request waits no longer than this; then it stands in line again.
const DAY: Duration = Duration::from_secs(86_400);
/// How often the command and the lock are looked at.
const LOOK: Duration = Duration::from_millis(20);

pub fn run(args: &Args) -> Done {
    let Some((program, words)) = args.command.split_first() else { return show(args) };
    let options = args.connect.options(0)?;
    let wait = if args.r#try { Duration::ZERO } else { args.wait.unwrap_or(DAY) };
    let how = LockOptions { lease: args.lease, wait, shared: args.shared };
    let lock = loop {
        match Lock::acquire(&options, &args.name, &how).map_err(Failed::call)? {
            Some(lock) => break lock,
            None if args.wait.is_none() && !args.r#try => {}
            None => {
                let text = format!("lock `{}`: another owner holds it", args.name);
                return Err(Failed::new(Exit::No, text)
                    .help(format!("`underpin lock {}` shows who", args.name)));
            }
        }
    };
    let mut command = std::process::Command::new(program);
    command.args(words).env("UNDERPIN_LOCK", &args.name);
    command.env("UNDERPIN_FENCE", lock.fence().to_string());
    let child = command.spawn().map_err(|error| {
        Failed::new(Exit::Usage, format!("`{program}` can't be started: {error}"))
    })?;
    let status = watch(child, &lock)?;
    lock.release().map_err(Failed::call)?;
    match status.code() {
        Some(0) => Ok(()),
        code => std::process::exit(code.unwrap_or(1)),
    }
}

/// Waits for the command, as long as the lock is held.
fn watch(mut child: Child, lock: &Lock) -> Result<ExitStatus, Failed> {
    let failed = |error: std::io::Error| Failed::new(Exit::No, format!("the command: {error}"));
    loop {
        if let Some(status) = child.try_wait().map_err(failed)? {
            return Ok(status);
        }
        if lock.is_lost() {
            child.kill().map_err(failed)?;
            child.wait().map_err(failed)?;
            let text = "the lock was lost while the command ran, so it was killed";
            return Err(
                Failed::new(Exit::Conflict, text).help("a longer --lease outlives longer pauses")
            );
        }
        sleep(LOOK);
    }
}

fn show(args: &Args) -> Done {
    let mut client = args.connect.client(0)?;
    let words = ["LOCK.SHOW".to_owned(), args.name.clone()];
    let answer = client.call(&Command::read(words)).map_err(Failed::call)?;
    let Some(holders) = field(&answer, "holders") else {
        say("nobody holds it");
        return Err(Failed::silent(Exit::No));
    };
    for holder in holders.items().unwrap_or_default() {
        let owner = field(holder, "owner").and_then(Value::text).unwrap_or("?");
        let fence = field(holder, "fence").and_then(Value::integer).unwrap_or_default();
        put(&format!("{owner}\tfence {fence}"))?;
    }
    for waiting in field(&answer, "waiting").and_then(Value::items).unwrap_or_default() {
        put(&format!("{}\twaits", waiting.text().unwrap_or("?")))?;
    }
    Ok(())
}

/// A field of an answer, which is a map or, in the older protocol, a flat list.
fn field<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    match value {
        Value::Map(pairs) => {
            pairs.iter().find(|(key, _)| key.text() == Some(name)).map(|(_, value)| value)
        }
        Value::Array(items) => {
            let mut pairs = items.as_chunks::<2>().0.iter();
            pairs.find(|pair| pair[0].text() == Some(name)).map(|pair| &pair[1])
        }
        _ => None,
    }
}
