//! Chaos: brings what the harness for real servers needs, and runs it.

use crate::{cargo, debian, deep, e2e, root, target};
use std::process::{Command, ExitCode};

/// What the harness says by its exit code when a machine does not let it make namespaces.
const CANNOT: i32 = 3;

/// Runs the harness with these words.
pub fn run(words: &[&str]) -> ExitCode {
    let packages = ["--package", "underpin", "--package", "underpin-chaos"];
    let mut build = cargo(&["build", "--quiet", "--locked"]);
    if !build.args(packages).status().is_ok_and(|status| status.success()) {
        return ExitCode::FAILURE;
    }
    match start(words) {
        Ok(code) => ExitCode::from(u8::try_from(code).unwrap_or(1)),
        Err(why) => {
            eprintln!("{why}");
            ExitCode::FAILURE
        }
    }
}

/// What the deep tier runs, of binaries that are built. A machine that can't do it says so, and is let pass.
pub fn quick() -> Result<(), String> {
    match start(&["--quick"])? {
        0 => Ok(()),
        CANNOT => {
            eprintln!("   skipped: this machine does not let us make network namespaces");
            Ok(())
        }
        _ => Err("see above".into()),
    }
}

/// Installs what a run with these words needs.
pub fn bring(words: &[&str]) -> Result<(), String> {
    // What is missing all the same, the harness says itself.
    let needs = [("ip", "-V", "iproute2"), ("nft", "--version", "nftables")];
    for (tool, word, package) in needs {
        let _ = debian::need(tool, &[word], package);
    }
    if words.contains(&"etcd") {
        debian::need("etcd", &["--version"], "etcd-server")?;
    }
    if words.contains(&"redis") || words.contains(&"--quick") {
        debian::need("redis-server", &["--version"], "redis-server")?;
    }
    Ok(())
}

/// Whether the run may have a workload whose clients are Python's libraries.
fn needs_real_clients(words: &[&str]) -> bool {
    let has_any = |of: &[&str]| words.iter().any(|word| of.contains(word));
    has_any(&["--pauses", "sql", "kafka", "s3"])
        || !has_any(&["--help", "--quick", "--cut", "--workload", "etcd", "redis"])
}

fn start(words: &[&str]) -> Result<i32, String> {
    if !words.contains(&"--help") {
        bring(words)?;
    }
    let binaries = target().join("debug");
    let mut harness = Command::new(binaries.join("underpin-chaos"));
    let server = deep::chosen_server()?.unwrap_or_else(|| binaries.join("underpin"));
    harness.args(words).env("UNDERPIN_BIN", server).current_dir(root());
    if needs_real_clients(words) {
        harness.env("UNDERPIN_PYTHON", e2e::python()?);
    }
    let status = harness.status().map_err(|error| format!("{harness:?}: {error}"))?;
    Ok(status.code().unwrap_or(1))
}
