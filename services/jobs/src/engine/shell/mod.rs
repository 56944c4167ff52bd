//! Makes a failure early in a pipe fail the command, wherever the pipe's exit code counts.
//!
//! `/bin/sh` reports only the last exit code of a pipe. Not every shell has the option `pipefail`,
//! and that would also fail `sort | head`, and `grep x | cut` if nothing matches. Another shell
//! would read some commands differently. So each earlier stage of the pipe is wrapped, and
//! `/bin/sh` runs the result: `a | b` becomes `{ _underpin_watch 1 0 && :; (a ); } | b`. A command
//! whose pipes cannot be found is refused.

mod syntax;
#[cfg(test)]
mod tests;

use syntax::{Stage, is_test};

/// `_underpin_watch POSITION CODE` checks a stage when it ends, and keeps `$?`. It accepts 0 and
/// `CODE`. It also accepts any failure once the next stage has stopped reading, as `head` does:
/// the result is complete then, and programs report the closed pipe with all kinds of codes.
/// The `echo` finds that out, and if it succeeds, the output is discarded anyway.
///
/// The definitions have one line, so that the shell's errors name the command's own lines.
const PRELUDE: &str = r#"trap 'exit "$(($? ? $? : 1))"' USR1; \
_underpin_watch() { set -- "$?" "$@"; trap "_underpin_check $2 $3 \"\$?\"" EXIT; return "$1"; }; \
_underpin_check() { [ "$3" = 0 ] || [ "$3" = "$2" ] || ! (echo) 2>/dev/null || { \
echo "command $1 of the pipe exited with code $3" >&2; kill -USR1 "$$"; }; }; "#;

/// What runs in place of a command that may have a pipe and cannot be read.
const REFUSAL: &str = "echo \"the pipes of this command cannot be checked, because it is not in the \
POSIX shell's syntax or has backslashes between backquotes; correct it, or run it with \
bash -e -o pipefail -c '...'\" >&2; exit 2";

/// What `/bin/sh -c` is to run for a command.
pub fn script(command: &str) -> String {
    let Some(stages) = syntax::early_stages(command) else {
        return if command.replace("||", "").contains('|') { REFUSAL } else { command }.into();
    };
    let mut insertions = Vec::new();
    for Stage { text, position, program } in stages {
        let code = u8::from(is_test(program) && !may_leave_loop(command, &command[text.clone()]));
        insertions.push((text.start, format!(" {{ _underpin_watch {position} {code} && :; ( ")));
        insertions.push((text.end, " ); } ".into()));
    }
    if insertions.is_empty() {
        return command.into();
    }
    insertions.sort();
    let (mut script, mut copied) = (PRELUDE.replace("\\\n", ""), 0);
    for (at, text) in insertions {
        script.extend([&command[copied..at], &text]);
        copied = at;
    }
    script + &command[copied..]
}

/// Whether a stage has a loop that something other than its last program can end.
fn may_leave_loop(command: &str, stage: &str) -> bool {
    let has = |word| stage.split(|it: char| !it.is_alphanumeric()).any(|it| it == word);
    has("done") && (has("exit") || command.contains("set -e"))
}
