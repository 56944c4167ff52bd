//! A user's quota, as the rules `maxconnections:N`, `maxrequests:N`, `maxbytes:N` and
//! `maxstatementms:N` set it.

use super::RuleError;

/// What a user may use on each node, over all protocols together. 0 means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota {
    /// Connections at a time.
    pub connections: u64,
    /// Requests a second.
    pub requests_per_s: u64,
    /// Bytes a second, received and sent.
    pub bytes_per_s: u64,
    /// How long one SQL statement may run.
    pub statement_ms: u64,
}

impl Quota {
    /// Whether it limits anything that a node counts for all protocols.
    pub fn is_set(&self) -> bool {
        Quota { statement_ms: 0, ..*self } != Quota::default()
    }

    /// The names and values of the rules that make it.
    pub fn rules(mut self) -> impl Iterator<Item = (&'static str, u64)> {
        self.fields().map(|(name, value)| (name, *value)).into_iter().filter(|(_, it)| *it > 0)
    }

    /// Takes a rule. Returns `None` if it is not about quotas.
    pub(super) fn take(&mut self, word: &[u8]) -> Option<Result<(), RuleError>> {
        let (name, number) = str::from_utf8(word).ok()?.split_once(':')?;
        let (_, field) = self.fields().into_iter().find(|it| it.0.eq_ignore_ascii_case(name))?;
        let number = number.parse::<i64>().ok().and_then(|number| u64::try_from(number).ok());
        Some(number.map(|number| *field = number).ok_or(RuleError::Syntax))
    }

    fn fields(&mut self) -> [(&'static str, &mut u64); 4] {
        [
            ("maxconnections", &mut self.connections),
            ("maxrequests", &mut self.requests_per_s),
            ("maxbytes", &mut self.bytes_per_s),
            ("maxstatementms", &mut self.statement_ms),
        ]
    }
}
