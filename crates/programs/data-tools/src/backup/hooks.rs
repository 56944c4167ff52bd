//! The services' parts of a backup, as they declare them in [`kit::backup`] and [`kit::restore`].

use super::file::{Key, Part};
use base::codec::DecodeError;
use kit::Service;
use kit::backup::{BLOCK_KINDS, Backup, Producers, Restorer, Rows};
use kit::cli::Session;
use kit::cli::report::Failed;
use kit::extract::Kind;
use kit::handle::db::Bucket;
use kit::paused::Work;
use kit::restore::{Conflicts, Mixed, Role, Rule, Whole};
use std::collections::{BTreeMap, BTreeSet};

/// The leases of all services' elections. Replacing one would end it while its holder relies on it.
/// The rows below `local/` say what was begun in one cluster, and must not go on in another.
static ELECTIONS: Rule = Rule::Mixed(Mixed {
    bucket: Bucket::system("_elections"),
    role: |key| if key.starts_with(b"local/") { Role::Local } else { Role::IfAbsent },
    conflicts: None,
});

/// The backup hooks of all services, and which of them the user has left out.
#[derive(Debug)]
pub struct Hooks {
    backups: Vec<Hook>,
    /// Those that are not left out.
    rules: Vec<&'static Rule>,
    left_out: Vec<&'static Whole>,
    /// The flag of each [`Whole`], with the name of its service.
    wholes: Vec<(&'static str, &'static str)>,
    producers: Vec<Producers>,
    kinds: Vec<&'static Kind>,
    secrets: Vec<&'static kit::secrets::Row>,
}

#[derive(Debug)]
struct Hook {
    backup: &'static Backup,
    is_wanted: bool,
}

impl Hooks {
    /// The flags that leave out the parts of these services.
    pub fn flags(services: &[Service]) -> Vec<clap::Arg> {
        let of_backups = declared(services).into_iter().map(|it| (it.flag, it.flag_help));
        let of_wholes = rules(services).filter_map(as_whole).map(|it| (it.flag, it.flag_help));
        let flag = |(name, help): (&'static str, &'static str)| {
            clap::Arg::new(name).long(name).help(help).action(clap::ArgAction::SetTrue)
        };
        of_backups.chain(of_wholes).map(flag).collect()
    }

    /// Reads those flags.
    pub fn from_flags(services: &[Service], matches: &clap::ArgMatches) -> Hooks {
        Hooks::new(services, &|flag| matches.get_flag(flag))
    }

    /// The hooks with nothing left out.
    pub fn all(services: &[Service]) -> Hooks {
        Hooks::new(services, &|_| false)
    }

    fn new(services: &[Service], is_set: &dyn Fn(&str) -> bool) -> Hooks {
        let hook = |backup: &'static Backup| Hook { backup, is_wanted: !is_set(backup.flag) };
        let (left_out, rules): (Vec<_>, _) = rules(services)
            .partition(|rule| as_whole(rule).is_some_and(|whole| is_set(whole.flag)));
        let left_out = left_out.into_iter().filter_map(as_whole).collect();
        let backups = declared(services).into_iter().map(hook).collect();
        let producers = services.iter().filter_map(|service| service.producers).collect();
        let kinds = services.iter().filter_map(|service| service.extract).collect();
        let secrets = services.iter().flat_map(|service| service.secrets).collect();
        let wholes_of = |Service { name, restore, .. }: &Service| {
            Vec::from_iter(restore.iter().filter_map(as_whole).map(|whole| (whole.flag, *name)))
        };
        let wholes = services.iter().flat_map(wholes_of).collect();
        Hooks { backups, rules, left_out, wholes, producers, kinds, secrets }
    }

    /// The flags that are set.
    pub(crate) fn set_flags(&self) -> Vec<&'static str> {
        let of_backups = self.backups.iter().filter(|it| !it.is_wanted).map(|it| it.backup.flag);
        of_backups.chain(self.left_out.iter().map(|whole| whole.flag)).collect()
    }

    /// The rows of this bucket that may have a secret, unless it is left out.
    pub(crate) fn secrets_in(&self, bucket: &str) -> Vec<&'static kit::secrets::Row> {
        let rows = self.secrets.iter().filter(|row| row.bucket.name() == bucket);
        rows.filter(|_| !self.leaves_out(bucket)).copied().collect()
    }

    /// What reads the services' producers.
    pub(crate) fn producers(&self) -> Vec<Producers> {
        self.producers.clone()
    }

    /// The services' kinds of things that can be restored alone.
    pub(crate) fn kinds(&self) -> &[&'static Kind] {
        &self.kinds
    }

    /// The flag, if one is set, that leaves things of this kind out.
    pub(crate) fn flag_against(&self, kind: &Kind) -> Option<&'static str> {
        let hook = kind.block_kind.and_then(|kind| self.of_kind(kind));
        let holds = |whole: &&&Whole| kind.buckets.iter().any(|it| includes(whole, it.name()));
        let of_blocks = hook.filter(|hook| !hook.is_wanted).map(|hook| hook.backup.flag);
        of_blocks.or_else(|| Some(self.left_out.iter().find(holds)?.flag))
    }

    /// The service that has blocks of this kind, even if it is left out.
    pub(crate) fn backup(&self, kind: u8) -> Option<&'static Backup> {
        Some(self.of_kind(kind)?.backup)
    }

    /// Whether a bucket has only the leases of elections, which change all the time.
    pub(crate) fn has_only_leases(bucket: &str) -> bool {
        matches!(&ELECTIONS, Rule::Mixed(rule) if rule.bucket.name() == bucket)
    }

    /// The rules for the buckets that are not left out.
    pub(crate) fn rules(&self) -> impl Iterator<Item = &'static Rule> {
        self.rules.iter().copied()
    }

    /// The linked buckets that this one is among.
    pub(crate) fn whole(&self, bucket: &str) -> Option<&'static Whole> {
        self.rules().filter_map(as_whole).find(|whole| includes(whole, bucket))
    }

    /// Whether a restore that has stored the linked rows of these flags has given a service its
    /// numbers. One without linked rows counts as restored.
    pub(crate) fn is_restored(&self, service: &str, linked: &BTreeSet<&str>) -> bool {
        self.wholes.iter().all(|(flag, owner)| *owner != service || linked.contains(flag))
    }

    /// What tells the roles of this bucket's rows, if they can be mixed and are not all data.
    pub(crate) fn role(&self, bucket: &str) -> Option<fn(&[u8]) -> Role> {
        self.rules().find_map(|rule| match rule {
            Rule::Mixed(mixed) if mixed.bucket.name() == bucket => Some(mixed.role),
            _ => None,
        })
    }

    /// What decides about this bucket's rows if the cluster has them in another state.
    pub(crate) fn conflicts(&self, bucket: &str) -> Option<Conflicts> {
        self.rules().find_map(|rule| match rule {
            Rule::Mixed(mixed) if mixed.bucket.name() == bucket => mixed.conflicts,
            _ => None,
        })
    }

    /// The work that rows of this bucket set off, and that is restored paused.
    pub(crate) fn paused_in(&self, bucket: &str) -> impl Iterator<Item = &'static Work> {
        self.rules().filter_map(move |rule| match rule {
            Rule::Paused(work) if work.bucket == bucket => Some(work),
            _ => None,
        })
    }

    /// Those that are not left out, in the order of their blocks.
    pub(crate) fn wanted(&self) -> impl Iterator<Item = &'static Backup> {
        self.backups.iter().filter(|hook| hook.is_wanted).map(|hook| hook.backup)
    }

    /// Whether a flag leaves this bucket out.
    pub(crate) fn leaves_out(&self, bucket: &str) -> bool {
        let needs_blocks = |hook: &Hook| {
            matches!(
                rows(hook.backup, bucket),
                Some(Rows::Index { .. } | Rows::References { .. } | Rows::Positions)
            )
        };
        self.backups.iter().filter(|hook| !hook.is_wanted).any(needs_blocks)
            || self.left_out.iter().any(|whole| includes(whole, bucket))
    }

    /// What happens to the rows of this bucket, unless they are simply copied.
    pub(crate) fn rows(&self, bucket: &str) -> Option<Rows> {
        self.backups.iter().find_map(|hook| rows(hook.backup, bucket))
    }

    /// The service whose blocks the rows of this bucket are positions in.
    pub(crate) fn with_positions_in(&self, bucket: &str) -> Option<&'static Backup> {
        self.wanted().find(|backup| matches!(rows(backup, bucket), Some(Rows::Positions)))
    }

    /// Checks keys of this bucket that a backup has.
    pub(crate) fn check_keys(&self, bucket: &str, keys: &[Key]) -> Result<(), Failed> {
        let Some(Rows::Index { check }) = self.rows(bucket) else { return Ok(()) };
        keys.iter().try_for_each(|key| check(&key.key, key.value.clone()))
    }

    /// Lets a service restore the keys that are its business, and leaves the others in `keys`.
    pub(crate) fn restore_keys(
        &self,
        session: &dyn Session,
        bucket: &str,
        keys: &mut Vec<Key>,
    ) -> Result<(), Failed> {
        match self.rows(bucket) {
            Some(Rows::Index { .. }) => self.check_keys(bucket, &std::mem::take(keys)),
            Some(Rows::References { selects, restore }) => {
                let own = keys.extract_if(.., |it| selects(&it.key));
                restore(session, &Vec::from_iter(own.map(|key| (key.key, key.value))))
            }
            Some(Rows::Positions | Rows::AfterBlocks) | None => Ok(()),
        }
    }

    /// Lets a service check its block, and returns how many bytes of users' data it holds. Any
    /// other part has none.
    pub(crate) fn check_block(&self, part: &Part) -> Result<u64, DecodeError> {
        let Part::Service { kind, content } = part else { return Ok(0) };
        let hook = self.of_kind(*kind).ok_or_else(|| DecodeError::unknown("block", *kind))?;
        (hook.backup.check_block)(content.clone())
    }

    /// What stores the blocks that are not left out, by their kinds.
    pub(crate) fn restorers(&self) -> BTreeMap<u8, Box<dyn Restorer>> {
        self.wanted().map(|backup| (backup.block_kind, (backup.restorer)())).collect()
    }

    /// What the summary of a backup calls the data in blocks of this kind.
    pub(crate) fn size_label(&self, kind: u8) -> Option<&'static str> {
        self.of_kind(kind)?.backup.size_label
    }

    fn of_kind(&self, kind: u8) -> Option<&Hook> {
        self.backups.iter().find(|hook| hook.backup.block_kind == kind)
    }
}

/// What one service declares about the rows of a bucket.
pub fn rows(backup: &Backup, bucket: &str) -> Option<Rows> {
    backup.buckets.iter().find(|(known, _)| known.name() == bucket).map(|(_, rows)| *rows)
}

fn rules(services: &[Service]) -> impl Iterator<Item = &'static Rule> {
    services
        .iter()
        .flat_map(|service| service.restore)
        .chain([&ELECTIONS, &kit::cluster_settings::RESTORE])
}

fn as_whole(rule: &'static Rule) -> Option<&'static Whole> {
    match rule {
        Rule::Whole(whole) => Some(whole),
        Rule::Mixed(_) | Rule::Leftovers(_) | Rule::Paused(_) => None,
    }
}

fn includes(whole: &Whole, bucket: &str) -> bool {
    whole.buckets.iter().any(|known| known.name() == bucket)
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
