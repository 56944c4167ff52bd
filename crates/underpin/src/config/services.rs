//! The settings that services and the host declare, as rows of the table of all settings.

use super::settings::{Kind, SETTINGS, Setting, row};
use crate::services::{ALL, listeners};
use kit::settings::{Configured, Given, Origin};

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

/// What a node is given that has no configuration, as in `underpin dev`.
pub fn unconfigured() -> Configured {
    let unset = Given { value: None, origin: Origin::Default };
    SETTINGS.iter().map(|setting| (setting.full_name.into(), unset.clone())).collect()
}
