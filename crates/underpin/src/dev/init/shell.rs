//! Runs a shell script of `--init`, and finds the line at which it fails.

use super::{Unfinished, finish};
use crate::dev::Event;
use crate::dev::programs::Programs;
use crate::report::{Exit, Failed};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::mpsc::Receiver;

/// Reads the script `$1`, stops at the first command that fails, and writes `CODE LINE FILE` to `$2`.
/// Bash and BusyBox have the trap. Only Bash names the file, and tells the line of an `exit`.
const WRAPPER: &str = r#"__script=$1 __report=$2; shift 2; set -e
command trap 'echo "$? $LINENO ${BASH_SOURCE-}" > "$__report"' ERR 2> /dev/null && set -E
[ -z "${BASH-}" ] || eval 'exit() {
    local code=${1-$?}
    echo "$code ${BASH_LINENO[0]} ${BASH_SOURCE[1]-}" > "$__report"
    builtin exit "$code"
}'
. "$__script""#;

/// Runs it in its own folder. What it prints goes to standard error.
pub fn run(path: &Path, programs: &Programs, events: &Receiver<Event>) -> Result<(), Unfinished> {
    let unreadable = |error| Failed::file("read", path, &error);
    let absolute = std::path::absolute(path).map_err(unreadable)?;
    let text = std::fs::read(path).map_err(unreadable)?;
    let script = in_unix_form(&absolute, &text, programs.scratch())?;
    let report = programs.scratch().join("failure");
    drop(std::fs::remove_file(&report));
    // The wrapper's own lines get numbers that the script does not have.
    let lines = text.split(|byte| *byte == b'\n').count();
    let mut shell = programs.command(if has_bash() { "bash" } else { "sh" });
    shell.arg("-c").arg("\n".repeat(lines) + WRAPPER).args([&absolute, &script, &report]);
    shell.current_dir(absolute.parent().expect("it was found in a folder"));
    let code = finish(shell.stdin(Stdio::null()).stdout(std::io::stderr()), events)?;
    if code == 0 {
        return Ok(());
    }
    let report = std::fs::read_to_string(&report).unwrap_or_default();
    let place = report.strip_prefix(&format!("{code} ")).and_then(|it| it.split_once(' '));
    let place = match place.map(|(line, file)| (line, file.trim_end())) {
        Some((line, file)) if !file.is_empty() && Path::new(file) != script => {
            format!(" at line {line} of {file}")
        }
        Some((line, _)) if line.parse().is_ok_and(|line: usize| line <= lines) => {
            format!(" at line {line}")
        }
        _ => String::new(),
    };
    Err(Failed::new(Exit::No, format!("{}: exit code {code}{place}", path.display())).into())
}

/// The script itself, or a copy without the byte order mark and the line ends of Windows. A shell
/// would take those for parts of words.
fn in_unix_form(path: &Path, text: &[u8], scratch: &Path) -> Result<PathBuf, Failed> {
    if text.starts_with(b"\xff\xfe") || text.starts_with(b"\xfe\xff") || text.contains(&0) {
        let what = format!("{} is in UTF-16, or is no text", path.display());
        return Err(Failed::new(Exit::No, what).help("save it as UTF-8"));
    }
    let bare = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    let line_end = if bare.contains(&b'\n') { b'\n' } else { b'\r' };
    let lines = bare.split(|byte| *byte == line_end).map(|it| it.strip_suffix(b"\r").unwrap_or(it));
    let unix = Vec::from_iter(lines).join(&b'\n');
    if unix == text {
        return Ok(path.to_owned());
    }
    let copy = scratch.join(path.file_name().expect("it was found by its name"));
    std::fs::write(&copy, unix).map_err(|error| Failed::file("write", &copy, &error))?;
    Ok(copy)
}

fn has_bash() -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join("bash").is_file())
}
