//! Tries the package as its users do: in a fresh Debian that boots, with systemd and a network of its own.
//!
//! `debootstrap` makes that system once, in `target/package-trial/debian`; each trial has a copy of it.
//! What happens inside is `e2e/package/trial.sh`.

use super::deb::build;
use super::{install, output};
use crate::debian::need;
use crate::{root, target};
use std::fs;
use std::path::Path;
use std::process::Command;

/// What the trial needs, from the repository's root.
const FILES: [(&str, &str); 4] = [
    ("e2e/package/trial.service", "etc/systemd/system/trial.service"),
    ("e2e/package/trial.sh", "trial/trial.sh"),
    ("docs/guide/install.md", "trial/install.md"),
    ("docs/guide/upgrading.md", "trial/upgrading.md"),
];

/// After so many seconds a trial hangs.
const PATIENCE_S: &str = "600";

/// Installs a package of `earlier` and upgrades it to one of `binary`, which may be the same.
pub(super) fn run(binary: &Path, earlier: &Path) -> Result<(), String> {
    if output(Command::new("id").arg("-u"))? != b"0\n" {
        return Err("only root can boot a container: run this with sudo".into());
    }
    need("debootstrap", &["--version"], "debootstrap")?;
    need("systemd-nspawn", &["--version"], "systemd-container")?;
    let folder = target().join("package-trial");
    let (debian, system) = (folder.join("debian"), folder.join("system"));
    if !debian.exists() {
        bootstrap(&debian)?;
    }
    remove(&system)?;
    output(Command::new("cp").args(["-aH", "--reflink=auto"]).arg(&debian).arg(&system))?;
    for (from, to) in FILES {
        install(&root().join(from), &system.join(to), 0o644)?;
    }
    build(earlier, "~earlier", "none", &system.join("trial/earlier/target"))?;
    build(binary, "", "none", &system.join("trial/later/target"))?;
    let mut boot = Command::new("timeout");
    boot.args(["--foreground", PATIENCE_S, "systemd-nspawn", "--quiet", "--console=read-only"]);
    // The machine itself need not run systemd.
    if !Path::new("/run/systemd/system").exists() {
        boot.args(["--register=no", "--keep-unit"]);
    }
    boot.args(["--private-network", "--link-journal=no", "--directory"]).arg(&system);
    boot.args(["--boot", "--", "--unit=trial.service", "--show-status=no", "--log-level=err"]);
    let status = boot.status().map_err(|error| format!("{boot:?}: {error}"))?;
    if !system.join("trial/passed").exists() {
        return Err(format!("the trial failed ({status}); its system is in {}", system.display()));
    }
    remove(&system)
}

/// Makes a small Debian of this machine's release, so that its C library suits what is built here.
fn bootstrap(debian: &Path) -> Result<(), String> {
    eprintln!("making {}, once", debian.display());
    let unfinished = debian.with_extension("unfinished");
    remove(&unfinished)?;
    let script = ". /etc/os-release && mkdir -p \"$1\" && debootstrap --variant=minbase \
                  --include=systemd,dbus,redis-tools,curl,ca-certificates \"$VERSION_CODENAME\" \"$1\" >&2";
    output(Command::new("sh").args(["-c", script, "sh"]).arg(&unfinished))?;
    fs::rename(&unfinished, debian).map_err(|error| format!("{}: {error}", debian.display()))
}

/// Removes a system, but nothing that an interrupted run has left mounted in it.
fn remove(system: &Path) -> Result<(), String> {
    output(Command::new("rm").args(["-rf", "--one-file-system"]).arg(system)).map(drop)
}
