//! The services' parts of a backup, as they declare them in [`kit::backup`].

use super::file::{Key, Part};
use base::Bytes;
use base::codec::DecodeError;
use kit::Service;
use kit::backup::{BLOCK_KINDS, Backup, Rows};
use kit::cli::Session;
use kit::cli::report::Failed;

/// The backup hooks of all services, and which of them the user has left out.
#[derive(Debug)]
pub struct Hooks(Vec<Hook>);

#[derive(Debug)]
struct Hook {
    backup: &'static Backup,
    is_wanted: bool,
}

impl Hooks {
    /// The flags that leave out the parts of these services.
    pub fn flags(services: &[Service]) -> Vec<clap::Arg> {
        let flag = |Backup { flag, flag_help, .. }: &Backup| {
            clap::Arg::new(*flag).long(*flag).help(*flag_help).action(clap::ArgAction::SetTrue)
        };
        declared(services).into_iter().map(flag).collect()
    }

    /// Reads those flags.
    pub fn from_flags(services: &[Service], matches: &clap::ArgMatches) -> Hooks {
        let hook =
            |backup: &'static Backup| Hook { backup, is_wanted: !matches.get_flag(backup.flag) };
        Hooks(declared(services).into_iter().map(hook).collect())
    }

    /// Those that are not left out, in the order of their blocks.
    pub(super) fn wanted(&self) -> impl Iterator<Item = &'static Backup> {
        self.0.iter().filter(|hook| hook.is_wanted).map(|hook| hook.backup)
    }

    /// Whether a flag leaves this bucket out.
    pub(super) fn leaves_out(&self, bucket: &str) -> bool {
        self.0.iter().filter(|hook| !hook.is_wanted).any(|hook| {
            matches!(rows(hook.backup, bucket), Some(Rows::Index { .. } | Rows::References { .. }))
        })
    }

    /// What happens to the rows of this bucket, unless they are simply copied.
    pub(super) fn rows(&self, bucket: &str) -> Option<Rows> {
        self.0.iter().find_map(|hook| rows(hook.backup, bucket))
    }

    /// Checks keys of this bucket that a backup has.
    pub(super) fn check_keys(&self, bucket: &str, keys: &[Key]) -> Result<(), Failed> {
        let Some(Rows::Index { check }) = self.rows(bucket) else { return Ok(()) };
        keys.iter().try_for_each(|key| check(&key.key, key.value.clone()))
    }

    /// Lets a service restore the keys that are its business, and returns the others.
    pub(super) fn restore_keys(
        &self,
        session: &dyn Session,
        bucket: &str,
        keys: Vec<Key>,
    ) -> Result<Vec<Key>, Failed> {
        match self.rows(bucket) {
            Some(Rows::Index { .. }) => self.check_keys(bucket, &keys).map(|()| Vec::new()),
            Some(Rows::References { selects, restore }) => {
                let (own, others): (Vec<Key>, _) =
                    keys.into_iter().partition(|it| selects(&it.key));
                let rows: Vec<_> = own.into_iter().map(|key| (key.key, key.value)).collect();
                restore(session, &rows).map(|()| others)
            }
            Some(Rows::AfterBlocks) | None => Ok(keys),
        }
    }

    /// Lets a service check its block, and returns how many bytes of users' data it holds. Any
    /// other part has none.
    pub(super) fn check_block(&self, part: &Part) -> Result<u64, DecodeError> {
        let Part::Service { kind, content } = part else { return Ok(0) };
        let hook = self.of_kind(*kind).ok_or_else(|| DecodeError::unknown("block", *kind))?;
        (hook.backup.check_block)(content.clone())
    }

    /// Lets a service restore a block that has been checked, unless it is left out.
    pub(super) fn restore_block(
        &self,
        session: &dyn Session,
        kind: u8,
        content: Bytes,
    ) -> Result<(), Failed> {
        let wanted = self.of_kind(kind).filter(|hook| hook.is_wanted);
        wanted.map_or(Ok(()), |hook| (hook.backup.restore_block)(session, content))
    }

    /// What the summary of a backup calls the data in blocks of this kind.
    pub(super) fn size_label(&self, kind: u8) -> Option<&'static str> {
        self.of_kind(kind)?.backup.size_label
    }

    fn of_kind(&self, kind: u8) -> Option<&Hook> {
        self.0.iter().find(|hook| hook.backup.block_kind == kind)
    }
}

/// What one service declares about the rows of a bucket.
pub fn rows(backup: &Backup, bucket: &str) -> Option<Rows> {
    backup.buckets.iter().find(|(known, _)| known.name() == bucket).map(|(_, rows)| *rows)
}

/// The declarations, in the order of their blocks.
fn declared(services: &[Service]) -> Vec<&'static Backup> {
    let mut all: Vec<_> = services.iter().filter_map(|service| service.backup).collect();
    all.sort_by_key(|backup| backup.block_kind);
    for (at, Backup { block_kind: kind, .. }) in all.iter().enumerate() {
        assert!(BLOCK_KINDS.contains(kind), "the block kind {kind} belongs to the file format");
        assert!(at == 0 || all[at - 1].block_kind != *kind, "two services have block kind {kind}");
    }
    all
}

#[cfg(test)]
mod tests;
