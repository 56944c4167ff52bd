//! The locks of GET_LOCK that a session may hold on the replica's source.
//!
//! Not every source can list a session's locks, but each tells who holds a lock of a given name.

use super::is_lost;
use sql_query::syntax::{Token, tokenize};
use sql_replication::replica::Upstream;
use sql_types::{Result, SqlMode};
use std::collections::BTreeSet;

/// How many names are kept and asked about.
const NAMES_MAX: usize = 64;

/// The locks that a session holds on the source.
#[derive(Clone, Default)]
pub struct SourceLocks {
    /// Each as the literal with which it was asked for.
    names: BTreeSet<String>,
    /// Whether one may be held whose name is not known. Only RELEASE_ALL_LOCKS ends that.
    has_others: bool,
}

impl SourceLocks {
    /// Those that a statement asks for. It has the values of its parameters.
    pub(crate) fn taken_by(statement: &[u8], mode: SqlMode) -> Result<SourceLocks> {
        let (tokens, mut locks) = (tokenize(statement, mode)?, SourceLocks::default());
        for call in tokens.windows(4).filter(|it| it[1].token == Token::LParen) {
            if !matches!(&call[0].token, Token::Word(it) if it.value.eq_ignore_ascii_case("get_lock"))
            {
                continue;
            }
            // Such a name stays the same under any later character set and mode.
            let is_plain = |name: &str| name.is_ascii() && !name.contains(['\\', '\'']);
            match (&call[2].token, &call[3].token) {
                (Token::SingleQuotedString(name), Token::Comma) if is_plain(name) => {
                    locks.names.insert(format!("'{name}'"));
                }
                _ => locks.has_others = true,
            }
        }
        Ok(locks)
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty() && !self.has_others
    }

    /// Adds those of another statement.
    pub fn add(&mut self, other: &SourceLocks) {
        self.has_others |= other.has_others || self.names.len() + other.names.len() > NAMES_MAX;
        let room = NAMES_MAX.saturating_sub(self.names.len());
        self.names.extend(other.names.iter().take(room).cloned());
    }

    /// Forgets the names that the source's session does not hold. It fails only with the connection.
    pub async fn confirm(&mut self, upstream: &mut Upstream) -> Result<()> {
        if self.names.is_empty() {
            return Ok(());
        }
        let items = self.names.iter().map(|it| format!("IS_USED_LOCK({it}) <=> CONNECTION_ID()"));
        let question = format!("SELECT {} LIMIT 1", Vec::from_iter(items).join(", "));
        let mut answers = match upstream.query(&question).await {
            Err(error) if is_lost(&error) => return Err(error),
            rows => rows.unwrap_or_default().concat().into_iter(),
        };
        self.names.retain(|_| answers.next().is_none_or(|is_held| is_held != "0"));
        Ok(())
    }
}
