//! Stores what a standby gets only at its promotion.
//!
//! That is what would act by itself or admit clients: the tree, the limits of caches and the users. It
//! is also what the next point may still take back, and what has numbers that clients have seen.

use super::cluster::Promotion;
use super::follower::Follower;
use super::plan::{Step, settled};
use crate::archive::catalog::Name;
use crate::archive::restore::PointSource;
use crate::archive::store::State;
use crate::backup::counters::Reopening;
use crate::backup::file::Part;
use crate::backup::refusals::Refusals;
use crate::backup::rows::SystemBuckets;
use crate::backup::secrets::Secrets;
use crate::backup::target::{Item, Source, backup_name};
use crate::backup::{claim, functions, now_ms, resume, settings, tree, tree_restore, users};
use base::Bytes;
use client::Client;
use cmdline::Done;
use kit::cli::report::{Exit, Failed, say};
use kit::restore::{Rule, UNFINISHED};

pub fn last_point(follower: &mut Follower) -> Result<State, Failed> {
    let none = || Failed::new(Exit::Conflict, "the standby has no whole point");
    follower.point()?.cloned().ok_or_else(none)
}

/// Everything but the user who runs the command. It can be repeated.
pub fn store_rest(follower: &mut Follower, margin: u64, refused: &mut Refusals) -> Done {
    let state = last_point(follower)?;
    state.point.warn();
    store_bookkeeping(follower, &state)?;
    let mut writer = follower.writer(&state.point);
    for (name, stream) in &state.catalog {
        let segments = &stream.segments[settled(stream).len()..];
        if let (Name::Series { kind, name }, [_, ..]) = (name, segments) {
            let step = Step::Append { kind: *kind, series: name, note: &stream.note, segments };
            writer.run(&step, &mut || Ok(()))?;
        }
    }
    if follower.record.promotion == Some(Promotion::Drill) {
        pause_work(follower, &state)?;
    }
    let mut client = Client::new(follower.options.clone());
    let (mut namespaces, mut nodes) = (Vec::new(), Vec::new());
    let mut source = PointSource::new(follower.archive, &state, follower.hooks);
    while let Some(part) = source.next(&|item| matches!(item, Item::Settings | Item::Rest))? {
        match part {
            Part::Library(library) => functions::load(&mut client, library, true)?,
            Part::Namespace(namespace) => namespaces.push(namespace),
            Part::Nodes(some) => nodes.extend(some),
            Part::Settings(saved) => settings::load(&mut client, &saved, None)?,
            _ => {}
        }
    }
    let lead_ms = follower.record.lead_ms.max(state.point.ended_ms.saturating_sub(now_ms()));
    let reopening = Reopening { margin, lead_ms, with_tree: true, is_into_origin: false };
    reopening.raise_in_core(follower.options, namespaces, refused)?;
    let tree = tree::Access::over_http(follower.options).open()?;
    nodes.sort_by(|a, b| a.path.cmp(&b.path));
    let name = backup_name(&state.point.cluster, state.point.ended_ms);
    tree_restore::restore(tree, &name, &nodes, true)?.denied.map_or(Ok(()), Err)?;
    store_users(follower, &state, false)
}

/// Ends the promotion of a cluster that is open. The last user may take this command's rights away.
pub fn conclude(follower: &mut Follower, flags: &str) -> Done {
    let (state, advice) = (last_point(follower)?, resume::advice(follower.options, flags)?);
    follower.journal.remove()?;
    store_users(follower, &state, true)?;
    advice.iter().for_each(|line| say(line));
    Ok(())
}

fn store_bookkeeping(follower: &Follower, state: &State) -> Done {
    let (buckets, mut writer) =
        (SystemBuckets::list(follower.options)?, follower.writer(&state.point));
    for rule in follower.hooks.rules() {
        let Rule::Whole(whole) = rule else { continue };
        let (name, what) = (whole.buckets[0].name(), whole.what);
        let rows = writer.waiting(name)?;
        if rows.iter().any(|(key, _)| key == UNFINISHED) {
            let what =
                format!("the point was made during a restore, and has only some of the {what}");
            return Err(
                Failed::new(Exit::No, what).help("restore an earlier point into a new cluster")
            );
        }
        if let Some(mut client) = buckets.open(name)
            && buckets.have_linked(whole)?
        {
            claim::hand_over(&mut client, whole, &rows)?;
        }
    }
    Ok(())
}

fn pause_work(follower: &Follower, state: &State) -> Done {
    let Follower { archive, hooks, options, .. } = follower;
    let name_of = |number| {
        let bucket = state.point.buckets.iter().find(|it| it.number == number)?;
        hooks.paused_in(&bucket.name).next().map(|_| &bucket.name)
    };
    let mut source = PointSource::new(archive, state, hooks);
    while let Some(part) =
        source.next(&|item| matches!(item, Item::Keys(it) if name_of(it).is_some()))?
    {
        if let Part::Keys { database, keys } = part
            && let Some(name) = name_of(database)
        {
            resume::pause(options, hooks, name, &keys)?;
        }
    }
    Ok(())
}

/// Stores the user who runs the command, or all others. Clients have the primary's credentials, so its
/// users replace those of the same names.
fn store_users(follower: &Follower, state: &State, is_own: bool) -> Done {
    let (own, mut lines) = (follower.options.user.as_deref(), Vec::<Bytes>::new());
    let mut source = PointSource::new(follower.archive, state, follower.hooks);
    while let Some(mut part) = source.next(&|item| matches!(item, Item::Rest))? {
        if follower.without_secrets {
            Secrets::new(follower.hooks, true).remove_from(&mut part);
        }
        if let Part::Users(some) = part {
            lines.extend(some);
        }
    }
    let name = own.map_or(state::users::DEFAULT, str::as_bytes);
    lines.retain(|line| state::users::words(line).get(1).is_none_or(|it| (*it == name) == is_own));
    users::load(&mut Client::new(follower.options.clone()), &lines, own, true)
}
