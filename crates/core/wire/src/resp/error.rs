//! Decodes error replies, so that no other code compares their texts.
//!
//! In RESP an error is one line of text. Its first word is a code ([`ErrorCode`]), which is enough
//! for most callers. Many different errors share the code `ERR`, and only the rest of the line tells
//! them apart. [`ErrorReason`] lists those that some caller acts on.
//!
//! ```text
//! -NOPERM this user has no permissions ...     ErrorCode::NoPerm
//! -ERR Function not found                      ErrorCode::Err, ErrorReason::FunctionNotFound
//! ```
//!
//! The texts are Redis' where Redis has the error. A test in the gateway decodes the server's own
//! replies, so that a change of wording cannot go unnoticed.

use base::MetaRefusal;

/// Splits an error reply into its first word and the rest.
pub fn split_error(reply: &str) -> (&str, &str) {
    reply.split_once(' ').unwrap_or((reply, ""))
}

/// The first word of an error reply. `docs/compat/redis.md` says what the server promises with each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorCode {
    /// `ERR`: the request cannot succeed as asked.
    Err,
    /// `TRYAGAIN`: it was not done, and may succeed in a moment.
    TryAgain,
    /// `CLUSTERDOWN`: it was not done, because the node reaches no quorum.
    ClusterDown,
    /// `LOADING`: it was not done, because the server is still starting.
    Loading,
    /// `BUSY`: it was not done, because a script is running.
    Busy,
    /// `OOM`: it was not done, because the disk is full.
    Oom,
    /// `UNKNOWN`: it may or may not have been done.
    Unknown,
    /// `NOAUTH`: the connection has not logged in.
    NoAuth,
    /// `WRONGPASS`: the user or the password is wrong.
    WrongPass,
    /// `NOPERM`: the user lacks a permission.
    NoPerm,
    /// `WRONGTYPE`: the key holds another type.
    WrongType,
    /// `CONFLICT`: the key has another version than expected.
    Conflict,
    /// `NOSESSION`: the session is not open.
    NoSession,
    /// `DONE`: the request ran before under the same number.
    Done,
    /// `NOLEASE`: the lease on a worker number for IDs has been lost.
    NoLease,
    /// `NONAMESPACE`: the namespace of IDs does not exist.
    NoNamespace,
    /// Any other word. Scripts can choose their own.
    Other,
}

impl ErrorCode {
    /// The code of an error reply. The first word alone will do.
    pub fn of(reply: &str) -> ErrorCode {
        match split_error(reply).0 {
            "ERR" => ErrorCode::Err,
            "TRYAGAIN" => ErrorCode::TryAgain,
            "CLUSTERDOWN" => ErrorCode::ClusterDown,
            "LOADING" => ErrorCode::Loading,
            "BUSY" => ErrorCode::Busy,
            "OOM" => ErrorCode::Oom,
            "UNKNOWN" => ErrorCode::Unknown,
            "NOAUTH" => ErrorCode::NoAuth,
            "WRONGPASS" => ErrorCode::WrongPass,
            "NOPERM" => ErrorCode::NoPerm,
            "WRONGTYPE" => ErrorCode::WrongType,
            "CONFLICT" => ErrorCode::Conflict,
            "NOSESSION" => ErrorCode::NoSession,
            "DONE" => ErrorCode::Done,
            "NOLEASE" => ErrorCode::NoLease,
            "NONAMESPACE" => ErrorCode::NoNamespace,
            _ => ErrorCode::Other,
        }
    }
}

/// An error that its code alone does not identify.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorReason {
    /// The server does not have the command.
    UnknownCommand,
    /// The server cannot read the command's arguments.
    Syntax,
    /// The server cannot read a rule of `ACL SETUSER`.
    AclRuleSyntax,
    /// `AUTH` was sent to a server that has no password.
    NoPasswordConfigured,
    /// The request is larger than a connection may send before it logs in.
    TooLargeBeforeLogin,
    /// The bucket or database to select does not exist.
    NoSuchBucket,
    /// A library or a function of that name exists.
    AlreadyExists,
    /// No library has that name.
    LibraryNotFound,
    /// No function has that name.
    FunctionNotFound,
    /// The session of `UNDERPIN.ONCE` is not open.
    NoSuchSession,
    /// The request ran before under this number, but its answer was not kept.
    AnswerForgotten,
    /// The session no longer remembers this number, so no retry can learn the outcome.
    NumberForgotten,
    /// The number was used before for another request.
    NumberReused,
    /// A change of buckets or nodes was refused.
    Meta(MetaRefusal),
}

impl ErrorReason {
    /// The reason of a whole error reply, if it is one of these.
    pub fn of(reply: &str) -> Option<ErrorReason> {
        let (code, message) = split_error(reply);
        ErrorReason::of_message(ErrorCode::of(code), message)
    }

    /// The same for a reply that has been split into its code and the rest.
    pub fn of_message(code: ErrorCode, message: &str) -> Option<ErrorReason> {
        let starts = |text| message.starts_with(text);
        let ends = |text| message.ends_with(text);
        Some(match code {
            ErrorCode::NoSession if starts("no such session") => ErrorReason::NoSuchSession,
            ErrorCode::Done if starts("this was done") => ErrorReason::AnswerForgotten,
            ErrorCode::Unknown if ends("below the session's window") => {
                ErrorReason::NumberForgotten
            }
            // Messages may quote the client's words, so the exact texts and beginnings come first.
            ErrorCode::Err => match message {
                "syntax error" => ErrorReason::Syntax,
                "Library not found" => ErrorReason::LibraryNotFound,
                "Function not found" => ErrorReason::FunctionNotFound,
                _ if starts("unknown command") => ErrorReason::UnknownCommand,
                _ if starts("Protocol error: unauthenticated") => ErrorReason::TooLargeBeforeLogin,
                _ if starts("there is no such bucket") || starts("DB index") => {
                    ErrorReason::NoSuchBucket
                }
                _ if starts("this number was used") => ErrorReason::NumberReused,
                _ if ends("Syntax error") => ErrorReason::AclRuleSyntax,
                _ if ends(" already exists") => ErrorReason::AlreadyExists,
                _ if message.contains("without any password") => ErrorReason::NoPasswordConfigured,
                _ => ErrorReason::Meta(MetaRefusal::from_text(message)?),
            },
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_is_the_whole_first_word() {
        assert_eq!(ErrorCode::of("BUSY Redis is busy running a script."), ErrorCode::Busy);
        assert_eq!(ErrorCode::of("BUSYKEY Target key name already exists."), ErrorCode::Other);
        assert_eq!(ErrorCode::of("NOPERM"), ErrorCode::NoPerm);
        assert_eq!(ErrorCode::of(""), ErrorCode::Other);
    }

    #[test]
    fn a_reason_needs_its_code_and_is_not_taken_from_quoted_words() {
        assert_eq!(ErrorReason::of("BUSYGROUP Consumer Group name already exists"), None);
        assert_eq!(ErrorReason::of("ERR no such key"), None);
        let quoting = "ERR unknown command 'x', with args beginning with: 'without any password' ";
        assert_eq!(ErrorReason::of(quoting), Some(ErrorReason::UnknownCommand));
    }

    #[test]
    fn errors_of_functions_and_rules_have_reasons() {
        for (reply, reason) in [
            ("ERR Library 'mine' already exists", ErrorReason::AlreadyExists),
            ("ERR Function sum already exists", ErrorReason::AlreadyExists),
            ("ERR Library not found", ErrorReason::LibraryNotFound),
            ("ERR Function not found", ErrorReason::FunctionNotFound),
            ("ERR Error in ACL SETUSER modifier 'x': Syntax error", ErrorReason::AclRuleSyntax),
            ("ERR Protocol error: unauthenticated bulk length", ErrorReason::TooLargeBeforeLogin),
        ] {
            assert_eq!(ErrorReason::of(reply), Some(reason), "{reply}");
        }
    }
}
