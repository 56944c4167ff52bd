//! Reads the files of `underpin apply`, and reports all that is wrong with them at once.

use super::text::title;
use crate::config::not_toml;
use crate::report::{Exit, Failed};
use kit::apply::{KeyKind, Section, Sections, Settings};
use kit::cli::spelling::advice;
use serde_json::Value;
use std::path::{Path, PathBuf};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// The files' items with their values in the form of their sections. Null means that a key must not
/// be set.
pub fn read(paths: &[PathBuf], sections: &[&dyn Section]) -> Result<Sections, Failed> {
    let (mut wanted, mut problems) = (Sections::new(), Vec::new());
    for path in paths {
        let unreadable = |error| Failed { exit: Exit::Usage, ..Failed::file("read", path, &error) };
        let text = crate::text::read(path).map_err(unreadable)?;
        let name = path.display().to_string();
        let root =
            DeTable::parse(&text).map_err(|it| Failed::config(&[not_toml(&name, &text, &it)]))?;
        let mut file = File { path, text: &text, problems: Vec::new() };
        if root.get_ref().is_empty() {
            problems
                .push(format!("{name} declares nothing; `underpin apply --print` shows the form"));
        }
        file.sections(root.get_ref(), sections, &mut wanted);
        file.problems.sort();
        problems.extend(file.problems.iter().map(|(line, what)| format!("{name}:{line}: {what}")));
    }
    if problems.is_empty() { Ok(wanted) } else { Err(Failed::config(&problems)) }
}

struct File<'a> {
    path: &'a Path,
    text: &'a str,
    /// Each with its line. They do not quote the line, which may hold a password by mistake.
    problems: Vec<(usize, String)>,
}

impl File<'_> {
    fn sections(&mut self, root: &DeTable, sections: &[&dyn Section], wanted: &mut Sections) {
        let names = Vec::from_iter(sections.iter().map(|section| section.name()));
        for (key, value) in root {
            let word = key.get_ref();
            match (sections.iter().find(|it| it.name() == word), value.get_ref()) {
                (None, _) => {
                    self.refuse(key, format!("unknown section `{word}`; {}", advice(word, &names)))
                }
                (Some(section), DeValue::Table(items)) => self.items(*section, items, wanted),
                _ => self.refuse(key, format!("expected tables such as [{word}.NAME]")),
            }
        }
    }

    fn items(&mut self, section: &dyn Section, items: &DeTable, wanted: &mut Sections) {
        let known = wanted.entry(section.name()).or_default();
        for (key, value) in items {
            let (name, mut settings) = (key.get_ref(), Settings::new());
            let title = title(section, name);
            match (section.check_name(name), value.get_ref()) {
                (Err(why), _) => self.refuse(key, format!("{title}: {why}")),
                (Ok(()), DeValue::Table(table)) => {
                    self.settings((section, name), "", table, &mut settings)
                }
                _ => self.refuse(key, format!("expected a table, [{title}]")),
            }
            if known.insert(name.to_string(), settings).is_some() {
                self.refuse(key, format!("{title} is in an earlier file too"));
            }
        }
    }

    /// Descends into tables until their keys, joined by dots, are one of the section's.
    fn settings(
        &mut self,
        item @ (section, name): (&dyn Section, &str),
        prefix: &str,
        table: &DeTable,
        settings: &mut Settings,
    ) {
        let (keys, title) = (section.keys(), title(section, name));
        for (place, value) in table {
            let key = format!("{prefix}{}", place.get_ref());
            let read = match (keys.iter().find(|it| it.0 == key), value.get_ref()) {
                (Some(_), _) if settings.contains_key(&key) => Err("it is given twice".into()),
                (Some((_, KeyKind::Secret)), value) => json(value).and_then(|it| self.secrets(it)),
                (Some(_), value) => json(value),
                (None, DeValue::Table(inner)) if !inner.is_empty() => {
                    self.settings(item, &format!("{key}."), inner, settings);
                    continue;
                }
                (None, value) => Err(unknown(&key, value, &keys)),
            };
            match read.and_then(|value| section.normalize(name, &key, &value)) {
                Ok(value) => drop(settings.insert(key, value)),
                Err(why) => self.refuse(place, format!("{title}: {key}: {why}")),
            }
        }
    }

    /// Replaces each `{ env = NAME }` and `{ file = PATH }` by its text.
    fn secrets(&self, value: Value) -> Result<Value, String> {
        let source = |key: &str| value.as_object().filter(|it| it.len() == 1)?.get(key)?.as_str();
        let (secret, origin) = if let Some(name) = source("env") {
            (std::env::var(name).map_err(|why| why.to_string()), format!("the variable {name}"))
        } else if let Some(path) = source("file") {
            let path = self.path.with_file_name("").join(path);
            (crate::text::read(&path).map_err(|why| why.to_string()), path.display().to_string())
        } else {
            return match value {
                Value::Array(list) => list.into_iter().map(|it| self.secrets(it)).collect(),
                Value::Object(named) => {
                    named.into_iter().map(|(key, it)| Ok((key, self.secrets(it)?))).collect()
                }
                _ => Err("a secret must not be in this file; write { env = \"NAME\" } or \
                          { file = \"PATH\" }"
                    .into()),
            };
        };
        match secret.as_ref().map(|secret| secret.trim_end_matches(['\r', '\n'])) {
            Err(why) => Err(format!("cannot read {origin}: {why}")),
            Ok("") => Err(format!("{origin} is empty")),
            Ok(secret) => Ok(secret.into()),
        }
    }

    fn refuse<T>(&mut self, place: &Spanned<T>, what: String) {
        self.problems.push((1 + self.text[..place.span().start].matches('\n').count(), what));
    }
}

fn unknown(key: &str, value: &DeValue, keys: &[(&str, KeyKind)]) -> String {
    let names = Vec::from_iter(keys.iter().map(|it| it.0));
    // `[topics.shop.orders]` is the topic `shop` with the key `orders`.
    if value.is_table() || key.split_once('.').is_some_and(|(_, rest)| names.contains(&rest)) {
        return "unknown key; a name with dots needs quotes".into();
    }
    format!("unknown key; {}", advice(key, &names))
}

fn json(value: &DeValue) -> Result<Value, String> {
    match value {
        DeValue::String(text) => Ok(text.to_string().into()),
        DeValue::Boolean(truth) => Ok((*truth).into()),
        DeValue::Datetime(time) => Ok(time.to_string().into()),
        DeValue::Integer(number) => {
            let parsed = i64::from_str_radix(number.as_str(), number.radix());
            parsed.map(Value::from).map_err(|why| why.to_string())
        }
        DeValue::Float(number) => {
            let finite = number.as_str().parse::<f64>().ok().filter(|it| it.is_finite());
            finite.map(Value::from).ok_or_else(|| "expected a finite number".into())
        }
        DeValue::Array(list) => list.iter().map(|it| json(it.get_ref())).collect(),
        DeValue::Table(table) => table
            .iter()
            .map(|(key, it)| Ok((key.get_ref().to_string(), json(it.get_ref())?)))
            .collect(),
    }
}
