//! Compatibility levels and modes. The subject `""` stands for the whole registry.

use super::Registry;
use super::rows::{self, BUCKET};
use crate::error::{Code, Result};
use handle::db::Transaction;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A value that a subject can have, and otherwise inherits from the registry.
pub trait Setting: Copy + Default + Serialize + DeserializeOwned + Send + Sync {
    const PREFIX: &str;
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Level {
    None,
    #[default]
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Mode {
    #[default]
    ReadWrite,
    ReadOnly,
    /// On the registry, it also overrides the modes of subjects.
    #[serde(rename = "READONLY_OVERRIDE")]
    ReadOnlyOverride,
    /// Registrations bring their ids and versions, and are not checked for compatibility.
    Import,
}

impl Setting for Level {
    const PREFIX: &str = "c/";
}

impl Setting for Mode {
    const PREFIX: &str = "m/";
}

impl Level {
    pub fn is_backward(self) -> bool {
        !matches!(self, Level::None | Level::Forward | Level::ForwardTransitive)
    }

    pub fn is_forward(self) -> bool {
        !matches!(self, Level::None | Level::Backward | Level::BackwardTransitive)
    }

    pub fn is_transitive(self) -> bool {
        matches!(self, Level::BackwardTransitive | Level::ForwardTransitive | Level::FullTransitive)
    }
}

impl Registry {
    /// The subject's own value.
    pub async fn own<T: Setting>(&self, subject: &str) -> Result<Option<T>> {
        self.db.transact(|txn| async move { rows::get(&txn, &key::<T>(subject)).await }).await
    }

    /// The value that applies to the subject.
    pub async fn effective<T: Setting>(&self, subject: &str) -> Result<T> {
        self.db.transact(|txn| async move { effective(&txn, subject).await }).await
    }

    /// Sets or removes a level, and returns the previous one.
    pub async fn set_level(&self, subject: &str, level: Option<Level>) -> Result<Option<Level>> {
        self.db
            .transact(|txn| async move {
                writable_mode(&txn, subject).await?;
                replace(&txn, subject, level).await
            })
            .await
    }

    /// Sets or removes a mode, and returns the previous one.
    pub async fn set_mode(
        &self,
        subject: &str,
        mode: Option<Mode>,
        force: bool,
    ) -> Result<Option<Mode>> {
        if mode == Some(Mode::Import)
            && !force
            && self.effective::<Mode>(subject).await? != Mode::Import
        {
            let mut affected = self.subjects(subject).await?;
            affected.retain(|it| subject.is_empty() || it.name == subject);
            if affected.iter().any(|subject| subject.visible(false).next().is_some()) {
                let why = "Cannot import, since there are schemas already; add force=true.";
                return Err(Code::NotPermitted.because(why));
            }
        }
        self.db.transact(|txn| async move { replace(&txn, subject, mode).await }).await
    }
}

pub async fn effective<T: Setting>(txn: &Transaction, subject: &str) -> Result<T> {
    let keys = vec![key::<T>(subject).into(), key::<T>("").into()];
    let first = txn.get_many(&BUCKET, keys).await?.into_iter().flatten().next();
    first.map_or(Ok(T::default()), |value| rows::decode(&value))
}

/// The subject's mode, unless it forbids changes.
pub async fn writable_mode(txn: &Transaction, subject: &str) -> Result<Mode> {
    let mode = effective(txn, subject).await?;
    let overridden = effective::<Mode>(txn, "").await? == Mode::ReadOnlyOverride;
    if overridden || matches!(mode, Mode::ReadOnly | Mode::ReadOnlyOverride) {
        return Err(
            Code::NotPermitted.because(format!("Subject '{subject}' is in read-only mode."))
        );
    }
    Ok(mode)
}

async fn replace<T: Setting>(
    txn: &Transaction,
    subject: &str,
    new: Option<T>,
) -> Result<Option<T>> {
    let key = key::<T>(subject);
    let old = rows::get(txn, &key).await?;
    match new {
        Some(new) => rows::put(txn, &key, &new),
        None if old.is_some() => txn.delete(&BUCKET, key),
        None => {}
    }
    Ok(old)
}

pub fn key<T: Setting>(subject: &str) -> String {
    format!("{}{subject}", T::PREFIX)
}
