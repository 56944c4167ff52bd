//! The defaults that are stricter than those of the previous release, for `underpin config check`.
//!
//! They can lock out clients that an unchanged file used to admit. Each is named only if it applies to
//! the file, and a file that makes the choice itself gets no warning.

use super::{Config, Loaded};

/// A warning for each such default that this configuration takes.
pub fn changed_defaults(loaded: &Loaded, config: &Config) -> Vec<String> {
    let only_has_password = config.password.is_some() && !config.login_required;
    let is_http_reached = loaded.is_reached("listen.http") || loaded.is_reached("tls.http");
    let changes = [
        (
            loaded.is_default("sql.account_hosts"),
            "an SQL account such as 'app'@'localhost' can now log in only from its host",
            "`sql.account_hosts` to \"ignore\"",
            "set it to \"enforce\"",
        ),
        (
            loaded.is_default("auth.metrics"),
            "/metrics now needs a login wherever data does, and the rule %S~monitor:metrics:*",
            "`auth.metrics` to \"open\"",
            "set it to \"login\"",
        ),
        (
            only_has_password && !config.zookeeper_open_to_anyone,
            "ZooKeeper clients must now log in, because `auth.password` is set",
            "`listen.zookeeper_open_to` to \"anyone\"",
            "set `auth.login` to \"required\"",
        ),
        (
            loaded.is_default("auth.ids")
                && (only_has_password || is_http_reached && !config.login_required),
            "IDs over HTTP now need a login, like other data",
            "`auth.ids` to \"open\", but only for the new binary, since 0.4.0 refuses that setting",
            "set it to \"login\"",
        ),
    ];
    let warning = |(_, change, keep, accept): (bool, &str, &str, &str)| {
        format!(
            "a default has changed since 0.4.0: {change}\n  help   to keep the old behaviour, set \
             {keep}; to accept the new one, {accept}"
        )
    };
    changes.into_iter().filter(|(applies, ..)| *applies).map(warning).collect()
}
