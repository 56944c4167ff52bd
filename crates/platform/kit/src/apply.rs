//! A service's part of `underpin apply`, which makes a cluster match a file.
//!
//! A file has [sections](Section) of named items, and an item has settings:
//!
//! ```toml
//! [topics.orders]
//! partitions = 3
//! retention.ms = "7d"
//! ```
//!
//! A section reads its items from the cluster, and brings the file's values into the same form. The
//! binary compares the two, checks all [changes](Change), prints them, and then has each one made.

use crate::cli::Remote;
use crate::cli::report::Failed;
use crate::cli::units::parse_size;
use serde_json::Value;
use std::collections::BTreeMap;

/// An item's values by their keys, which may contain dots. A key that is not set is missing.
pub type Settings = BTreeMap<String, Value>;
/// Items by their names.
pub type Items = BTreeMap<String, Settings>;
/// The items of each section, by its name.
pub type Sections = BTreeMap<&'static str, Items>;

/// One kind of items, such as topics. Errors that are texts say what was seen and expected; the
/// binary adds the item, the key and the line.
pub trait Section: Sync + std::fmt::Debug {
    /// Its name in the file.
    fn name(&self) -> &'static str;

    /// The keys of its items, in the order in which they are printed. None begins another.
    fn keys(&self) -> Vec<(&'static str, KeyKind)>;

    /// Checks an item's name.
    fn check_name(&self, name: &str) -> Result<(), String>;

    /// Checks a value of the item `name`, and returns it as [`read`](Section::read) would. Null
    /// means that the key must not be set.
    fn normalize(&self, name: &str, key: &str, value: &Value) -> Result<Value, String>;

    /// The cluster's items. If only some are `wanted`, the others' settings may be left out.
    fn read(&self, remote: &dyn Remote, wanted: Option<&Items>) -> Result<Items, Failed>;

    /// Checks that a change can be made. `after` is the cluster once all changes are made.
    fn check(&self, _change: &Change, _after: &Sections) -> Result<(), String> {
        Ok(())
    }

    /// Makes a change.
    fn write(&self, remote: &dyn Remote, change: &Change) -> Result<(), Failed>;

    /// Whether its items hold data. If not, `--prune` removes those that the file does not have.
    fn holds_data(&self) -> bool {
        true
    }
}

/// How a key is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyKind {
    /// `--prune` removes it if the file does not name it.
    Prunable,
    /// It is never removed, because it always has a value, or because that could delete data.
    Kept,
    /// It counts only when the item is created.
    Initial,
    /// Its texts come from the environment or from files. It is never printed or removed. `read`
    /// returns the wanted value if the cluster has that, and otherwise any other.
    Secret,
}

/// What must happen to one item.
#[derive(Clone, PartialEq)]
#[expect(missing_debug_implementations, reason = "it holds passwords")]
pub struct Change {
    /// The item's name.
    pub name: String,
    /// Its settings now, unless it is to be created.
    pub before: Option<Settings>,
    /// All its settings afterwards, unless it is to be removed.
    pub after: Option<Settings>,
}

impl Change {
    /// A key's value now, or null.
    pub fn old(&self, key: &str) -> &Value {
        self.before.as_ref().and_then(|it| it.get(key)).unwrap_or(&Value::Null)
    }

    /// A key's value afterwards, or null.
    pub fn value(&self, key: &str) -> &Value {
        self.after.as_ref().and_then(|it| it.get(key)).unwrap_or(&Value::Null)
    }

    /// A key's value afterwards, if that differs.
    pub fn changed(&self, key: &str) -> Option<&Value> {
        Some(self.value(key)).filter(|value| *value != self.old(key))
    }
}

/// Settings from their keys and values. Null values are left out.
pub fn settings<K: Into<String>>(pairs: impl IntoIterator<Item = (K, Value)>) -> Settings {
    pairs.into_iter().filter(|it| !it.1.is_null()).map(|(key, value)| (key.into(), value)).collect()
}

/// The error for a value of the wrong form.
pub fn expected(value: &Value, what: &str) -> String {
    format!("got {value}, expected {what}")
}

/// Reads `true` or `false`.
pub fn boolean(value: &Value) -> Result<bool, String> {
    value.as_bool().ok_or_else(|| expected(value, "true or false"))
}

/// Reads a number of bytes, or a size such as `"10GiB"`.
pub fn bytes(value: &Value) -> Result<u64, String> {
    let bytes = value.as_u64().or_else(|| parse_size(value.as_str()?));
    let bytes = bytes.filter(|bytes| i64::try_from(*bytes).is_ok());
    bytes.ok_or_else(|| expected(value, "a size such as \"10GiB\""))
}

/// A size in the largest unit that divides it, which [`bytes`] reads back.
pub fn size(bytes: u64) -> Value {
    let units = [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
    match units.into_iter().find(|(_, unit)| bytes > 0 && bytes.is_multiple_of(*unit)) {
        Some((name, unit)) => format!("{}{name}", bytes / unit).into(),
        None => bytes.into(),
    }
}
