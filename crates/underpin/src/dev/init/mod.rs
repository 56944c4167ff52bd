//! `--database` and `--init`: what happens between the cluster's start and its report that it is
//! ready.
//!
//! SQL files go through `underpin sql`, so they may be whatever that command reads, such as dumps.

mod files;
mod shell;

use super::programs::{self, POLL, Programs};
use super::{Args, Event};
use crate::report::{Exit, Failed, say};
use files::Kind;
use rustix::process::Signal;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::Receiver;

/// Keeps `/readyz` failing until [`Init::run`] has succeeded, so that a container's health check
/// waits for the files too.
pub const READINESS: kit::Service = kit::Service {
    name: "dev",
    start: |context| {
        let objection = || (!IS_DONE.load(SeqCst)).then(|| "the cluster is being set up".into());
        context.object_to_readiness(move || std::future::ready(objection()));
        Ok(kit::Started::default())
    },
    ..kit::Service::EMPTY
};

static IS_DONE: AtomicBool = AtomicBool::new(false);

/// What is to be set up.
pub struct Init {
    database: String,
    files: Vec<(PathBuf, Kind)>,
}

/// Why it was not finished.
pub enum Unfinished {
    /// A step failed.
    Failed(Failed),
    /// This signal asked the process to stop.
    Stopped(Signal),
}

impl From<Failed> for Unfinished {
    fn from(failed: Failed) -> Unfinished {
        Unfinished::Failed(failed)
    }
}

impl Init {
    /// Lists the files, so that a wrong folder is reported before the cluster starts.
    pub fn plan(args: &Args) -> Result<Option<Init>, Failed> {
        let Some(database) = args.database() else { return Ok(None) };
        let files = args.init.as_deref().map(files::list).transpose()?.unwrap_or_default();
        Ok(Some(Init { database: database.to_owned(), files }))
    }

    /// Creates the database if it is missing, and applies the files. Scripts run only if the cluster
    /// is new.
    pub fn run(
        &self,
        is_new: bool,
        programs: &Programs,
        events: &Receiver<Event>,
    ) -> Result<(), Unfinished> {
        let name = self.database.replace('`', "``");
        let mut create = programs.command("underpin");
        create.args(["sql", "--timeout=60s", &format!("CREATE DATABASE IF NOT EXISTS `{name}`")]);
        // Its only warning is that the database exists.
        underpin(create.stdin(Stdio::null()), "--database", programs, events)?;
        for (path, kind) in &self.files {
            match kind {
                Kind::Apply => apply(path, programs, events)?,
                Kind::Sql if is_new => self.sql_file(path, programs, events)?,
                Kind::Shell if is_new => shell::run(path, programs, events)?,
                Kind::Sql | Kind::Shell => {}
            }
        }
        if !is_new && self.files.iter().any(|(_, kind)| !matches!(kind, Kind::Apply)) {
            say("note: the scripts of --init are not run, because the cluster is not new");
        }
        IS_DONE.store(true, SeqCst);
        Ok(())
    }

    fn sql_file(
        &self,
        path: &Path,
        programs: &Programs,
        events: &Receiver<Event>,
    ) -> Result<(), Unfinished> {
        let unreadable = |error| Failed::file("read", path, &error);
        let mut start = Vec::new();
        File::open(path)
            .and_then(|it| it.take(1 << 16).read_to_end(&mut start))
            .map_err(unreadable)?;
        // A comment would silently extend to the end of such a file.
        if start.contains(&b'\r') && !start.contains(&b'\n') {
            let what = format!("{} ends its lines with CR alone", path.display());
            return Err(Failed::new(Exit::No, what).help("save it with LF or CR LF").into());
        }
        let file = File::open(path).map_err(unreadable)?;
        let mut command = programs.command("underpin");
        command.args(["sql", &format!("--database={}", self.database)]).stdin(file);
        // `source FILE` names a file beside this one.
        command.current_dir(path.parent().expect("it was found in a folder"));
        let source = path.display().to_string();
        let warnings = underpin(&mut command, &source, programs, events)?;
        warnings.lines().for_each(|warning| say(&format!("{source}: {warning}")));
        Ok(())
    }
}

fn apply(path: &Path, programs: &Programs, events: &Receiver<Event>) -> Result<(), Unfinished> {
    let mut command = programs.command("underpin");
    command.args(["apply", "--timeout=60s", "--"]).arg(path).stdin(Stdio::null());
    underpin(&mut command, "--init", programs, events).map(drop)
}

/// Runs a command of this binary, and returns its warnings. Its error names `source`.
fn underpin(
    command: &mut Command,
    source: &str,
    programs: &Programs,
    events: &Receiver<Event>,
) -> Result<String, Unfinished> {
    let log = programs.scratch().join("sql.log");
    let stderr = File::create(&log).map_err(|error| Failed::file("write", &log, &error))?;
    let code = finish(command.stdout(Stdio::null()).stderr(stderr), events)?;
    let said = std::fs::read(&log).map_err(|error| Failed::file("read", &log, &error))?;
    let said = String::from_utf8_lossy(&said).into_owned();
    if code == 0 {
        return Ok(said);
    }
    let error = match format!("\n{said}").split_once("\nerror: ") {
        Some((_, error)) => error.trim_end().to_owned(),
        None => format!("`underpin` ended with exit code {code}"),
    };
    Err(Failed::new(Exit::No, format!("{source}: {error}")).into())
}

/// Runs a program to its end, and returns its exit code.
fn finish(command: &mut Command, events: &Receiver<Event>) -> Result<i32, Unfinished> {
    let child = programs::spawn(command).map_err(|error| programs::not_started(command, &error))?;
    loop {
        // A program that Ctrl-C has ended must not be reported as having failed.
        let code = programs::reap(Some(child));
        if let Ok(Event::Signal(signal) | Event::Typed(signal)) = events.recv_timeout(POLL) {
            return Err(Unfinished::Stopped(signal));
        }
        if let Some(code) = code {
            return Ok(code);
        }
    }
}
