//! Compares what files want with what a cluster has, without I/O.

use super::text::title;
use kit::apply::{Change, KeyKind, Section, Sections, Settings};
use serde_json::Value;

/// The change of one item.
pub struct Step<'a> {
    pub section: &'a dyn Section,
    pub change: Change,
}

impl Step<'_> {
    /// The item as the file names it.
    pub fn title(&self) -> String {
        title(self.section, &self.change.name)
    }
}

/// The changes, in the order in which they are to be made. `own` is the user who makes them.
pub fn steps<'a>(
    sections: &[&'a dyn Section],
    (wanted, found): (&Sections, &Sections),
    prune: bool,
    own: &str,
) -> Vec<Step<'a>> {
    let mut steps = Vec::new();
    for &section in sections.iter().filter(|section| wanted.contains_key(section.name())) {
        let (wanted, found) = (&wanted[section.name()], &found[section.name()]);
        let is_user = |name: &str, user: &str| section.name() == super::users::NAME && name == user;
        let is_extra = |name: &&String| {
            prune
                && !section.holds_data()
                && !wanted.contains_key(*name)
                && !is_user(name, own)
                && !is_user(name, "default")
        };
        // Removals come first, since another user may take over an access key.
        let mut names = Vec::from_iter(found.keys().filter(is_extra).chain(wanted.keys()));
        names.sort_by_key(|name| is_user(name, own));
        for name in names {
            let before = found.get(name).cloned();
            let after = wanted.get(name).map(|it| merged(section, before.as_ref(), it, prune));
            if before != after {
                steps.push(Step { section, change: Change { name: name.clone(), before, after } });
            }
        }
    }
    steps
}

/// Why some of the steps cannot be made in this cluster.
pub fn problems(steps: &[Step], mut cluster: Sections) -> Vec<String> {
    for Step { section, change } in steps {
        let items = cluster.entry(section.name()).or_default();
        match &change.after {
            Some(after) => items.insert(change.name.clone(), after.clone()),
            None => items.remove(&change.name),
        };
    }
    let problem = |step: &Step| {
        let why = step.section.check(&step.change, &cluster).err()?;
        Some(format!("{}: {why}", step.title()))
    };
    steps.iter().filter_map(problem).collect()
}

/// An item's settings once the wanted ones are in force.
fn merged(
    section: &dyn Section,
    old: Option<&Settings>,
    wanted: &Settings,
    prune: bool,
) -> Settings {
    let value = |(key, kind): (&'static str, KeyKind)| {
        let known = old.and_then(|old| old.get(key));
        let value = match kind {
            KeyKind::Initial if old.is_some() => known,
            KeyKind::Prunable if prune => wanted.get(key),
            _ => wanted.get(key).or(known),
        };
        (key, value.cloned().unwrap_or(Value::Null))
    };
    kit::apply::settings(section.keys().into_iter().map(value))
}
