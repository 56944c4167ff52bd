//! Linters and type checkers: clippy for Rust, ruff and mypy for Python, ESLint for JavaScript.

use crate::steps::Steps;
use crate::{cargo, e2e, root};
use std::process::Command;

/// Folders with typed Python source. Tests need no types.
const TYPED_PYTHON: [&str; 2] = ["sdk/python/src", "examples"];

/// Clippy, over everything.
pub fn clippy() -> Command {
    let mut clippy = cargo(&["clippy", "--workspace", "--all-targets", "--locked", "--quiet"]);
    clippy.args(["--", "-D", "warnings"]);
    clippy
}

/// Whether a file is Python or JavaScript, or may hold the settings of their linters.
pub fn concerns_scripts(file: &str) -> bool {
    [".py", ".pyi", ".js", ".cjs", ".mjs", ".toml"].iter().any(|suffix| file.ends_with(suffix))
}

/// Checks Python and JavaScript. The tools are installed with the test clients.
pub fn scripts(steps: &mut Steps) {
    match e2e::python() {
        Ok(python) => {
            let module = |words: &[&str]| {
                let mut command = Command::new(&python);
                command.arg("-m").args(words).current_dir(root());
                command
            };
            steps.run("ruff", &mut module(&["ruff", "check", "--no-cache", "--quiet", "."]));
            let settings = "--config-file=sdk/python/pyproject.toml";
            steps.run(
                "mypy",
                module(&["mypy", settings, "--cache-dir=target/mypy"]).args(TYPED_PYTHON),
            );
        }
        Err(reason) => steps.fail("ruff and mypy", &reason),
    }
    match e2e::node_modules() {
        Ok(modules) => {
            let mut eslint = Command::new(modules.join(".bin/eslint"));
            steps.run("eslint", eslint.arg(".").env("NODE_PATH", modules).current_dir(root()));
        }
        Err(reason) => steps.fail("eslint", &reason),
    }
}
