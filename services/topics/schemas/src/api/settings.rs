//! `/config` and `/mode`.

use super::{CONFIGURE, Call, READ, Reply};
use crate::error::{Code, Result};
use crate::registry::{Level, Mode, Setting};
use axum::http::Method;
use serde_json::json;

pub async fn level(call: Call) -> Result<Reply> {
    let registry = &call.node.registry;
    let level: Level = match call.method {
        Method::PUT => {
            let subject = call.subject(&CONFIGURE)?;
            check_names(&call, "compatibility", Code::InvalidLevel)?;
            let mut keys = ["compatibility", "compatibilityLevel"].into_iter();
            let Some(key) = keys.find(|key| !call.body[key].is_null()) else {
                // As in Confluent's registry, what is not given stays as it is.
                return Ok(Reply(call.body.as_object().cloned().unwrap_or_default().into()));
            };
            let level = given(&call, key, Code::InvalidLevel)?;
            registry.set_level(subject, Some(level)).await?;
            return Ok(Reply(json!({"compatibility": level})));
        }
        Method::DELETE => {
            let subject = call.subject(&CONFIGURE)?;
            or_default(subject, registry.set_level(subject, None).await?, Code::NoSubject)?
        }
        _ => current(&call, Code::NoLevel).await?,
    };
    Ok(Reply(json!({"compatibilityLevel": level})))
}

pub async fn mode(call: Call) -> Result<Reply> {
    let registry = &call.node.registry;
    let mode: Mode = match call.method {
        Method::PUT => {
            let subject = call.subject(&CONFIGURE)?;
            check_names(&call, "mode", Code::InvalidMode)?;
            let mode = given(&call, "mode", Code::InvalidMode)?;
            registry.set_mode(subject, Some(mode), call.flag("force")).await?;
            mode
        }
        Method::DELETE => {
            let subject = call.subject(&CONFIGURE)?;
            or_default(subject, registry.set_mode(subject, None, true).await?, Code::NoSubject)?
        }
        _ => current(&call, Code::NoMode).await?,
    };
    Ok(Reply(json!({"mode": mode})))
}

/// Every user may read the registry's own settings.
async fn current<T: Setting>(call: &Call, missing: Code) -> Result<T> {
    let subject = if call.path.is_empty() { "" } else { call.subject(&READ)? };
    match call.flag("defaultToGlobal") {
        true => call.node.registry.effective(subject).await,
        false => or_default(subject, call.node.registry.own(subject).await?, missing),
    }
}

fn or_default<T: Setting>(subject: &str, value: Option<T>, missing: Code) -> Result<T> {
    let value = value.or(subject.is_empty().then(T::default));
    value.ok_or_else(|| missing.because(format!("Subject '{subject}' has no setting of its own.")))
}

fn check_names(call: &Call, key: &str, invalid: Code) -> Result<()> {
    // Every lookup is normalized already.
    let is_known = |name: &str| name == key || name == "normalize" || name == "compatibilityLevel";
    let mut entries = call.body.as_object().into_iter().flatten();
    if let Some((name, _)) = entries.find(|(name, value)| !is_known(name) && !value.is_null()) {
        return Err(invalid.because(format!("The setting {name} is not supported.")));
    }
    Ok(())
}

fn given<T: Setting>(call: &Call, key: &str, invalid: Code) -> Result<T> {
    let word = call.body[key].as_str().unwrap_or_default().to_uppercase();
    serde_json::from_value(word.into())
        .map_err(|why| invalid.because(format!("Invalid {key}: {why}")))
}
