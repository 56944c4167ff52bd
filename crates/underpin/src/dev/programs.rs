//! The programs that `dev` starts: they find the cluster, and they do not outlive it.
//!
//! They stay in this process group, so that a debugger or a shell can use the terminal. This
//! process adopts what they leave running, and ends it before the cluster stops.

use super::environment::Environment;
use super::place::make_temporary;
use crate::report::{Exit, Failed};
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, wait};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// How often a running program is looked at.
pub const POLL: Duration = Duration::from_millis(5);
/// How long the processes that are left over have between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(2);

/// Starts programs. Dropping it ends all of them, with their descendants.
pub struct Programs {
    environment: Environment,
    /// A private folder. Its `bin` has this binary under the name `underpin`.
    scratch: PathBuf,
    /// The children that this process had before it became `dev`, such as a shell's `>(tee log)`.
    inherited: Vec<Pid>,
}

impl Programs {
    /// Prepares to start programs with these variables.
    pub fn new(environment: Environment) -> Result<Programs, Failed> {
        // Where this is refused, only the programs themselves are ended.
        let _ = set_child_subreaper(Some(getpid()));
        let programs = Programs { environment, scratch: make_temporary()?, inherited: children() };
        let link = programs.scratch.join("bin/underpin");
        std::fs::create_dir(programs.scratch.join("bin"))
            .and_then(|()| std::os::unix::fs::symlink(std::env::current_exe()?, &link))
            .map_err(|error| Failed::file("make", &link, &error))?;
        Ok(programs)
    }

    /// A folder for temporary files.
    pub fn scratch(&self) -> &Path {
        &self.scratch
    }

    /// A program with the cluster's variables, and with this binary first on its `PATH`.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut path = OsString::from(self.scratch.join("bin"));
        path.push(":");
        path.push(std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into()));
        let mut command = Command::new(program);
        for (name, value) in &self.environment {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command.env("PATH", path);
        command
    }
}

impl Drop for Programs {
    fn drop(&mut self) {
        let (started, mut asked) = (Instant::now(), Vec::new());
        // One that runs as another user cannot be ended, and is not waited for beyond that.
        while started.elapsed() < 2 * GRACE {
            reap(None);
            let left =
                Vec::from_iter(children().into_iter().filter(|it| !self.inherited.contains(it)));
            if left.is_empty() {
                break;
            }
            for child in left {
                if started.elapsed() > GRACE {
                    let _ = kill_process(child, Signal::KILL);
                } else if !asked.contains(&child) {
                    let _ = kill_process(child, Signal::TERM);
                    asked.push(child);
                }
            }
            std::thread::sleep(POLL);
        }
        drop(std::fs::remove_dir_all(&self.scratch));
    }
}

/// Starts a program.
pub fn spawn(command: &mut Command) -> std::io::Result<Pid> {
    command.spawn().map(|child| Pid::from_child(&child))
}

/// The failure of [`spawn`].
pub fn not_started(command: &Command, error: &std::io::Error) -> Failed {
    Failed::new(Exit::No, format!("cannot start `{}`: {error}", command.get_program().display()))
}

/// Collects all children that have ended. If `wanted` is among them, returns its exit code as a shell
/// reports it.
pub fn reap(wanted: Option<Pid>) -> Option<i32> {
    let mut code = None;
    while let Ok(Some((child, status))) = wait(WaitOptions::NOHANG) {
        if Some(child) == wanted {
            code = status.exit_status().or(status.terminating_signal().map(|it| 128 + it));
        }
    }
    code
}

fn children() -> Vec<Pid> {
    let own = std::process::id().to_string();
    let child = |entry: std::fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let stat = std::fs::read(entry.path().join("stat")).ok()?;
        // The state and the parent follow the program's name, which is in parentheses.
        let stat = String::from_utf8_lossy(&stat);
        (stat.rsplit_once(')')?.1.split_whitespace().nth(1)? == own).then_some(pid)
    };
    std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(child).collect()
}
