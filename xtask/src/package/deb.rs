//! The Debian package: the binary, its manual and completions, the unit that runs nodes, alerts and a
//! dashboard. `dpkg-deb` does the rest.

use super::{install, install_licenses, output, version, word, write};
use crate::{root, target};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Where things go, from the repository's root.
const FILES: [(&str, &str); 6] = [
    ("packaging/deb/underpin-archive@.service", "usr/lib/systemd/system/underpin-archive@.service"),
    ("packaging/deb/underpin@.service", "usr/lib/systemd/system/underpin@.service"),
    ("packaging/prometheus/underpin.rules.yml", "usr/share/underpin/underpin.rules.yml"),
    ("packaging/grafana/underpin.json", "usr/share/underpin/grafana.json"),
    ("LICENSE", "usr/share/doc/underpin/copyright"),
    ("README.md", "usr/share/doc/underpin/README.md"),
];

/// Where shells look for completions.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/underpin"),
    ("zsh", "usr/share/zsh/vendor-completions/_underpin"),
    ("fish", "usr/share/fish/vendor_completions.d/underpin.fish"),
];

/// Makes the package in the folder `into`; its version is the binary's with `suffix` behind it.
pub(super) fn build(
    binary: &Path,
    suffix: &str,
    compressor: &str,
    into: &Path,
) -> Result<PathBuf, String> {
    let folder = target().join("package");
    let _ = fs::remove_dir_all(&folder);
    install(binary, &folder.join("usr/bin/underpin"), 0o755)?;
    for (from, to) in FILES {
        install(&root().join(from), &folder.join(to), 0o644)?;
    }
    install_licenses(&folder.join("usr/share/doc/underpin"))?;
    for (shell, to) in COMPLETIONS {
        let script = output(Command::new(binary).args(["completions", shell]))?;
        write(&folder.join(to), &script, 0o644)?;
    }
    let manual = folder.join("usr/share/man/man1");
    fs::create_dir_all(&manual).map_err(|error| format!("{}: {error}", manual.display()))?;
    output(Command::new(binary).arg("manual").arg(&manual))?;
    output(Command::new("gzip").args(["-9nr"]).arg(&manual))?;
    for script in ["postinst", "prerm", "postrm"] {
        let from = root().join("packaging/deb").join(script);
        install(&from, &folder.join("DEBIAN").join(script), 0o755)?;
    }
    let architecture = word(&output(Command::new("dpkg").arg("--print-architecture"))?);
    let version = version(binary)? + suffix;
    let size = word(&output(Command::new("du").arg("-sk").arg(&folder))?);
    let control = control(&architecture, &version, &size);
    write(&folder.join("DEBIAN/control"), control.as_bytes(), 0o644)?;
    fs::create_dir_all(into).map_err(|error| format!("{}: {error}", into.display()))?;
    let package = into.join(format!("underpin_{version}_{architecture}.deb"));
    let mut build = Command::new("dpkg-deb");
    build.arg(format!("-Z{compressor}"));
    output(build.args(["--root-owner-group", "--build"]).arg(&folder).arg(&package))?;
    Ok(package)
}

fn control(architecture: &str, version: &str, size_kib: &str) -> String {
    format!(
        "Package: underpin\nVersion: {version}\nArchitecture: {architecture}\n\
         Installed-Size: {size_kib}\nSection: database\nPriority: optional\n\
         Maintainer: Underpin <underpin@localhost>\nDepends: ca-certificates, passwd\n\
         Description: the distributed foundation of a backend, in one binary\n \
         A replicated cluster that serves the protocols of Redis, ZooKeeper, Kafka,\n \
         MySQL and S3.\n"
    )
}
