//! The values that are in force on one node.

use super::alias::{Alias, Protocol};
use super::declaration::{Kind, Scope, Setting};
use super::value::Value;
use handle::Live;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use tokio::sync::{Mutex, watch};

/// A section's name and its settings.
pub type Section = (&'static str, &'static [Setting]);

/// What a node was started with, by full names such as `sql.query_memory`. A name without a
/// declaration counts as a setting of the node.
pub type Configured = BTreeMap<String, Given>;

/// One value of a node's configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Given {
    /// The value, unless the setting is not set.
    pub value: Option<Value>,
    /// Where it comes from.
    pub origin: Origin,
}

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Nobody has set it.
    Default,
    /// The node's file.
    File,
    /// An environment variable of the node.
    Environment,
    /// The cluster's store.
    Cluster,
    /// The node's flag `--set`.
    Flag,
}

/// The cluster's stored values as JSON, by their full names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// Those that backups carry. They may have come from another cluster.
    pub restorable: BTreeMap<String, String>,
    /// Those that an administrator has given to this cluster, and that no restore carries.
    pub local: BTreeMap<String, String>,
}

/// A setting as it is on one node.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Its full name.
    pub name: String,
    /// Its declaration. Addresses, paths and other keys that only the binary reads have none.
    pub setting: Option<&'static Setting>,
    /// The value in force, unless it is not set.
    pub value: Option<Value>,
    /// Where that comes from.
    pub origin: Origin,
    /// The stored value, if it is in force or a flag overrides it.
    pub stored: Option<Value>,
    /// Why the node ignores a stored value.
    pub ignored: Option<String>,
}

/// A node's settings, seen from one section. It is cheap to clone, and clones see the same changes.
///
/// Asking for a key that the section has not declared with that kind is a bug, and panics.
#[derive(Clone)]
pub struct Settings {
    table: Arc<Table>,
    section: &'static str,
}

struct Table {
    /// Without stored values, in the order of sections and keys.
    own: Arc<[Entry]>,
    current: watch::Sender<(Stored, Arc<[Entry]>)>,
    generation: AtomicU64,
    is_read: AtomicBool,
    /// Held from a read of the store until its values are in force, so that older ones cannot follow.
    reading: Mutex<()>,
}

impl Origin {
    /// Its name in commands and in the HTTP API.
    pub fn name(self) -> &'static str {
        match self {
            Origin::Default => "default",
            Origin::File => "file",
            Origin::Environment => "environment",
            Origin::Cluster => "cluster",
            Origin::Flag => "flag",
        }
    }
}

impl Settings {
    /// The settings of a node for which nothing is stored. What is not configured has its default.
    pub fn new(
        sections: impl IntoIterator<Item = Section>,
        mut configured: Configured,
        is_dev: bool,
    ) -> Settings {
        let mut own = Vec::new();
        for (section, settings) in sections {
            for setting in settings {
                let name = format!("{section}.{}", setting.key);
                let given = configured.remove(&name).filter(|it| it.value.is_some());
                let given = given.unwrap_or_else(|| default(setting, is_dev));
                own.push(Entry::new(name, Some(setting), given));
            }
        }
        own.extend(configured.into_iter().map(|(name, given)| Entry::new(name, None, given)));
        own.sort_by(|one, other| one.parts().cmp(&other.parts()));
        let own: Arc<[Entry]> = own.into();
        let table = Table {
            current: watch::Sender::new((Stored::default(), Arc::clone(&own))),
            own,
            generation: AtomicU64::new(1),
            is_read: AtomicBool::new(true),
            reading: Mutex::default(),
        };
        Settings { table: Arc::new(table), section: "" }
    }

    /// The same node's settings, seen from another section.
    #[must_use]
    pub fn section(&self, section: &'static str) -> Settings {
        Settings { table: Arc::clone(&self.table), section }
    }

    /// A number or a size.
    pub fn number(&self, key: &str) -> u64 {
        self.read(key, |value| match value {
            Value::Number(number) => Some(*number),
            _ => None,
        })
    }

    /// A text, or the word that was chosen.
    pub fn text(&self, key: &str) -> String {
        self.read(key, |value| match value {
            Value::Text(text) => Some(text.clone()),
            _ => None,
        })
    }

    /// Whether this word was chosen.
    pub fn is(&self, key: &str, word: &str) -> bool {
        self.read(key, |value| match value {
            Value::Text(text) => Some(text == word),
            _ => None,
        })
    }

    /// A list.
    pub fn list(&self, key: &str) -> Vec<String> {
        self.read(key, |value| match value {
            Value::List(items) => Some(items.clone()),
            _ => None,
        })
    }

    /// Whether there is such a key, with a value that somebody has set.
    pub fn is_set(&self, key: &str) -> bool {
        self.with_entry(key, |entry| entry.origin != Origin::Default).unwrap_or(false)
    }

    /// A value that is computed from the settings whenever it is used.
    pub fn live<T>(&self, compute: impl Fn(&Settings) -> T + Send + Sync + 'static) -> Live<T> {
        let settings = self.clone();
        Live::new(move || compute(&settings))
    }

    /// Returns when the settings meet a condition.
    pub async fn until(&self, condition: impl Fn(&Settings) -> bool) {
        let mut changes = self.table.current.subscribe();
        while !condition(self) && changes.changed().await.is_ok() {}
    }

    /// A number that grows with each change of the stored values. It is never 0.
    pub fn generation(&self) -> u64 {
        self.table.generation.load(SeqCst)
    }

    /// Whether the node has read the stored values since it started. Until then it uses those that
    /// it had when it stopped, which are no ground for deleting data.
    pub fn are_read(&self) -> bool {
        self.table.is_read.load(SeqCst)
    }

    /// The settings of all sections, ordered by name.
    pub fn all(&self) -> Arc<[Entry]> {
        Arc::clone(&self.table.current.borrow().1)
    }

    /// The setting of any section that has this name in a protocol.
    pub fn aliased(&self, protocol: Protocol, name: &str) -> Option<(Entry, &'static Alias)> {
        self.all().iter().find_map(|entry| {
            let alias = entry.aliases(protocol).find(|it| it.name.eq_ignore_ascii_case(name))?;
            Some((entry.clone(), alias))
        })
    }

    /// The stored values, as they were last read.
    pub fn stored(&self) -> Stored {
        self.table.current.borrow().0.clone()
    }

    /// Begins with the values that were stored when the node last ran. Only the node calls this.
    pub fn assume(&self, stored: Stored) {
        self.table.is_read.store(false, SeqCst);
        self.replace(stored);
    }

    /// Puts the values that `read` returns in force.
    pub(crate) async fn load<E>(
        &self,
        read: impl Future<Output = Result<Stored, E>>,
    ) -> Result<(), E> {
        let _alone = self.table.reading.lock().await;
        self.replace(read.await?);
        self.table.is_read.store(true, SeqCst);
        Ok(())
    }

    fn replace(&self, stored: Stored) {
        self.table.current.send_if_modified(|current| {
            let is_new = current.0 != stored;
            if is_new {
                let entries = self.table.own.iter().map(|own| own.with(&stored)).collect();
                *current = (stored, entries);
                self.table.generation.fetch_add(1, SeqCst);
            }
            is_new
        });
    }

    fn with_entry<T>(&self, key: &str, look: impl FnOnce(&Entry) -> T) -> Option<T> {
        let current = self.table.current.borrow();
        let at = current.1.binary_search_by(|it| it.parts().cmp(&(self.section, key))).ok()?;
        Some(look(&current.1[at]))
    }

    fn read<T>(&self, key: &str, take: impl FnOnce(&Value) -> Option<T>) -> T {
        let found = self.with_entry(key, |entry| take(entry.value.as_ref()?)).flatten();
        found.unwrap_or_else(|| panic!("{}.{key} is no setting of this kind", self.section))
    }
}

impl Default for Settings {
    fn default() -> Settings {
        Settings::new([], Configured::new(), false)
    }
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Settings").field("section", &self.section).finish_non_exhaustive()
    }
}

impl Entry {
    fn new(name: String, setting: Option<&'static Setting>, given: Given) -> Entry {
        let Given { value, origin } = given;
        Entry { name, setting, value, origin, stored: None, ignored: None }
    }

    /// Where its value is kept.
    pub fn scope(&self) -> Scope {
        self.setting.map_or(Scope::Node, |setting| setting.scope)
    }

    /// Its names in a protocol.
    pub fn aliases(&self, protocol: Protocol) -> impl Iterator<Item = &'static Alias> + use<> {
        let all = self.setting.map_or(&[][..], |setting| setting.aliases);
        all.iter().filter(move |alias| alias.protocol == protocol)
    }

    /// Its section and its key.
    fn parts(&self) -> (&str, &str) {
        self.name.split_once('.').unwrap_or(("", &self.name))
    }

    /// What becomes of the node's own entry, given the stored values.
    fn with(&self, stored: &Stored) -> Entry {
        match self.stored_value(stored) {
            Ok(None) => self.clone(),
            Err(why) => Entry { ignored: Some(why), ..self.clone() },
            Ok(stored) if self.origin == Origin::Flag => Entry { stored, ..self.clone() },
            Ok(stored) => {
                Entry { value: stored.clone(), origin: Origin::Cluster, stored, ..self.clone() }
            }
        }
    }

    fn stored_value(&self, stored: &Stored) -> Result<Option<Value>, String> {
        let Some(setting) = self.setting else { return Ok(None) };
        let (local, restorable) = (stored.local.get(&self.name), stored.restorable.get(&self.name));
        let text = match setting.scope {
            Scope::Cluster => restorable,
            Scope::Protective => local.or(restorable),
            Scope::NeverRestored => local,
            Scope::Node => None,
        };
        let Some(text) = text else { return Ok(None) };
        let value = serde_json::from_str(text).ok().and_then(|it| setting.kind.read(&it).ok());
        let value = value.ok_or("the stored value is not valid in this release")?;
        let weakens = |own| !setting.kind.is_as_strict(&value, own);
        let is_restored = setting.scope == Scope::Protective && local.is_none();
        if is_restored && self.value.as_ref().is_some_and(weakens) {
            return Err("the restored value is less strict than the node's own".into());
        }
        Ok(Some(value))
    }
}

/// A number without a default is derived by the node, or is not set.
fn default(setting: &Setting, is_dev: bool) -> Given {
    let text = setting.dev.filter(|_| is_dev).unwrap_or(setting.default);
    let is_unset = text.is_empty() && matches!(setting.kind, Kind::Number(..) | Kind::Bytes(..));
    let value = (!is_unset).then(|| {
        let parsed = setting.kind.parse(text);
        parsed.unwrap_or_else(|why| panic!("the default of `{}`: {why}", setting.key))
    });
    Given { value, origin: Origin::Default }
}
