//! Functions that return a changed copy of a JSON document.

use super::call::{Call, document};
use super::json::{single_path, with_pairs};
use super::{Definition, MANY, define};
use crate::json::{DEPTH_MAX, Leg, Step, find, name_order};
use crate::work::spend;
use crate::{Error, Json, Result, Value};
use std::mem::replace;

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
    let mut json = c.own_document(0)?;
    let mut depth_max = json.depth();
    for at in paths {
        let (legs, new) = (single_path(c, at)?.legs, c.json(at + 1)?);
        // A change can also wrap what was there in an array.
        depth_max = depth_max.max(legs.len() + new.depth()) + 1;
        change(&mut json, &legs, new)?;
        if depth_max > DEPTH_MAX {
            json.check_depth()?;
            depth_max = json.depth();
        }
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
                spend(size_of_val(&members[at..]) / 8)?;
                members.insert(at, (name.clone(), new));
            }
            (Leg::Item(step), Some(parent)) => {
                let mut items = into_items(replace(parent, Json::Null));
                insert_item(&mut items, *step, new)?;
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
        insert_item(items, *step, new)?;
    }
    Ok(())
}

fn insert_item(items: &mut Vec<Json>, step: Step, new: Json) -> Result<()> {
    let at = step.index(items.len()).clamp(0, items.len() as i64) as usize;
    spend(size_of_val(&items[at..]) / 8).map(|()| items.insert(at, new))
}

fn remove(c: &Call) -> Result<Value> {
    let mut json = c.own_document(0)?;
    for at in 1..c.count() {
        let path = single_path(c, at)?;
        let Some((last, parents)) = path.legs.split_last() else {
            return Err(Error::new(
                3153,
                "The path expression '$' is not allowed in this context.",
            ));
        };
        match (last, json.find_mut(parents)) {
            (Leg::Member(name), Some(Json::Object(members))) => {
                if let Ok(at) = find(members, name) {
                    spend(size_of_val(&members[at..]) / 8)?;
                    members.remove(at);
                }
            }
            (Leg::Item(step), Some(Json::Array(items))) => {
                if let Some(at) = step.within(items.len()) {
                    spend(size_of_val(&items[at..]) / 8)?;
                    items.remove(at);
                }
            }
            _ => {}
        }
    }
    Ok(json.into())
}

fn merge(c: &Call, combine: fn(Json, Json) -> Result<Json>) -> Result<Value> {
    let add = |json, at| combine(json, c.own_document(at)?);
    (1..c.count()).try_fold(c.own_document(0)?, add)?.checked()
}

fn preserve(a: Json, b: Json) -> Result<Json> {
    match (a, b) {
        (Json::Object(members), Json::Object(others)) => {
            merge_members(members, others, |old, new| match old {
                Some(old) => preserve(old, new).map(Some),
                None => Ok(Some(new)),
            })
        }
        (a, b) => {
            let mut items = into_items(a);
            items.extend(into_items(b));
            Ok(Json::Array(items))
        }
    }
}

/// RFC 7396.
fn patch(target: Json, changes: Json) -> Result<Json> {
    let Json::Object(changes) = changes else { return Ok(changes) };
    let members = if let Json::Object(members) = target { members } else { Vec::new() };
    merge_members(members, changes, |old, new| {
        (new != Json::Null).then(|| patch(old.unwrap_or(Json::Null), new)).transpose()
    })
}

/// Replaces each member that `others` names with what `combine` returns. Both lists are sorted.
fn merge_members(
    members: Vec<(String, Json)>,
    others: Vec<(String, Json)>,
    combine: fn(Option<Json>, Json) -> Result<Option<Json>>,
) -> Result<Json> {
    spend(20 * members.len())?;
    let mut merged = Vec::with_capacity(members.len() + others.len());
    let mut members = members.into_iter().peekable();
    for (name, new) in others {
        spend(20)?;
        while let Some(earlier) = members.next_if(|(own, _)| name_order(own, &name).is_lt()) {
            merged.push(earlier);
        }
        let old = members.next_if(|(own, _)| *own == name).map(|(_, old)| old);
        merged.extend(combine(old, new)?.map(|combined| (name, combined)));
    }
    merged.extend(members);
    Ok(Json::Object(merged))
}

fn into_items(json: Json) -> Vec<Json> {
    if let Json::Array(items) = json { items } else { vec![json] }
}
