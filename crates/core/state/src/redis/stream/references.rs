//! Deleting entries with regard to the groups that refer to them: XDELEX and XACKDEL of Redis 8.2,
//! and the same options of XADD and XTRIM.

use super::{Id, Stream, of_group};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::redis::args::{at_least, is};
use crate::redis::collection::Side::First;
use crate::redis::errors::SYNTAX;
use crate::redis::{Call, CommandResult};
use base::Bytes;

const NOT_FOUND: i64 = -1;
const DELETED: i64 = 1;
const STILL_NEEDED: i64 = 2;

/// What becomes of an entry that groups still refer to.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum References {
    /// KEEPREF: it is deleted, and stays pending.
    #[default]
    Keep,
    /// DELREF: it is deleted, and is pending no more.
    Delete,
    /// ACKED: it stays until every group has read and acknowledged it.
    Respect,
}

impl References {
    pub(super) fn of_option(word: &[u8]) -> Option<References> {
        use References::{Delete, Keep, Respect};
        let options = [("keepref", Keep), ("delref", Delete), ("acked", Respect)];
        options.into_iter().find_map(|(name, option)| is(word, name).then_some(option))
    }
}

impl Stream {
    /// Deals with the groups' references to an entry, and returns whether it may be deleted.
    pub(super) fn release(
        &mut self,
        on: &mut Call,
        id: Id,
        how: References,
    ) -> Result<bool, CommandError> {
        if how == References::Keep {
            return Ok(true);
        }
        for (group, record) in self.records(on, b"G")? {
            if how == References::Delete {
                self.acknowledge(on, &group, id)?;
            } else if of_group(record).last < id || self.pending(on, &group, id)?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn delete(&mut self, on: &mut Call, id: Id, how: References) -> Result<i64, CommandError> {
        if !self.release(on, id, how)? {
            return Ok(STILL_NEEDED);
        }
        let (at, Some(_)) = self.of.find(on, First, &id.name())? else { return Ok(NOT_FOUND) };
        self.of.remove(on, First, at)?;
        self.deleted = self.deleted.max(id);
        Ok(DELETED)
    }
}

/// `[KEEPREF|DELREF|ACKED] IDS count id [id ...]`, the option before or after the ids.
fn options(mut args: &[Bytes]) -> Result<(References, Vec<Id>), CommandError> {
    let (mut how, mut ids) = (None, None);
    while let [word, rest @ ..] = args {
        args = rest;
        if let (None, Some(option)) = (how, References::of_option(word)) {
            how = Some(option);
        } else if let (true, [count, rest @ ..]) = (is(word, "ids"), rest) {
            let count = at_least(count, 1, "ERR Number of IDs must be a positive integer")?;
            let wrong = "ERR The `numids` parameter must match the number of arguments";
            let (listed, rest) = rest.split_at_checked(count as usize).ok_or(wrong)?;
            (ids, args) = (Some(listed), rest);
        } else {
            return Err(SYNTAX);
        }
    }
    let ids = ids.ok_or("ERR IDS option is required")?.iter().map(|id| Id::parse(id, 0));
    Ok((how.unwrap_or_default(), ids.collect::<Result<_, _>>()?))
}

/// XDELEX key [option] IDS count id ..., and XACKDEL key group [option] IDS count id ...
pub(in crate::redis) fn xdelex(on: &mut Call) -> CommandResult {
    let group = (on.name == "xackdel").then(|| &on.args[2]);
    let (how, ids) = options(&on.args[2 + usize::from(group.is_some())..])?;
    let mut stream = on.stream(&on.args[1])?;
    let mut answers = Vec::with_capacity(ids.len());
    for id in ids {
        answers.push(Answer::Integer(match group {
            None => stream.delete(on, id, how)?,
            // An entry that was pending counts as deleted even if it was gone before.
            Some(group) if stream.acknowledge(on, group, id)? => {
                stream.delete(on, id, how)?.max(DELETED)
            }
            Some(_) => NOT_FOUND,
        }));
    }
    if stream.exists {
        on.executor.name_events(&["xdel"]);
        on.keep_stream(&on.args[1], stream);
    }
    Ok(Answer::List(answers))
}
