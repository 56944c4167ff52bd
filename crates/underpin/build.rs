//! Tells the binary its commit.
//!
//! It also lets the linker make a release smaller by 4 %: functions of the same instructions are there once, and
//! addresses that are to be moved when the program starts take a bit each instead of 24 bytes.
//!
//! Only lld does the first, which Rust brings for this target, and only glibc from 2.36 on reads the second.
//! Wherever either is another the program is linked as usual.

#![allow(clippy::print_stdout)]

use std::env;
use std::path::Path;
use std::process::Command;

const TARGET: &str = "x86_64-unknown-linux-gnu";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=UNDERPIN_COMMIT");
    // A build without the repository's history can name its commit in this variable.
    let given = env::var("UNDERPIN_COMMIT").ok().filter(|it| !it.is_empty());
    let commit = given.or_else(commit).unwrap_or_else(|| "unknown".into());
    println!("cargo::rustc-env=UNDERPIN_COMMIT={commit}");
    shrink_release();
}

/// The commit that is checked out. Another one rebuilds this crate, on which no other depends.
fn commit() -> Option<String> {
    // Sources that were unpacked inside another repository do not have that one's commit.
    if !Path::new("../../.git").exists() {
        return None;
    }
    let git = |words: &[&str]| output_of(Command::new("git").args(words));
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    // A branch has no file while it is packed, but the log of HEAD still changes with it.
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        let path = git(&["rev-parse", "--git-path", name])?;
        // Cargo would run this script for every build if it had to watch a missing file.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn shrink_release() {
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|found| found == value);
    if !is("PROFILE", "release")
        || !is("TARGET", TARGET)
        || !is("HOST", TARGET)
        || !links_with_lld()
    {
        return;
    }
    println!("cargo::rustc-link-arg-bins=-Wl,--icf=all");
    if glibc().is_some_and(|version| version >= (2, 36)) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

/// Whether the compiler brings its lld, and nobody chose another linker.
fn links_with_lld() -> bool {
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    if env::var_os("RUSTC_LINKER").is_some() || flags.contains("link") {
        return false;
    }
    let rustc = env::var("RUSTC").unwrap_or_else(|_| "rustc".into());
    let sysroot = output_of(Command::new(rustc).args(["--print", "sysroot"]));
    sysroot.is_some_and(|root| {
        Path::new(&root).join("lib/rustlib").join(TARGET).join("bin/gcc-ld/ld.lld").exists()
    })
}

/// The version of this machine's C library.
fn glibc() -> Option<(u32, u32)> {
    let version = output_of(Command::new("getconf").arg("GNU_LIBC_VERSION"))?;
    let (major, minor) = version.strip_prefix("glibc ")?.split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

/// What a program prints.
fn output_of(command: &mut Command) -> Option<String> {
    let output = command.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
