//! The cluster's settings in the file of `underpin apply`. An item is a section of the configuration:
//!
//! ```toml
//! [settings.sql]
//! binlog_retention_hours = 24
//! ```

use crate::config::settings::{SETTINGS, sections};
use crate::report::Failed;
use crate::status::list;
use kit::apply::{Change, Items, KeyKind, Section};
use kit::cli::Remote;
use kit::cli::spelling::advice;
use kit::cluster_settings::{BUCKET, Error, PATH};
use kit::settings::Scope;
use serde_json::Value;
use std::collections::BTreeSet;

#[derive(Debug)]
pub struct ClusterSettings;

impl Section for ClusterSettings {
    fn name(&self) -> &'static str {
        "settings"
    }

    /// A reset could shorten a retention, and so delete data.
    fn keys(&self) -> Vec<(&'static str, KeyKind)> {
        let keys = BTreeSet::from_iter(SETTINGS.iter().map(|setting| setting.key));
        keys.into_iter().map(|key| (key, KeyKind::Kept)).collect()
    }

    fn check_name(&self, name: &str) -> Result<(), String> {
        match sections().contains(&name) {
            true => Ok(()),
            false => Err(format!("there is no such section; {}", advice(name, &sections()))),
        }
    }

    fn normalize(&self, name: &str, key: &str, value: &Value) -> Result<Value, String> {
        let of_section = || SETTINGS.iter().filter(|setting| setting.section == name);
        let Some(setting) = of_section().find(|setting| setting.key == key) else {
            let keys = Vec::from_iter(of_section().map(|setting| setting.key));
            return Err(format!("unknown key; {}", advice(key, &keys)));
        };
        match setting.declared.filter(|declared| declared.scope != Scope::Node) {
            Some(declared) => declared.kind.read(value).map(|value| value.to_json()),
            None => Err(Error::NeedsRestart(setting.full_name.into()).to_string()),
        }
    }

    fn read(&self, remote: &dyn Remote, wanted: Option<&Items>) -> Result<Items, Failed> {
        let named = wanted.into_iter().flatten().map(|(name, _)| (name.clone(), <_>::default()));
        let mut items = Items::from_iter(named);
        if wanted.is_none() && !remote.has_bucket(&BUCKET)? {
            return Ok(items);
        }
        let answer = crate::config_command::stored::ask(remote, "GET", None)?;
        for setting in list(&answer["settings"]).iter().filter(|it| !it["stored"].is_null()) {
            if let Some((section, key)) = setting["name"].as_str().and_then(|it| it.split_once('.'))
            {
                items
                    .entry(section.into())
                    .or_default()
                    .insert(key.into(), setting["stored"].clone());
            }
        }
        Ok(items)
    }

    fn write(&self, remote: &dyn Remote, change: &Change) -> Result<(), Failed> {
        let changed =
            change.after.iter().flatten().filter(|(key, _)| change.changed(key).is_some());
        let values = changed.map(|(key, value)| (format!("{}.{key}", change.name), value.clone()));
        remote.http("POST", PATH, Some(&values.collect()))?.json().map(drop)
    }
}
