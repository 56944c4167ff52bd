//! What a script may do to the world.

use crate::Value;
use base::Bytes;

/// Ends a script at once, past every `pcall` in it. What it would have answered is thrown away: the
/// caller lacks something, a row that is not in memory, and runs it again from the start once it
/// is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Abort;

/// How a script wants its commands carried out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mode {
    /// The script may not write: a command that would is answered with [`refusal::READ_ONLY`].
    pub read_only: bool,
    /// The script has the flag `allow-oom`: it may add data to a full cache.
    pub allow_oom: bool,
    /// The script asked for answers in the form of RESP3, by `redis.setresp(3)`. It matters for
    /// the few commands whose answers differ by more than their types, such as `ZRANGE ...
    /// WITHSCORES`; the types are this crate's to convert.
    pub resp3: bool,
}

/// The world as a script sees it. The engine knows no command; this does.
pub trait Host {
    /// Carries out one command, its name first; there is always a name.
    ///
    /// A failure of the command is a [`Value::Error`], which the script may catch.
    fn call(&mut self, arguments: &[Bytes], mode: Mode) -> Result<Value, Abort>;

    /// `redis.log`: `level` is 0 for debug, 1 verbose, 2 notice, 3 warning.
    fn log(&mut self, level: u8, text: &[u8]) {
        let _ = (level, text);
    }

    /// Whether a command has failed for a limit of the host on what one script may do.
    fn is_exhausted(&self) -> bool {
        false
    }

    /// The script has reached one of its limits, and its client gets this error.
    fn killed(&mut self, error: &Bytes) {
        let _ = error;
    }

    /// Whether this run is thrown away, and the script runs again.
    fn runs_again(&self) -> bool {
        false
    }

    /// What a clock says, to end scripts that take too long. Without one, only their steps count.
    fn now_ms(&self) -> u64 {
        0
    }

    /// `redis.acl_check_cmd`: whether the script's user may carry out this command, and `None` if
    /// there is no such command.
    fn may(&mut self, arguments: &[Bytes]) -> Option<bool> {
        let _ = arguments;
        Some(true)
    }
}

/// What Redis answers a script whose command cannot even be tried, for a [`Host`] to use.
pub mod refusal {
    /// There is no such command.
    pub const UNKNOWN: &str = "ERR Unknown Redis command called from script";
    /// The command exists, and takes another number of arguments.
    pub const ARITY: &str = "ERR Wrong number of args calling Redis command from script";
    /// `EVAL`, `SUBSCRIBE`, `BLPOP` and others that make no sense in a script.
    pub const NOT_FROM_SCRIPT: &str = "ERR This Redis command is not allowed from script";
    /// A write in a script that promised to write nothing.
    pub const READ_ONLY: &str = "ERR Write commands are not allowed from read-only scripts.";
}
