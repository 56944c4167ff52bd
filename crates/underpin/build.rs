//! Lets the linker make a release smaller by 4 %: functions of the same instructions are there once, and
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
