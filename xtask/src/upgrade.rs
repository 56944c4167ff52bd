//! Upgrades a running cluster from the previous release, and rolls it back.
//!
//! That build comes from a worktree of its commit, `target/upgrade/COMMIT`, and stays there, so that only
//! the first run takes minutes. What is done with it is the end-to-end test `upgrade`.

use crate::steps::{END_TO_END, Steps, end_to_end};
use crate::{cargo, root, target};
use std::path::PathBuf;
use std::process::{Command, ExitCode};

/// The commit of the previous release.
const PREVIOUS: &str = "cf29ebf4";

/// Runs the check.
pub fn run() -> ExitCode {
    let mut steps = Steps::default();
    let mut old = None;
    steps.run_own("the previous release", || {
        old = Some(earlier(PREVIOUS)?);
        Ok(())
    });
    if let Some(old) = old
        && steps.run("build", cargo(&["build", "--quiet"]).args(END_TO_END))
    {
        for module in ["upgrade::", "replication::upgrade::"] {
            let mut test = end_to_end(module);
            test.env("UNDERPIN_BIN", target().join("debug/underpin"));
            steps.run_tests(module, test.env("UNDERPIN_OLD_BIN", &old));
        }
    }
    steps.finish()
}

/// Builds `underpin` as it was at a commit, after everything else that the machine has to do.
fn earlier(commit: &str) -> Result<PathBuf, String> {
    let id = output_of(git(&["rev-parse", "--verify", "--quiet", &format!("{commit}^{{commit}}")]))
        .map_err(|_| format!("there is no commit {commit} here: \"git fetch --unshallow\"?"))?;
    let folder = target().join("upgrade").join(&id[..12]);
    let binary = folder.join("target/debug/underpin");
    if binary.exists() {
        return Ok(binary);
    }
    if !folder.exists() {
        // Of a worktree whose folder was deleted, git still knows.
        output_of(git(&["worktree", "prune"]))?;
        let mut add = git(&["worktree", "add", "--detach"]);
        add.arg(&folder).arg(&id);
        output_of(add)?;
    }
    let mut build = Command::new("nice");
    build.arg("cargo").args(["build", "--locked", "--package", "underpin"]).current_dir(&folder);
    build.env("CARGO_TARGET_DIR", folder.join("target"));
    match build.status() {
        Ok(status) if status.success() => Ok(binary),
        Ok(status) => Err(format!("{commit} does not build: cargo ended with {status}")),
        Err(error) => Err(format!("{build:?}: {error}")),
    }
}

fn git(words: &[&str]) -> Command {
    let mut git = Command::new("git");
    git.args(words).current_dir(root());
    git
}

/// What a command printed; the error is what it complained of.
fn output_of(mut command: Command) -> Result<String, String> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        false => Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim())),
    }
}
