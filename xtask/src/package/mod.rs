//! Makes a Debian package of the dist build: the binary, its manual and completions, the unit that runs
//! nodes, alerts and a dashboard. `dpkg-deb` does the rest. Other distributions get a tarball.

mod tarball;
mod trial;

use crate::{cargo, root, target};
use std::fs;
use std::os::unix::fs::PermissionsExt;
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

/// Builds it, around a binary that is there or a new one, and says where it is; or tries it.
pub fn run(words: &[&str]) -> Result<(), String> {
    match words {
        [] => both("dist"),
        ["--quick"] => both("release"),
        _ => of_binaries(words),
    }
}

/// Builds the package and the tarball in a profile.
fn both(profile: &str) -> Result<(), String> {
    eprintln!("{}", build(&compile(profile, &[])?, "", "xz", &target())?.display());
    eprintln!("{}", tarball::build(&compile(profile, tarball::STATIC)?, &target())?.display());
    Ok(())
}

fn of_binaries(words: &[&str]) -> Result<(), String> {
    let (tries, binaries) = match words {
        ["--try", binaries @ ..] => (true, binaries),
        binaries => (false, binaries),
    };
    if binaries.len() > 1 + usize::from(tries) || binaries.iter().any(|it| it.starts_with('-')) {
        let seen = words.join(" ");
        return Err(format!(
            "package {seen}: expected [--quick], BINARY or --try [BINARY [EARLIER]]"
        ));
    }
    let found = |name: &&str| fs::canonicalize(name).map_err(|error| format!("{name}: {error}"));
    let binary = binaries.first().map_or_else(|| compile("dist", &[]), found)?;
    if tries {
        let earlier = binaries.get(1).map(found).transpose()?;
        return trial::run(&binary, earlier.as_ref().unwrap_or(&binary));
    }
    eprintln!("{}", build(&binary, "", "xz", &target())?.display());
    Ok(())
}

/// Makes the package in the folder `into`; its version is the binary's with `suffix` behind it.
fn build(binary: &Path, suffix: &str, compressor: &str, into: &Path) -> Result<PathBuf, String> {
    let folder = target().join("package");
    let _ = fs::remove_dir_all(&folder);
    install(binary, &folder.join("usr/bin/underpin"), 0o755)?;
    for (from, to) in FILES {
        install(&root().join(from), &folder.join(to), 0o644)?;
    }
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
    let version = word(&output(Command::new(binary).arg("--version"))?) + suffix;
    let size = word(&output(Command::new("du").arg("-sk").arg(&folder))?);
    let control = control(&architecture, &version, &size, &libraries(binary)?);
    write(&folder.join("DEBIAN/control"), control.as_bytes(), 0o644)?;
    fs::create_dir_all(into).map_err(|error| format!("{}: {error}", into.display()))?;
    let package = into.join(format!("underpin_{version}_{architecture}.deb"));
    let mut build = Command::new("dpkg-deb");
    build.arg(format!("-Z{compressor}"));
    output(build.args(["--root-owner-group", "--build"]).arg(&folder).arg(&package))?;
    Ok(package)
}

/// Builds the binary. `flags` apply to its own crate only, so its dependencies are built once.
fn compile(profile: &str, flags: &[&str]) -> Result<PathBuf, String> {
    let mut build = cargo(&["rustc", "--locked", "--package", "underpin", "--bin", "underpin"]);
    let built = build.args(["--profile", profile, "--"]).args(flags).status();
    match built.is_ok_and(|status| status.success()) {
        true => Ok(target().join(profile).join("underpin")),
        false => Err(format!("the {profile} build failed")),
    }
}

fn control(architecture: &str, version: &str, size_kib: &str, depends: &str) -> String {
    format!(
        "Package: underpin\nVersion: {version}\nArchitecture: {architecture}\n\
         Installed-Size: {size_kib}\nSection: database\nPriority: optional\n\
         Maintainer: Underpin <underpin@localhost>\nDepends: {depends}, passwd\n\
         Description: the distributed foundation of a backend, in one binary\n \
         A replicated cluster that Redis' and ZooKeeper's clients talk to: keys of\n \
         all types, coordination, locks, unique ids, load balancing.\n"
    )
}

/// The C library, in the oldest version that has what the binary calls.
fn libraries(binary: &Path) -> Result<String, String> {
    let bytes = fs::read(binary).map_err(|error| format!("{}: {error}", binary.display()))?;
    let newest = bytes.split(|byte| *byte == 0).filter_map(glibc).max().unwrap_or((2, 17));
    Ok(format!("libc6 (>= {}.{}), libgcc-s1", newest.0, newest.1))
}

/// The version in a symbol's name, such as `GLIBC_2.34`.
fn glibc(name: &[u8]) -> Option<(u32, u32)> {
    let version = std::str::from_utf8(name).ok()?.strip_prefix("GLIBC_")?;
    let mut parts = version.split('.').map(str::parse);
    Some((parts.next()?.ok()?, parts.next()?.ok()?))
}

/// The last word before a space or a line's end that begins with a digit, or the first word.
fn word(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    let mut words = text.split_whitespace();
    let first = words.clone().next().unwrap_or_default();
    words.find(|word| word.starts_with(|c: char| c.is_ascii_digit())).unwrap_or(first).to_owned()
}

fn output(command: &mut Command) -> Result<Vec<u8>, String> {
    match command.output() {
        Ok(output) if output.status.success() => Ok(output.stdout),
        Ok(output) => Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr))),
        Err(error) => Err(format!("{command:?}: {error}")),
    }
}

fn install(from: &Path, to: &Path, mode: u32) -> Result<(), String> {
    let bytes = fs::read(from).map_err(|error| format!("{}: {error}", from.display()))?;
    write(to, &bytes, mode)
}

fn write(path: &Path, bytes: &[u8], mode: u32) -> Result<(), String> {
    let folder = path.parent().expect("a file below a folder");
    let written = fs::create_dir_all(folder)
        .and_then(|()| fs::write(path, bytes))
        .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(mode)));
    written.map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_programs_print_is_read() {
        assert_eq!(word(b"underpin 0.1.0\n"), "0.1.0");
        assert_eq!(word(b"15320\t/target/package\n"), "15320");
        assert_eq!(word(b"amd64\n"), "amd64");
        assert_eq!(glibc(b"GLIBC_2.34"), Some((2, 34)));
        assert_eq!(glibc(b"GLIBC_PRIVATE"), None);
        assert!((2, 34) > (2, 4), "versions are no decimals");
    }
}
