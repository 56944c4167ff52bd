//! The audit log: who asked for what, and whether that was allowed. A line of JSON for each request that
//! may change something or is for whoever runs the server, for each that is refused, and for each login:
//!
//! ```text
//! {"time_ms":1797983741150,"user":"alice","client":"10.0.0.7:51234","door":"resp","command":"set","bucket":"0","about":["app:1"],"allowed":true}
//! ```
//!
//! It names keys and paths, never values or passwords. `allowed` is what the user's rules say, not what came
//! of the request.

use crate::audit_backlog::Kind;
use crate::guard::Policy;
use base::Wall;
use base::time::MILLISECOND;

/// Names in one line; a request may have a million.
pub const NAMES_MAX: usize = 32;
/// Bytes of a name that are written.
const NAME_BYTES_MAX: usize = 1024;

/// A line.
#[derive(Debug)]
pub struct Entry<'a> {
    /// When the request came.
    pub at: Wall,
    /// The user's name.
    pub user: &'a [u8],
    /// Who has logged in, if a stored program acts as `user` on that client's behalf.
    pub login: Option<&'a [u8]>,
    /// The client's address.
    pub client: &'a str,
    /// `resp`, `http`, `zookeeper`, the name of a service, or `service` for a login to one.
    pub protocol: &'static str,
    /// The command or the action.
    pub command: &'static str,
    /// The one that is selected, where there are buckets.
    pub bucket: Option<&'a [u8]>,
    /// The keys, paths or resources.
    pub about: Vec<&'a [u8]>,
    /// Whether the user's rules allow it.
    pub allowed: bool,
    /// What it is if it is allowed. A refusal is always routine, since any client can cause one.
    pub kind: Kind,
}

impl Entry<'_> {
    /// Has it written, if there is an audit log.
    pub fn note(&self, policy: &Policy) {
        let Some(book) = policy.book.as_ref().filter(|_| policy.audit) else { return };
        let Entry { protocol, command, allowed, .. } = self;
        let names: Vec<String> = self.about.iter().map(|name| quoted(name)).collect();
        let login = self.login.map(|it| format!(",\"login\":{}", quoted(it))).unwrap_or_default();
        let line = format!(
            "{{\"time_ms\":{},\"user\":{}{login},\"client\":{},\"door\":\"{protocol}\",\
             \"command\":\"{command}\",\"bucket\":{},\"about\":[{}],\"allowed\":{allowed}}}\n",
            self.at.0 / MILLISECOND,
            quoted(self.user),
            quoted(self.client.as_bytes()),
            self.bucket.map_or_else(|| "null".to_owned(), quoted),
            names.join(","),
        );
        book.note(if self.allowed { self.kind } else { Kind::Routine }, line);
    }
}

/// Bytes as a text of JSON.
fn quoted(bytes: &[u8]) -> String {
    json_text(&String::from_utf8_lossy(&bytes[..bytes.len().min(NAME_BYTES_MAX)]))
}

pub(crate) fn json_text(letters: &str) -> String {
    let mut text = String::from('"');
    for letter in letters.chars() {
        match letter {
            '"' | '\\' => text.extend(['\\', letter]),
            _ if is_formatting(letter) => text.push_str(&format!("\\u{:04x}", letter as u32)),
            letter => text.push(letter),
        }
    }
    text.push('"');
    text
}

/// Whether a terminal or a reader of lines may act on a character instead of showing it: control
/// characters, Unicode's separators of lines, and the marks that change the direction of text.
fn is_formatting(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit_backlog::WAITING_MAX;

    #[test]
    fn waiting_refusals_leave_room_for_a_change() {
        let book = std::sync::Arc::new(crate::book::Book::new([7; 32]));
        let policy = Policy { book: Some(book.clone()), audit: true, ..Policy::default() };
        let attempt = |allowed| Entry {
            at: Wall(0),
            user: b"ann",
            login: None,
            client: "",
            protocol: "resp",
            command: "acl|setuser",
            bucket: None,
            about: Vec::new(),
            allowed,
            kind: Kind::Change,
        };
        (0..=WAITING_MAX).for_each(|_| attempt(false).note(&policy));
        attempt(true).note(&policy);
        let waiting = book.next_notes().expect("lines");
        assert_eq!((waiting.all().len(), book.lost_notes()), (WAITING_MAX + 1, 1));
        assert_eq!(waiting.changes(), waiting.all()[WAITING_MAX..]);
    }

    #[test]
    fn a_name_can_not_end_its_text() {
        assert_eq!(quoted(b"a\"b\\c\n\xff"), "\"a\\\"b\\\\c\\u000a\u{fffd}\"");
        let escaped = r#""\u007f\u0085\u009b\u2028\u202eé""#;
        assert_eq!(quoted("\x7f\u{85}\u{9b}\u{2028}\u{202e}é".as_bytes()), escaped);
    }
}
