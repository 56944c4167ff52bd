//! The settings that services and the host declare: their rows in the table of all settings, and the
//! values that a node gives them.

use super::layers::{Loaded, Origin};
use super::settings::{Kind, SETTINGS, Setting, row};
use super::value::Value;
use crate::services::{ALL, listeners};
use kit::settings::{self, Configured, Given};

/// `listen.NAME` and `tls.NAME` of each listener with their advertised addresses, and then the
/// declared settings. The table is built once and lives as long as the process, so names are leaked.
pub fn settings() -> Vec<Setting> {
    let mut settings = Vec::new();
    for listener in listeners() {
        let (protocol, port) = (listener.protocol, listener.default_port);
        let plain = format!(
            "{protocol} clients connect here (usually port {port}). Off loopback, every client must log in."
        );
        for (section, about) in [("listen", plain), ("tls", format!("{protocol} with TLS."))] {
            let name = format!("{section}.{}", listener.name);
            let advertised = format!("{name}_advertised");
            let about = vec![&*about.leak(), "The port stays closed if this is not set."].leak();
            settings.push(row(name.leak(), Kind::Address, "", about));
            let about = &[
                "The address that the cluster gives to clients of this listener. By default it is",
                "the listener's own; for 0.0.0.0, the host is that of the node's peer address.",
            ];
            settings.push(row(advertised.leak(), Kind::Address, "", about));
        }
    }
    for (section, declared) in host::settings::sections(ALL) {
        settings.extend(declared.iter().map(|it| {
            let name = format!("{section}.{}", it.key).leak();
            Setting { declared: Some(it), ..row(name, Kind::Plain(it.kind), it.default, it.about) }
        }));
    }
    settings
}

/// What a node with this configuration uses where the cluster stores nothing, and shows to
/// administrators. It holds no secret.
pub fn configured(loaded: &Loaded) -> Configured {
    let given = |(value, origin): &(Value, Origin)| Given {
        value: Some(match value {
            Value::Number(number) => settings::Value::Number(*number),
            Value::Text(text) => settings::Value::Text(text.clone()),
            Value::List(items) => settings::Value::List(items.clone()),
            other => other.to_string().replace('"', "").as_str().into(),
        }),
        origin: match origin {
            Origin::Default | Origin::Derived(_) => settings::Origin::Default,
            Origin::File(_) => settings::Origin::File,
            Origin::Variable(_) => settings::Origin::Environment,
            Origin::Flag(_) => settings::Origin::Flag,
        },
    };
    let all =
        loaded.settings().map(|(it, value)| (it.full_name.into(), value.map_or(UNSET, given)));
    all.collect()
}

/// The same for a node of `underpin dev`, which has no configuration.
pub fn unconfigured() -> Configured {
    SETTINGS.iter().map(|setting| (setting.full_name.into(), UNSET)).collect()
}

const UNSET: Given = Given { value: None, origin: settings::Origin::Default };
