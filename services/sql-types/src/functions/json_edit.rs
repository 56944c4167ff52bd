//! Functions that return a changed copy of a JSON document.

use super::call::{Call, document};
use super::json::{single_path, with_pairs};
use super::{Definition, MANY, define};
use crate::json::{Leg, find};
use crate::{Error, Json, Result, Value};
use std::mem::replace;
use std::sync::Arc;

pub(super) const FUNCTIONS: &[Definition] = &[
    editor("json_set", |c| edit(c, |json, legs, new| put(json, legs, new, true, true))),
    editor("json_insert", |c| edit(c, |json, legs, new| put(json, legs, new, true, false))),
    editor("json_replace", |c| edit(c, |json, legs, new| put(json, legs, new, false, true))),
    editor("json_array_append", |c| edit(c, append)),
    editor("json_array_insert", |c| edit(c, insert)),
    define("json_remove", (2, MANY), document, remove),
    define("json_merge_preserve,json_merge", (2, MANY), document, |c| merge(c, preserve)),
    define("json_merge_patch", (2, MANY), document, |c| merge(c, patch)),
];

/// A function of a document and pairs of a path and a value.
const fn editor(name: &'static str, body: super::Body) -> Definition {
    define(name, (3, MANY), |b| with_pairs(b, 1), body).taking_null()
}

fn edit(c: &Call, change: fn(&mut Json, &[Leg], Json) -> Result<()>) -> Result<Value> {
    let paths = (1..c.count()).step_by(2);
    if c[0].is_null() || paths.clone().any(|at| c[at].is_null()) {
        return Ok(Value::Null);
    }
    let mut json = Arc::unwrap_or_clone(c.document(0)?);
    for at in paths {
        change(&mut json, &single_path(c, at)?.legs, c.json(at + 1))?;
        json.check_depth()?;
    }
    Ok(json.into())
}

fn put(json: &mut Json, legs: &[Leg], new: Json, adds: bool, replaces: bool) -> Result<()> {
    if let Some(old) = json.find_mut(legs) {
        if replaces {
            *old = new;
        }
    } else if let Some((last, parents)) = legs.split_last().filter(|_| adds) {
        match (last, json.find_mut(parents)) {
            (Leg::Member(name), Some(Json::Object(members))) => {
                let (Ok(at) | Err(at)) = find(members, name);
                members.insert(at, (name.clone(), new));
            }
            (Leg::Item(step), Some(parent)) => {
                let mut items = into_items(replace(parent, Json::Null));
                items.insert(step.index(items.len()).clamp(0, items.len() as i64) as usize, new);
                *parent = Json::Array(items);
            }
            _ => {}
        }
    }
    Ok(())
}

fn append(json: &mut Json, legs: &[Leg], new: Json) -> Result<()> {
    if let Some(found) = json.find_mut(legs) {
        let mut items = into_items(replace(found, Json::Null));
        items.push(new);
        *found = Json::Array(items);
    }
    Ok(())
}

fn insert(json: &mut Json, legs: &[Leg], new: Json) -> Result<()> {
    let Some((Leg::Item(step), parents)) = legs.split_last() else {
        return Err(Error::new(3165, "A path expression is not a path to a cell in an array."));
    };
    if let Some(Json::Array(items)) = json.find_mut(parents) {
        items.insert(step.index(items.len()).clamp(0, items.len() as i64) as usize, new);
    }
    Ok(())
}

fn remove(c: &Call) -> Result<Value> {
    let mut json = Arc::unwrap_or_clone(c.document(0)?);
    for at in 1..c.count() {
        let path = single_path(c, at)?;
        let Some((last, parents)) = path.legs.split_last() else {
            return Err(Error::new(
                3153,
                "The path expression '$' is not allowed in this context.",
            ));
        };
        match (last, json.find_mut(parents)) {
            (Leg::Member(name), Some(Json::Object(members))) => members.retain(|(n, _)| n != name),
            (Leg::Item(step), Some(Json::Array(items))) => {
                if let Some(at) = step.within(items.len()) {
                    items.remove(at);
                }
            }
            _ => {}
        }
    }
    Ok(json.into())
}

fn merge(c: &Call, combine: fn(Json, Json) -> Json) -> Result<Value> {
    let document = |at| c.document(at).map(Arc::unwrap_or_clone);
    let next = |json, at| document(at).map(|next| combine(json, next));
    (1..c.count()).try_fold(document(0)?, next)?.checked()
}

fn preserve(a: Json, b: Json) -> Json {
    match (a, b) {
        (Json::Object(members), Json::Object(others)) => {
            merge_members(members, others, |old, new| {
                Some(match old {
                    Some(old) => preserve(old, new),
                    None => new,
                })
            })
        }
        (a, b) => Json::Array(into_items(a).into_iter().chain(into_items(b)).collect()),
    }
}

/// RFC 7396.
fn patch(target: Json, changes: Json) -> Json {
    let Json::Object(changes) = changes else { return changes };
    let members = if let Json::Object(members) = target { members } else { Vec::new() };
    merge_members(members, changes, |old, new| {
        (new != Json::Null).then(|| patch(old.unwrap_or(Json::Null), new))
    })
}

/// Replaces each member that `others` names with what `combine` returns.
fn merge_members(
    members: Vec<(String, Json)>,
    others: Vec<(String, Json)>,
    combine: fn(Option<Json>, Json) -> Option<Json>,
) -> Json {
    let mut merged: std::collections::BTreeMap<String, Json> = members.into_iter().collect();
    for (name, new) in others {
        if let Some(combined) = combine(merged.remove(&name), new) {
            merged.insert(name, combined);
        }
    }
    Json::object(merged.into_iter().collect())
}

fn into_items(json: Json) -> Vec<Json> {
    if let Json::Array(items) = json { items } else { vec![json] }
}
