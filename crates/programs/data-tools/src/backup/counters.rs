//! Raises the counters whose numbers clients may have seen since a backup or a point was made.
//!
//! A restore and a promotion take the same two steps. [`Reopening::raise_in_core`] comes before the
//! tree is stored, so that its znodes get the new zxids. [`raise_in_services`] comes when the services
//! have all their rows, and runs [their hooks](kit::Context::at_reopening) on a node. Both can be
//! repeated.

use super::clock::{self, now_ms};
use super::file::{Ids, Namespace};
use super::refusals::Refusals;
use super::{ids, tree};
use client::{Client, Command, Error, Options};
use cmdline::Done;
use cmdline::session::Session;
use kit::cli::Session as _;
use kit::cli::report::{Exit, Failed, say};
use kit::cli::units::duration;
use kit::standby::{PATH, State};
use serde_json::json;
use std::time::Duration;

const MARGIN: u64 = 1_000_000;
/// As in ZooKeeper, the upper half of a zxid is an epoch. It counts the seconds since 2020.
const ZXID_START_MS: u64 = 1_577_836_800_000;
/// The services' hooks visit every table and topic.
const HOOKS_MAX: Duration = Duration::from_secs(600);
/// A backup that lies further in the future was made under a wrong clock.
const LEAD_MS_MAX: u64 = 600_000;

/// The flag `--margin`.
#[derive(Clone, Copy, Debug, clap::Args)]
#[group(skip)]
pub struct Margin {
    /// How many numbers are skipped in each range of IDs, AUTO_INCREMENT column and Kafka's producer
    /// ids, because clients may have seen them [default: 1000000, or 0 for the promotion of a switchover]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(..=1 << 40))]
    margin: Option<u64>,
}

impl Margin {
    /// The margin if writes may have been lost.
    pub fn after_loss(self) -> u64 {
        self.margin.unwrap_or(MARGIN)
    }

    /// The margin if none has been.
    pub fn after_switchover(self) -> u64 {
        self.margin.unwrap_or(0)
    }
}

/// How a cluster goes on from saved data.
pub struct Reopening {
    /// How many numbers each counter skips.
    pub margin: u64,
    /// By how much the clocks of the saved cluster were ahead.
    pub lead_ms: u64,
    /// Whether the tree is restored.
    pub with_tree: bool,
    /// Whether it is the cluster that was saved, and may still have its own counters.
    pub is_into_origin: bool,
}

impl Reopening {
    /// Creates the namespaces of ids, and raises their counters, the zxids and the fences. A namespace
    /// that the cluster refuses does not keep it from opening.
    pub fn raise_in_core(
        &self,
        options: &Options,
        namespaces: Vec<Namespace>,
        refused: &mut Refusals,
    ) -> Done {
        let (mut client, mut saved_epoch) = (Client::new(options.clone()), None);
        for namespace in namespaces {
            let name = namespace.name.clone();
            let stored = match namespace.ids {
                Ids::Ranges { next, strict } => self.skip_range(&mut client, &name, (next, strict)),
                Ids::Snowflake { epoch, .. } => {
                    saved_epoch = saved_epoch.max(Some(epoch));
                    ids::create(&mut client, &namespace)
                }
            };
            let named = |failed: Failed| Failed {
                what: format!("the namespace `{name}` of ids is not restored: {}", failed.what),
                ..failed
            };
            refused.defer(Exit::Usage, stored.map_err(named))?;
        }
        saved_epoch.map_or(Ok(()), |epoch| raise_epoch(&mut client, epoch))?;
        // Fences and versions are times.
        if self.lead_ms > 0 {
            let lead = duration(self.lead_ms);
            say(&format!("waiting {lead}, by which the old cluster's clocks were ahead"));
            std::thread::sleep(Duration::from_millis(self.lead_ms));
        }
        if self.with_tree { raise_zxid(options) } else { Ok(()) }
    }

    fn skip_range(&self, client: &mut Client, name: &str, (saved, strict): (u64, bool)) -> Done {
        if self.is_into_origin && ids::next_number(client, name)? >= Some(saved) {
            return Ok(());
        }
        let next = saved + self.margin.min(i64::MAX.cast_unsigned().saturating_sub(saved) / 2);
        ids::create(client, &Namespace { name: name.into(), ids: Ids::Ranges { next, strict } })?;
        // The cluster may have had the namespace, which then goes on behind both.
        let skip = Command::repeatable(["ID.SKIP", name, &next.to_string()]);
        client.call(&skip).map(drop).map_err(Failed::call)
    }
}

/// The services that have counters. A restore asks this before it writes anything, because it fails if
/// the counters cannot be raised.
pub fn services(session: &Session, with_tree: bool) -> Result<Vec<String>, Failed> {
    match session.json("GET", PATH, None, Duration::ZERO)?.json() {
        Ok(mut answer) => serde_json::from_value(answer["services"].take()).map_err(|_| {
            Failed::new(Exit::Usage, "the node's release cannot raise counters after a restore")
                .help("upgrade the node, or name an upgraded one with --endpoint")
        }),
        // Such a user cannot store the rows of any service either.
        Err(failed) if failed.exit == Exit::Denied && !with_tree => Ok(Vec::new()),
        Err(failed) if failed.exit == Exit::Denied => Err(failed
            .help("restore as a user with `+@all ~*`, or leave the tree out with --without-tree")),
        Err(failed) => Err(failed),
    }
}

/// Has some services or all raise their counters. A cluster that is being promoted goes on to
/// [`State::Opening`] for that, since its services are stopped until then.
pub fn raise_in_services(
    session: &Session,
    from: State,
    services: Option<&[String]>,
    margin: u64,
) -> Done {
    let to = if from == State::Open { State::Open } else { State::Opening };
    let body =
        json!({"from": from.name(), "to": to.name(), "margin": margin, "services": services});
    let raised = session.json("PUT", PATH, Some(&body), HOOKS_MAX).and_then(|it| it.json());
    raised.map(drop).map_err(|failed| {
        failed.help("the counters are not raised yet; repeat the command before you start clients")
    })
}

/// By how much the time of a backup or a point lies ahead of the cluster's clocks.
pub fn lead_of_backup(client: &mut Client, saved_ms: u64) -> Result<u64, Failed> {
    clock::follow(client)?;
    let lead_ms = saved_ms.saturating_sub(now_ms());
    if lead_ms <= LEAD_MS_MAX {
        return Ok(lead_ms);
    }
    say(&format!(
        "warning: the data was saved under a clock that was ahead by {}; for so long, the fences of \
         locks and the versions of keys are lower than those of the old cluster",
        duration(lead_ms)
    ));
    Ok(0)
}

/// Snowflake ids from now on have another epoch than those that the old cluster has made.
fn raise_epoch(client: &mut Client, saved: u32) -> Done {
    match client.call(&Command::repeatable(["ID.EPOCH", &(saved + 1).to_string()])) {
        Ok(_) => Ok(()),
        Err(Error::Refused { .. }) => {
            say("the epoch of ids cannot be raised further: make sure that the old cluster \
                 generates no more");
            Ok(())
        }
        Err(error) => Err(Failed::call(error)),
    }
}

fn raise_zxid(options: &Options) -> Done {
    let epoch = now_ms().saturating_sub(ZXID_START_MS) / 1_000;
    let raised = tree::Access::over_http(options).open()?.raise_zxid((epoch << 32).cast_signed());
    raised.map_err(|error| tree::failed("/", error))
}
