//! The global variables that are views of the cluster's settings, such as
//! `binlog_expire_logs_seconds`. A setting names its variable as an [alias](kit::settings::Alias).

use kit::cluster_settings::{self, Change};
use kit::settings::{self, Protocol};
use kit::{Caller, Context};
use sql_types::{Error, Level, Result, Value};

/// The variables that show a key of the node's configuration without being declared with it.
const OF_NODE: [(&str, &str); 2] = [("datadir", "node.data"), ("port", "listen.mysql")];

/// The value of such a variable.
pub fn read(context: &Context, name: &str) -> Option<Value> {
    let (entry, alias) = context.settings().aliased(Protocol::Mysql, name)?;
    let text = alias.show(entry.value.as_ref()?);
    Some(text.parse().map_or_else(|_| text.into(), Value::UInt))
}

/// Whether SET GLOBAL of this variable changes a setting of the cluster.
pub fn is_stored(context: &Context, name: &str) -> bool {
    let found = context.settings().aliased(Protocol::Mysql, name);
    found.is_some_and(|(entry, _)| entry.scope() != settings::Scope::Node)
}

/// The message for a variable that cannot be set, with the key of the configuration if it has one.
pub fn read_only(context: &Context, name: &str) -> String {
    let declared = context.settings().aliased(Protocol::Mysql, name).map(|(entry, _)| entry.name);
    let other = || OF_NODE.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
    let message = format!("Variable '{name}' is a read only variable");
    match declared.or_else(other) {
        Some(key) => format!("{message}: {}", cluster_settings::Error::NeedsRestart(key)),
        None => message,
    }
}

/// Checks a new value of a [stored](is_stored) variable. `None` is DEFAULT, which removes the stored
/// value. A value that the setting can only come near gets a warning.
pub fn check(
    context: &Context,
    name: &str,
    value: Option<&Value>,
    cx: &mut sql_types::Context,
) -> Result<Change> {
    let found = context.settings().aliased(Protocol::Mysql, name);
    let (entry, alias) = found.expect("the variable is a setting");
    let text = match value {
        None => None,
        Some(Value::Int(number)) => Some(number.to_string()),
        Some(Value::UInt(number)) => Some(number.to_string()),
        Some(other) => {
            let wrong =
                || Error::new(1232, format!("Incorrect argument type to variable '{name}'"));
            Some(other.as_str().ok_or_else(wrong)?.to_owned())
        }
    };
    let change = Change::of_alias(&entry, alias, text.as_deref()).map_err(error)?;
    if let Some((asked, taken)) = text.zip(change.value().map(|value| alias.show(value)))
        && asked != taken
    {
        let key = entry.name;
        let message = format!("{name} is {taken} instead of {asked}, because it shows `{key}`");
        cx.record(Level::Warning, Error::new(1292, message));
    }
    Ok(change)
}

/// Stores the changes in the cluster.
pub async fn store(context: &Context, caller: Option<&Caller>, changes: &[Change]) -> Result<()> {
    cluster_settings::change(context, caller, changes).await.map(drop).map_err(error)
}

fn error(error: cluster_settings::Error) -> Error {
    let code = match error {
        cluster_settings::Error::Invalid(_) => 1231,
        cluster_settings::Error::NeedsRestart(_) | cluster_settings::Error::NotFinalized => 1238,
        cluster_settings::Error::Closed => 1290,
        cluster_settings::Error::Database(_) => 1105,
    };
    Error::new(code, error.to_string())
}
