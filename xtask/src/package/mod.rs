//! Makes everything that can be installed from one static binary: a tarball, a Debian package, a
//! Python wheel and a container image, with their checksums.

mod deb;
mod image;
mod licenses;
mod tarball;
mod trial;
mod wheel;

use crate::{cargo, root, target};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Builds the packages, around a given binary or a new one; or tries the Debian package.
pub fn run(words: &[&str]) -> Result<(), String> {
    let found = |name: &str| fs::canonicalize(name).map_err(|error| format!("{name}: {error}"));
    match *words {
        [] => all(&compile("dist")?),
        ["--quick"] => all(&compile("release")?),
        ["--try"] => compile("dist").and_then(|binary| trial::run(&binary, &binary)),
        ["--try", binary] => trial::run(&found(binary)?, &found(binary)?),
        ["--try", binary, earlier] => trial::run(&found(binary)?, &found(earlier)?),
        [binary] if !binary.starts_with('-') => all(&found(binary)?),
        _ => Err(format!(
            "package {}: expected [--quick], BINARY or --try [BINARY [EARLIER]]",
            words.join(" ")
        )),
    }
}

/// Makes all of them in `target`, and lists them in `SHA256SUMS`.
fn all(binary: &Path) -> Result<(), String> {
    require_static(binary)?;
    let (into, sums) = (target(), target().join("SHA256SUMS"));
    let _ = fs::remove_file(&sums);
    let compose = into.join("compose.yaml");
    install(&root().join("packaging/compose.yaml"), &compose, 0o644)?;
    let made = [
        tarball::build(binary, &into)?,
        deb::build(binary, "", "xz", &into)?,
        wheel::build(binary, &into)?,
        image::build(binary, &into)?,
        compose,
    ];
    let names = made.iter().filter_map(|path| path.file_name());
    write(&sums, &output(Command::new("sha256sum").args(names).current_dir(&into))?, 0o644)?;
    made.iter().chain([&sums]).for_each(|path| eprintln!("{}", path.display()));
    Ok(())
}

/// Builds a static binary. The flag applies to its own crate only, so other builds of this profile
/// share the dependencies.
fn compile(profile: &str) -> Result<PathBuf, String> {
    let mut build = cargo(&["rustc", "--locked", "--package", "underpin", "--bin", "underpin"]);
    let built =
        build.args(["--profile", profile, "--", "-C", "target-feature=+crt-static"]).status();
    match built.is_ok_and(|status| status.success()) {
        true => Ok(target().join(profile).join("underpin")),
        false => Err(format!("the {profile} build failed")),
    }
}

fn require_static(binary: &Path) -> Result<(), String> {
    let dynamic = output(Command::new("readelf").arg("--dynamic").arg(binary))?;
    match String::from_utf8_lossy(&dynamic).lines().find(|line| line.contains("(NEEDED)")) {
        Some(line) => Err(format!(
            "{} is not linked statically:{line}\nbuild it with: cargo rustc --release -p underpin \
             --bin underpin -- -C target-feature=+crt-static",
            binary.display()
        )),
        None => Ok(()),
    }
}

fn version(binary: &Path) -> Result<String, String> {
    Ok(word(&output(Command::new(binary).arg("--version"))?))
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

/// Writes the licenses of the dependencies into a folder, and returns the file.
fn install_licenses(folder: &Path) -> Result<PathBuf, String> {
    let file = folder.join(licenses::NAME);
    write(&file, licenses::text()?.as_bytes(), 0o644).map(|()| file)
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
    }

    #[test]
    fn a_binary_that_needs_a_shared_library_is_refused() {
        let refusal = require_static(&std::env::current_exe().unwrap()).unwrap_err();
        assert!(refusal.contains("is not linked statically"), "{refusal}");
    }
}
