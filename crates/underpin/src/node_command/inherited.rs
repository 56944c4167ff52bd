//! What a joining node takes over from the configuration of the node that has made its token.

use crate::config::settings::{Kind, SETTINGS};
use crate::config::{Config, Loaded, Value, quoted, scope};
use crate::init::KEY;
use crate::report::Failed;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The settings whose files are copied, each with the name of the copy.
const FILES: [(&str, &str); 3] = [
    ("secrets.key_file", KEY),
    ("auth.zookeeper_users_file", "zookeeper.users"),
    ("tls.client_ca", "client-ca.pem"),
];

/// All that is not about one machine.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Inherited {
    /// The settings that are taken as they are.
    pub values: BTreeMap<&'static str, Value>,
    /// The texts of the files, by their settings.
    pub files: BTreeMap<&'static str, String>,
    /// The audit log. A relative path stands for a file in the data directory.
    pub audit: Option<PathBuf>,
}

impl Inherited {
    /// That of a node.
    pub fn of(loaded: &Loaded, config: &Config) -> Result<Inherited, Failed> {
        let mut values = scope::shared(loaded);
        values.extend(config.password.clone().map(|it| ("auth.password", Value::Secret(it))));
        let client_ca = match loaded.path("tls.client_ca") {
            Some(path) => {
                crate::text::read(&path).map_err(|it| Failed::file("read", &path, &it))?
            }
            None => String::new(),
        };
        let texts =
            [config.security.keys.to_file(), scope::users_file(&config.zookeeper_users), client_ca];
        let files = FILES.iter().map(|it| it.0).zip(texts).filter(|(_, text)| !text.is_empty());
        let audit = config.audit.as_ref().map(|audit| {
            let is_elsewhere = audit.path.is_absolute() && !audit.path.starts_with(&config.data);
            if is_elsewhere { audit.path.clone() } else { file_name(&audit.path).into() }
        });
        Ok(Inherited { values, files: files.collect(), audit })
    }

    /// The names and the texts of the files that the new node gets.
    pub fn copies(&self) -> impl Iterator<Item = (&'static str, &str)> {
        FILES.iter().filter_map(|(setting, name)| Some((*name, self.files.get(setting)?.as_str())))
    }

    /// Adds to a node's own settings, as TOML, those that it lacks. `data` is its data directory.
    pub fn complete(&self, own: &mut BTreeMap<&'static str, String>, data: &Path) {
        let mut values = self.values.clone();
        if own.contains_key("auth.password_file") {
            values.remove("auth.password");
        }
        keep_proxies_of(&mut values, |listener| own.contains_key(listener));
        let copies = FILES.iter().filter(|(setting, _)| self.files.contains_key(setting));
        let audit = self.audit.as_ref().map(|path| {
            // On this machine, its directory may be missing, or another node may write the file.
            let is_free =
                path.is_absolute() && !path.exists() && path.parent().is_some_and(Path::is_dir);
            let path = if is_free { path.clone() } else { data.join(file_name(path)) };
            ("audit.file", quoted(&path.display().to_string()))
        });
        let values = values.iter().map(|(name, value)| (*name, toml(value)));
        for (name, text) in values.chain(copies.map(|it| (it.0, quoted(it.1)))).chain(audit) {
            own.entry(name).or_insert(text);
        }
    }

    /// Its part of a token.
    pub fn to_json(&self) -> Json {
        let values = self.values.iter().map(|(name, value)| match value {
            Value::List(items) => (*name, json!(items)),
            Value::Text(text) | Value::Secret(text) => (*name, json!(text)),
            other => (*name, json!(other.to_string())),
        });
        let audit = self.audit.as_ref().map(|path| path.to_string_lossy());
        json!({"values": Json::from_iter(values), "files": self.files, "audit": audit})
    }

    /// Reads that part. It fails on a setting that this release does not take, and drops none.
    pub fn from_json(json: &Json) -> Option<Inherited> {
        let text = |json: &Json| json.as_str().map(str::to_owned);
        let mut inherited =
            Inherited { audit: text(&json["audit"]).map(Into::into), ..Inherited::default() };
        for (name, value) in json["values"].as_object()? {
            let setting = SETTINGS.iter().find(|it| it.full_name == name)?;
            let value = match setting.kind {
                Kind::Plain(kit::settings::Kind::List(_)) => {
                    Value::List(value.as_array()?.iter().map(text).collect::<Option<_>>()?)
                }
                kind => Value::from_text(kind, value.as_str()?).ok()?,
            };
            inherited.values.insert(setting.full_name, value);
        }
        for (name, content) in json["files"].as_object()? {
            inherited.files.insert(FILES.iter().find(|it| it.0 == name)?.0, text(content)?);
        }
        Some(inherited)
    }
}

impl std::fmt::Debug for Inherited {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.values.keys().chain(self.files.keys())).finish()
    }
}

/// A value as a file has it, even a secret one.
pub fn toml(value: &Value) -> String {
    match value {
        Value::Secret(secret) => quoted(secret),
        value => value.to_string(),
    }
}

fn file_name(path: &Path) -> &Path {
    path.file_name().map_or(path, Path::new)
}

/// Leaves out what `[proxies]` says about listeners that the node does not have.
fn keep_proxies_of(values: &mut BTreeMap<&'static str, Value>, has: impl Fn(&str) -> bool) {
    let mut kept = Vec::new();
    for list in scope::PROXIED {
        if let Some(Value::List(listeners)) = values.get_mut(list) {
            listeners.retain(|it| has(it));
            kept.extend(listeners.iter().map(|it| (list, it.ends_with(".http"))));
        }
    }
    if kept.is_empty() {
        values.remove("proxies.trusted");
    }
    if !kept.contains(&("proxies.forwarded_headers", true)) {
        values.retain(|name, _| !name.starts_with("proxies.user_header"));
    }
}
