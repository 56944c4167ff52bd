//! The changes to a JSON document that MySQL logs with `binlog_row_value_options=PARTIAL_JSON`.

use super::{Decoded, ReadExt, json, text};
use base::codec::{DecodeError, Reader};
use bytes::Bytes;
use sql_types::{Error, Json, Result};

/// One change at one path.
#[derive(Debug)]
pub struct JsonEdit {
    path: String,
    operation: Operation,
}

#[derive(Debug)]
enum Operation {
    Replace(Json),
    Insert(Json),
    Remove,
}

/// One step of a path.
enum Leg {
    Member(String),
    FromStart(usize),
    FromLast(usize),
}

impl JsonEdit {
    pub(super) fn read_all(bytes: Bytes) -> Decoded<Vec<JsonEdit>> {
        let (mut input, mut edits) = (Reader::new(bytes), Vec::new());
        while input.left() > 0 {
            let (code, path) = (input.u8()?, text(&input.packed_bytes()?));
            let operation = match code {
                0 => Operation::Replace(json::decode(input.packed_bytes()?)?),
                1 => Operation::Insert(json::decode(input.packed_bytes()?)?),
                2 => Operation::Remove,
                other => return Err(DecodeError::unknown("change of a JSON document", other)),
            };
            edits.push(JsonEdit { path, operation });
        }
        Ok(edits)
    }

    /// Fails if the document lacks the place that the source has changed.
    pub fn apply(&self, document: &mut Json) -> Result<()> {
        let path = &self.path;
        self.try_apply(document)
            .ok_or_else(|| Error::new(3648, format!("the JSON document here has no {path:.200}")))
    }

    fn try_apply(&self, mut place: &mut Json) -> Option<()> {
        let mut legs = parse_path(&self.path)?;
        let last = if let Operation::Replace(_) = self.operation { None } else { legs.pop() };
        for leg in &legs {
            let at = leg.position_in(place)?;
            place = match place {
                Json::Object(members) => &mut members[at].1,
                Json::Array(items) => &mut items[at],
                _ => return None,
            };
        }
        let at = last.as_ref().and_then(|leg| leg.position_in(place));
        match (&self.operation, place, last) {
            (Operation::Replace(value), place, _) => *place = value.clone(),
            (Operation::Remove, Json::Object(members), _) => drop(members.remove(at?)),
            (Operation::Remove, Json::Array(items), _) => drop(items.remove(at?)),
            (Operation::Insert(value), Json::Object(members), Some(Leg::Member(name))) => {
                members.push((name, value.clone()));
                let Json::Object(sorted) = Json::object(std::mem::take(members)) else {
                    return None;
                };
                *members = sorted;
            }
            (Operation::Insert(value), Json::Array(items), Some(Leg::FromStart(_))) => {
                items.insert(at.unwrap_or(items.len()), value.clone());
            }
            (Operation::Insert(value), Json::Array(items), Some(Leg::FromLast(_))) => {
                items.insert(at.unwrap_or(0), value.clone());
            }
            _ => return None,
        }
        Some(())
    }
}

impl Leg {
    fn position_in(&self, container: &Json) -> Option<usize> {
        match (self, container) {
            (Leg::Member(name), Json::Object(members)) => {
                members.iter().position(|(known, _)| known == name)
            }
            (Leg::FromStart(at), Json::Array(items)) => (*at < items.len()).then_some(*at),
            (Leg::FromLast(back), Json::Array(items)) => {
                items.len().checked_sub(1)?.checked_sub(*back)
            }
            _ => None,
        }
    }
}

/// Reads a path as MySQL prints it.
fn parse_path(path: &str) -> Option<Vec<Leg>> {
    let (mut rest, mut legs) = (path.strip_prefix('$')?, Vec::new());
    while !rest.is_empty() {
        let leg;
        (leg, rest) = if let Some(inner) = rest.strip_prefix('[') {
            let (index, after) = inner.split_once(']')?;
            let leg = match index.strip_prefix("last") {
                Some("") => Leg::FromLast(0),
                Some(back) => Leg::FromLast(back.strip_prefix('-')?.parse().ok()?),
                None => Leg::FromStart(index.parse().ok()?),
            };
            (leg, after)
        } else if rest.starts_with(".\"") {
            let mut strings = serde_json::Deserializer::from_str(&rest[1..]).into_iter();
            (Leg::Member(strings.next()?.ok()?), &rest[1 + strings.byte_offset()..])
        } else {
            let name = rest.strip_prefix('.')?;
            let (name, after) = name.split_at(name.find(['.', '[']).unwrap_or(name.len()));
            (Leg::Member(name.into()), after)
        };
        legs.push(leg);
    }
    Some(legs)
}
