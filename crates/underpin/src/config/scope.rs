//! Which settings a joining node takes over, and which the status compares between the nodes.

use super::layers::{Loaded, Origin};
use super::settings::{Kind, SETTINGS, Setting};
use super::value::Value;
use host::differences::{Compared, UNSET};
use std::collections::BTreeMap;

/// The settings that depend on a machine, besides its addresses and files.
const OF_MACHINE: [&str; 16] = [
    "node.id",
    "peer_tls.mode",
    "limits.client_bytes_max",
    "limits.request_memory_bytes",
    "limits.io_threads",
    "storage.memory_bytes",
    "storage.memtable_bytes",
    "storage.row_cache_bytes",
    "storage.block_cache_bytes",
    "storage.capacity_bytes",
    "files.disks",
    "files.draining_disks",
    "sql.row_cache_bytes",
    "sql.range_cache_bytes",
    "cluster.id",
    "cluster.peers",
];

/// The undeclared settings in which nodes must not differ. A declaration says that itself.
const COMPARED: [&str; 12] = [
    "auth.login",
    "listen.zookeeper_open_to",
    "secrets.key_file",
    "peer_tls.mode",
    "tls.client_ca",
    "tls.client_user",
    "audit.file",
    "proxies.user_header",
    "proxies.user_header_from",
    "zookeeper.words",
    "raft.support_ms",
    "raft.reads",
];

/// Each of these is compared only between the nodes that have one of the settings beside it.
const CONDITIONS: [(&str, &[&str]); 6] = [
    ("listen.zookeeper_open_to", &["auth.password", "auth.password_file"]),
    ("tls.client_ca", &["tls.certificate"]),
    ("tls.client_user", &["tls.certificate"]),
    ("audit.key_writes", &["audit.file"]),
    ("audit.service_writes", &["audit.file"]),
    ("kafka.open_to_anyone_as", &["listen.kafka", "tls.kafka"]),
];

/// The lists that name the listeners behind proxies.
pub const PROXIED: [&str; 2] = ["proxies.proxy_protocol", "proxies.forwarded_headers"];

/// The values that a joining node takes over as they are. A new setting is among them unless it is
/// listed as a machine's.
pub fn shared(loaded: &Loaded) -> BTreeMap<&'static str, Value> {
    let is_shared = |setting: &Setting| {
        !matches!(setting.kind, Kind::Address | Kind::Path)
            && !OF_MACHINE.contains(&setting.full_name)
    };
    let given = loaded.settings().filter_map(|(setting, value)| match value? {
        (_, Origin::Default | Origin::Derived(_)) => None,
        (value, _) => is_shared(setting).then(|| (setting.full_name, value.clone())),
    });
    given.collect()
}

/// What the status compares between the nodes. The last two arguments may have come from files.
pub fn compared(
    loaded: &Loaded,
    password: Option<&str>,
    zookeeper_users: &BTreeMap<String, String>,
) -> Compared {
    let set =
        loaded.settings().filter_map(|(setting, it)| Some((setting.full_name, (setting, &it?.0))));
    let set: BTreeMap<&str, (&Setting, &Value)> = set.collect();
    let show = |name: &str| match set.get(name) {
        Some((Setting { kind: Kind::Path, .. }, _)) => "set".to_owned(),
        Some((_, Value::List(items))) if items.is_empty() => UNSET.to_owned(),
        Some((_, Value::List(items))) => {
            let mut items = items.clone();
            items.sort();
            Value::List(items).to_string()
        }
        Some((_, value)) => value.to_string(),
        None => UNSET.to_owned(),
    };
    let mut compared = Compared::default();
    let applies = |name: &&str| {
        let needs = CONDITIONS.iter().filter(|(of, _)| of == name);
        needs.into_iter().all(|(_, any)| any.iter().any(|it| set.contains_key(it)))
    };
    compared.shown.extend(COMPARED.into_iter().filter(applies).map(|it| (it.to_owned(), show(it))));
    let declared = SETTINGS.iter().filter(|it| it.declared.is_some_and(|it| !it.may_differ));
    compared.declared = declared.map(|it| it.full_name).filter(applies).collect();
    for listener in set.keys().filter(|name| super::proxies::check_listener(name).is_ok()) {
        let names_it = |list: &&str| matches!(set.get(list), Some((_, Value::List(items))) if items.iter().any(|it| it == listener));
        let lists = Vec::from_iter(PROXIED.into_iter().filter(names_it)).join(" and ");
        let value = match lists.is_empty() {
            true => "none".to_owned(),
            false => format!("{lists} from {}", show("proxies.trusted")),
        };
        compared.shown.insert(format!("the proxies of {listener}"), value);
    }
    let zookeeper_super = match set.get("auth.zookeeper_super") {
        Some((_, Value::Secret(digest))) => Some(digest.clone()),
        _ => None,
    };
    let users = (!zookeeper_users.is_empty()).then(|| users_file(zookeeper_users));
    for (name, secret) in [
        ("auth.password", password.map(str::to_owned)),
        ("auth.zookeeper_super", zookeeper_super),
        ("auth.zookeeper_users_file", users),
    ] {
        match secret {
            Some(secret) => compared.secret.insert(name.to_owned(), secret),
            None => compared.shown.insert(name.to_owned(), UNSET.to_owned()),
        };
    }
    compared
}

/// The text of `auth.zookeeper_users_file` with these names and passwords.
pub fn users_file(users: &BTreeMap<String, String>) -> String {
    users.iter().flat_map(|(name, password)| [name, ":", password, "\n"]).collect()
}

#[cfg(test)]
#[test]
fn the_lists_name_settings_that_exist() {
    let conditions = CONDITIONS.iter().flat_map(|(name, needs)| needs.iter().chain([name]));
    for name in conditions.chain(&COMPARED).chain(&OF_MACHINE).chain(&PROXIED) {
        assert!(SETTINGS.iter().any(|it| it.full_name == *name), "{name}");
    }
}
