//! What a failed command says on stderr, and its exit code.
//!
//! ```text
//! error: cannot reach the cluster
//!   tried  db1:6379   connection refused
//!          db2:6379   no reply in time
//!   help   is a node running there? `underpin dev` starts a cluster on this machine
//! ```

use resp_client::{Attempt, ErrorCode, ErrorReason};
use std::io::{IsTerminal, Write};

/// Exit codes; `underpin --help` explains them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Whoever reads the output had enough.
    Enough = 0,
    /// Not found, false, or a failure on this machine.
    No = 1,
    /// Wrong usage.
    Usage = 2,
    /// Not done.
    Unavailable = 3,
    /// Password missing or wrong.
    Denied = 4,
    /// Not as the request wanted it.
    Conflict = 5,
    /// It may or may not have been done.
    Unknown = 6,
}

impl Exit {
    /// Its number.
    pub fn code(self) -> u8 {
        self as u8
    }
}

/// A command that did not do what was asked.
#[derive(Debug)]
pub struct Failed {
    /// The exit code.
    pub exit: Exit,
    /// What happened; empty to say nothing.
    pub what: String,
    /// Labelled lines of evidence and advice: (label, text).
    pub lines: Vec<(&'static str, String)>,
}

impl Failed {
    /// A failure with this text.
    pub fn new(exit: Exit, what: impl Into<String>) -> Failed {
        Failed { exit, what: what.into(), lines: Vec::new() }
    }

    /// A failure that its exit code says all about.
    pub fn silent(exit: Exit) -> Failed {
        Failed::new(exit, "")
    }

    /// The same with one more line.
    pub fn line(mut self, label: &'static str, text: impl Into<String>) -> Failed {
        self.lines.push((label, text.into()));
        self
    }

    /// The same with advice.
    pub fn help(self, text: impl Into<String>) -> Failed {
        self.line("help", text)
    }

    /// Stdout could not be written. A reader that had enough (`| head`) is nothing to talk about.
    pub fn stdout(error: &std::io::Error) -> Failed {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => Failed::silent(Exit::Enough),
            _ => Failed::new(Exit::No, format!("cannot write to stdout: {error}")),
        }
    }

    /// A file could not be used.
    pub fn file(doing: &str, path: &std::path::Path, error: &std::io::Error) -> Failed {
        Failed::new(Exit::No, format!("cannot {doing} {}: {error}", path.display()))
    }

    /// A wrong configuration: all of its problems, the last line of each without its own "error".
    pub fn config(problems: &[impl std::fmt::Display]) -> Failed {
        let texts: Vec<_> = problems.iter().map(|problem| problem.to_string()).collect();
        Failed::new(Exit::Usage, texts.join("\nerror: "))
    }

    /// What a client's call came to.
    pub fn call(error: resp_client::Error) -> Failed {
        use resp_client::Error;
        match error {
            Error::NotDone { tried, timeout } => not_done(&tried, timeout),
            Error::Unknown { sent_to, reason, tried } => {
                let what = "outcome unknown: the request may or may not have been done";
                let failed = Failed::new(Exit::Unknown, what)
                    .line("sent", format!("to {sent_to}: {reason}"));
                tried_lines(failed, tried.iter().filter(|attempt| attempt.endpoint != sent_to))
                    .help("look before sending it again; with --once a write is safe to repeat")
            }
            Error::Refused { code, message } => match ErrorCode::of(&code) {
                ErrorCode::Conflict => Failed::new(Exit::Conflict, format!("conflict: {message}")),
                ErrorCode::Oom => Failed::new(Exit::Unavailable, message),
                ErrorCode::NoSession => Failed::new(Exit::Conflict, message),
                ErrorCode::NoNamespace => {
                    Failed::new(Exit::No, "there is no such namespace of ids")
                        .help("`underpin id namespaces` lists them, `underpin id create` makes one")
                }
                ErrorCode::Err => Failed::new(Exit::Usage, format!("refused: {message}")),
                _ => Failed::new(Exit::Usage, format!("refused: {code} {message}")),
            },
            Error::Denied { endpoint, message } if ErrorCode::of(&message) == ErrorCode::NoPerm => {
                Failed::new(Exit::Denied, "this user may not do that")
                    .line("tried", format!("{endpoint}   {message}"))
                    .help("`underpin user show` tells what it may; another one: --user")
            }
            Error::Denied { endpoint, message } => {
                let failed = Failed::new(Exit::Denied, "the password is missing or wrong");
                failed
                    .line("tried", format!("{endpoint}   {message}"))
                    .help("set UNDERPIN_PASSWORD, or name a file that holds it: --password-file")
            }
        }
    }
}

fn not_done(tried: &[Attempt], timeout: bool) -> Failed {
    if tried
        .iter()
        .any(|attempt| ErrorReason::of(&attempt.reason) == Some(ErrorReason::NoSuchBucket))
    {
        return Failed::new(Exit::Usage, "there is no such bucket")
            .help("the databases are 0 to 15; `underpin bucket list` shows the others");
    }
    // A node that answered was reached: then the cluster is the trouble, not the way to it.
    let answered = |code| tried.iter().any(|attempt| ErrorCode::of(&attempt.reason) == code);
    let no_quorum = answered(ErrorCode::ClusterDown);
    let reached = no_quorum || answered(ErrorCode::TryAgain);
    let what = match (reached, timeout) {
        _ if no_quorum => "the cluster has no quorum; nothing was done",
        (true, _) => "the cluster could not do it in time; nothing was done",
        (false, true) => "no answer from the cluster in time; nothing was done",
        (false, false) => "cannot reach the cluster",
    };
    let failed = tried_lines(Failed::new(Exit::Unavailable, what), tried.iter());
    match reached {
        true => failed.help("`underpin status` shows which nodes live; more time: --timeout"),
        false => failed.help(
            "name its nodes with --endpoint or UNDERPIN_ENDPOINT; `underpin dev` starts a cluster here",
        ),
    }
}

fn tried_lines<'a>(failed: Failed, tried: impl Iterator<Item = &'a Attempt> + Clone) -> Failed {
    let width = tried.clone().map(|attempt| attempt.endpoint.len()).max().unwrap_or(0);
    tried.enumerate().fold(failed, |failed, (n, Attempt { endpoint, reason })| {
        failed.line(if n == 0 { "tried" } else { "" }, format!("{endpoint:width$}   {reason}"))
    })
}

/// Prints it to stderr.
pub fn print(failed: &Failed) {
    if failed.what.is_empty() {
        return;
    }
    let coloured = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let error = if coloured { "\x1b[1;31merror\x1b[0m" } else { "error" };
    say(&format!("{error}: {}", without_passwords(&failed.what)));
    for (label, text) in &failed.lines {
        say(&format!("  {label:6} {text}"));
    }
}

/// One line to stderr. If stderr is closed there is nobody to tell.
pub fn say(line: &str) {
    drop(writeln!(std::io::stderr(), "{line}"));
}

/// One line to stdout. The command goes on without a reader: it may have more to do than to tell.
pub fn put(line: &str) -> Result<(), Failed> {
    match list(line) {
        Err(Failed { exit: Exit::Enough, .. }) => Ok(()),
        other => other,
    }
}

/// One line of many to stdout: they end when nobody reads them.
pub fn list(line: &str) -> Result<(), Failed> {
    writeln!(std::io::stdout(), "{line}").map_err(|error| Failed::stdout(&error))
}

/// Quotes a word for a POSIX shell if it needs quoting, so that advice can be pasted.
pub fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:,=@+".contains(c);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
}

/// Replaces the user and password of every URL in a message with `***`.
pub fn without_passwords(text: &str) -> String {
    let redact = |word: &str| match word.split_once("://").zip(word.rsplit_once('@')) {
        Some(((scheme, rest), (_, host))) if rest.contains('@') => format!("{scheme}://***@{host}"),
        _ => word.to_owned(),
    };
    text.split_inclusive(char::is_whitespace).map(redact).collect()
}
