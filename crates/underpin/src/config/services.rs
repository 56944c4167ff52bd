//! The settings that services declare, as rows of the table of all settings.

use super::settings::{Kind, Setting};
use super::value::Value;
use crate::services::{ALL, listeners};
use kit::{SettingKind, Settings};
use std::collections::BTreeMap;

/// `listen.NAME` and `tls.NAME` of each listener with their advertised addresses, and then
/// each service's own section.
pub fn settings() -> Vec<Setting> {
    let mut settings = Vec::new();
    for listener in listeners() {
        let (protocol, port) = (listener.protocol, listener.default_port);
        let plain = format!(
            "{protocol} clients connect here (usually port {port}). Off loopback, every client must log in."
        );
        for (section, about) in [("listen", plain), ("tls", format!("{protocol} with TLS."))] {
            let about = vec![&*about.leak(), "The port stays closed if this is not set."].leak();
            settings.push(row(section, listener.name, Kind::Address, "", about));
            let about = &[
                "The address that the cluster gives to clients of this listener. By default it is",
                "the listener's own; for 0.0.0.0, the host is that of the node's peer address.",
            ];
            let key = format!("{}_advertised", listener.name).leak();
            settings.push(row(section, key, Kind::Address, "", about));
        }
    }
    for service in ALL {
        let rows = service.settings.iter();
        settings
            .extend(rows.map(|it| row(service.name, it.key, kind(it.kind), it.default, it.about)));
    }
    settings
}

/// The values of each service's settings. `value` finds one by its full name.
pub fn values(value: impl Fn(&str) -> Option<Value>) -> BTreeMap<&'static str, Settings> {
    collect(|service, setting| value(&format!("{service}.{}", setting.key)))
}

/// The values that they have in `underpin dev`.
pub fn dev_values() -> BTreeMap<&'static str, Settings> {
    collect(|_, setting| {
        let value = Value::from_text(kind(setting.kind), setting.dev.unwrap_or(setting.default));
        Some(value.unwrap_or_else(|why| panic!("the default of `{}`: {why}", setting.key)))
    })
}

fn collect(
    value: impl Fn(&str, &kit::Setting) -> Option<Value>,
) -> BTreeMap<&'static str, Settings> {
    let of_service = |service: &kit::Service| {
        let mut values = Settings::default();
        for setting in service.settings {
            match value(service.name, setting) {
                Some(Value::Number(number)) => drop(values.numbers.insert(setting.key, number)),
                Some(Value::Text(word)) => drop(values.choices.insert(setting.key, word)),
                Some(Value::List(items)) => drop(values.lists.insert(setting.key, items)),
                // Only a list may be without a value.
                _ => drop(values.lists.insert(setting.key, Vec::new())),
            }
        }
        (service.name, values)
    };
    ALL.iter().map(of_service).collect()
}

/// The table is built once and lives as long as the process, so its names are leaked.
fn row(
    section: &'static str,
    key: &'static str,
    kind: Kind,
    default: &'static str,
    about: &'static [&'static str],
) -> Setting {
    Setting { full_name: format!("{section}.{key}").leak(), section, key, kind, default, about }
}

fn kind(kind: SettingKind) -> Kind {
    match kind {
        SettingKind::Number(min, max) => Kind::Number(min, max),
        SettingKind::Bytes(min, max) => Kind::Bytes(min, max),
        SettingKind::Choice(words) => Kind::Choice(words),
        SettingKind::List(check) => Kind::List(check),
    }
}
