//! Runs the tests of unsafe code under valgrind's memcheck.
//!
//! A test fails there if it touches memory outside a block or after freeing it, depends on bytes that
//! were never written, or loses a block.

use crate::steps::Steps;
use crate::{cargo, debian, root};
use std::process::{Command, Stdio};

/// Tests to run: a crate's folder, the root file of a test program in it, and a filter on their names.
const SUITES: [(&str, &str, &str); 3] = [
    ("crates/platform/host", "src/lib.rs", "memory::reuse::"),
    ("crates/core/lua", "src/lib.rs", ""),
    ("crates/core/lua", "tests/lua/main.rs", ""),
];

/// Only definite leaks count, because the standard library keeps some blocks until the process ends.
const OPTIONS: [&str; 6] = [
    "--tool=memcheck",
    "--quiet",
    "--error-exitcode=99",
    "--leak-check=full",
    "--show-leak-kinds=definite",
    "--errors-for-leak-kinds=definite",
];

/// Runs each suite as one step.
pub fn run(steps: &mut Steps) {
    let artifacts = debian::need("valgrind", &["--version"], "valgrind").and_then(|()| build());
    let artifacts = match artifacts {
        Ok(artifacts) => artifacts,
        Err(reason) => return steps.fail("memcheck", &reason),
    };
    for (folder, file, filter) in SUITES {
        let source = format!("{folder}/{file}");
        let name = format!("memcheck of {source}");
        match test_program(&artifacts, &source).filter(|program| has_tests(program, filter)) {
            Some(program) => {
                let mut valgrind = Command::new("valgrind");
                valgrind.args(OPTIONS).args([program, "--test-threads=1", filter]);
                steps.run(&name, valgrind.current_dir(root().join(folder)));
            }
            None => steps.fail(&name, &format!("{source} has no test that matches `{filter}`")),
        }
    }
}

/// Builds the tests as the other areas do, and returns cargo's list of artifacts, one on each line.
fn build() -> Result<String, String> {
    let mut build = cargo(&["build", "--workspace", "--tests", "--locked", "--quiet"]);
    build.arg("--message-format=json-render-diagnostics").stderr(Stdio::inherit());
    match build.output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into()),
        Ok(_) => Err("the tests do not build".into()),
        Err(error) => Err(format!("cargo does not start: {error}")),
    }
}

/// The test program that was built from `source`. Only test programs stay in the folder `deps`.
fn test_program<'a>(artifacts: &'a str, source: &str) -> Option<&'a str> {
    let field =
        |line: &'a str, name| line.split_once(&format!(r#""{name}":""#))?.1.split('"').next();
    let lines = artifacts.lines();
    lines
        .filter(|line| field(line, "src_path").is_some_and(|path| path.ends_with(source)))
        .filter_map(|line| field(line, "executable"))
        .find(|program| program.contains("/debug/deps/"))
}

/// A filter that matches nothing would pass, for example after a module has moved.
fn has_tests(program: &str, filter: &str) -> bool {
    let listed = Command::new(program).args(["--list", filter]).output();
    listed.is_ok_and(|listed| String::from_utf8_lossy(&listed.stdout).contains(": test"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_test_program_is_told_apart_from_the_library_and_the_binary() {
        let artifacts = r#"
            {"target":{"src_path":"/u/crates/a/src/lib.rs"},"executable":null}
            {"target":{"src_path":"/u/crates/a/src/lib.rs"},"executable":"/t/debug/deps/a-1"}
            {"target":{"src_path":"/u/crates/b/src/main.rs"},"executable":"/t/debug/b"}
            {"target":{"src_path":"/u/crates/b/src/main.rs"},"executable":"/t/debug/deps/b-2"}"#;
        assert_eq!(test_program(artifacts, "crates/a/src/lib.rs"), Some("/t/debug/deps/a-1"));
        assert_eq!(test_program(artifacts, "crates/b/src/main.rs"), Some("/t/debug/deps/b-2"));
        assert_eq!(test_program(artifacts, "crates/c/src/lib.rs"), None);
    }

    #[test]
    fn each_suite_exists() {
        for (folder, file, _) in SUITES {
            assert!(root().join(folder).join(file).exists(), "{folder}/{file}");
        }
    }
}
