//! Scenes and traces as the page reads them.

use crate::scenes::{ALL, Listing, Request, Setting};
use crate::trace::{Chart, Check, Flight, Node, Place, State, Status, Step, Trace, Verdict};
use serde_json::{Value, json};
use std::fmt::Debug;

pub fn scenes() -> Value {
    ALL.into_iter().map(listing).collect()
}

pub fn run(request: &Request, trace: &Trace) -> Value {
    let names = trace.names();
    let place = |it: &Place| json!({"name": it.name, "x": it.x, "y": it.y, "client": it.is_client});
    json!({
        "scene": request.scene.id,
        "seed": request.seed,
        "choices": request.choices,
        "faults": trace.faults.iter().map(|fault| fault.text(&names)).collect::<Value>(),
        "duration": trace.duration,
        "nodes": trace.places.iter().map(place).collect::<Value>(),
        "links": trace.links,
        "legend": trace.legend.iter().map(|(text, tone)| json!([text, word(tone)])).collect::<Value>(),
        "messages": trace.messages.iter().map(message).collect::<Value>(),
        "steps": trace.steps.iter().map(step).collect::<Value>(),
    })
}

fn listing(scene: &Listing) -> Value {
    let setting = |it: &Setting| json!({"name": it.name, "label": it.label, "choices": it.choices, "default": it.default});
    json!({
        "id": scene.id,
        "group": scene.group,
        "title": scene.title,
        "summary": scene.summary,
        "hint": scene.hint,
        "shipped": scene.shipped,
        "model": scene.model,
        "settings": scene.settings.iter().map(setting).collect::<Value>(),
    })
}

fn message(flight: &Flight) -> Value {
    let Flight { from, to, label, tone, sent, arrives, lost } = flight;
    json!({
        "from": from, "to": to, "label": label, "tone": word(tone),
        "sent": sent, "arrives": arrives, "lost": lost,
    })
}

fn step(step: &Step) -> Value {
    json!({
        "at": step.at,
        "node": step.node,
        "text": step.text,
        "weight": word(step.weight),
        "states": step.states.iter().map(state).collect::<Value>(),
        "cuts": step.cuts,
        "checks": step.checks.as_ref().map(|all| all.iter().map(check).collect::<Value>()),
        "charts": step.charts.as_ref().map(|all| all.iter().map(chart).collect::<Value>()),
    })
}

fn state((node, status, state): &(Node, Status, State)) -> Value {
    let cells: Value = state.cells.iter().map(|(text, tone)| json!([text, word(tone)])).collect();
    json!({
        "node": node, "status": word(status), "role": state.role, "tone": word(state.tone),
        "fields": state.fields, "cells": cells, "parent": state.parent,
    })
}

fn check(check: &Check) -> Value {
    match &check.verdict {
        Verdict::Violated(how) => json!({"name": check.name, "verdict": "violated", "how": how}),
        verdict => json!({"name": check.name, "verdict": word(verdict)}),
    }
}

fn chart(chart: &Chart) -> Value {
    match chart {
        Chart::Bars { title, bars } => json!({"kind": "bars", "title": title, "bars": bars}),
        Chart::Dial { title, note, keys, arcs } => {
            json!({"kind": "dial", "title": title, "note": note, "keys": keys, "arcs": arcs})
        }
    }
}

/// The name of an enum's variant in lower case, which the page also uses as a CSS class.
fn word(variant: impl Debug) -> String {
    format!("{variant:?}").to_lowercase()
}
