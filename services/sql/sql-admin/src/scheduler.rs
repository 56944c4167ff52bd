//! Runs events. One elected node looks for those that are due.
//!
//! The election only saves work. Before a node runs an event, it commits the time of that
//! occurrence under the event's lock, and no node runs one that is not later than the stored time.
//! So an occurrence runs at most once, even if two nodes think that they are elected. If a node dies
//! between the commit and the end of the body, the occurrence is not repeated.

use handle::locked;
use sql_engine::catalog::Catalog;
use sql_engine::catalog::programs::{Event, StoredProgram};
use sql_engine::catalog::stored::{self, LastRun};
use sql_engine::engine::Engine;
use sql_engine::execution;
use sql_engine::session::Session;
use sql_engine::session::replication::protection;
use sql_engine::syntax::program::Kind;
use sql_engine::syntax::program::event::Status;
use sql_engine::util::now_micros;
use sql_query::store_error;
use sql_store::{Isolation, Locked, Mode, Wait};
use sql_types::{Error, Result, Value};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// An occurrence of a recurring event is left out once it is this many seconds late.
const LATENESS_MAX: i64 = 300;
/// How many events run at a time. Further ones wait.
const RUNNING_MAX: usize = 64;
/// A user's next event starts only while that user has fewer than this many times the free slots.
/// One user alone gets 48, and a second one 12 of the rest.
const USED_PER_FREE: usize = 3;
const CLAIM_WAIT: Wait = Wait::For(Duration::from_secs(5));

struct Scheduler {
    engine: Arc<Engine>,
    /// For each event, the last occurrence that is known to be claimed.
    claimed: Mutex<BTreeMap<u64, i64>>,
    /// The events that run on this node, once for each run: their ids and their [`owner`]s.
    running: Mutex<Vec<(u64, String)>>,
}

/// One run of an event, which leaves the list when this is dropped.
struct Run(Arc<Scheduler>, (u64, String));

/// Lets this node run events when it is elected to.
pub fn start(engine: &Arc<Engine>) {
    if engine.events.are_frozen {
        return;
    }
    let (claimed, running) = Default::default();
    let scheduler = Arc::new(Scheduler { engine: Arc::clone(engine), claimed, running });
    engine.store.database().spawn(async move {
        let task = &scheduler.engine.events.task;
        task.run(|| scheduler.has_work(), || scheduler.work()).await;
    });
}

fn enabled(catalog: &Catalog) -> impl Iterator<Item = (&Arc<StoredProgram>, &Event)> {
    let events = catalog.programs.iter().filter_map(|it| Some((it, it.event()?)));
    events.filter(|(_, event)| event.status == Status::Enabled)
}

/// Whose share of the slots an event takes. Its author may have named any user as the definer.
fn owner(program: &StoredProgram) -> &str {
    program.authors.first().and_then(|it| it.split(' ').next()).unwrap_or(&program.definer.user)
}

/// Whether one more event of `owner` may start beside these.
fn has_slot(running: &[(u64, String)], owner: &str) -> bool {
    let used = running.iter().filter(|(_, it)| it == owner).count();
    used < USED_PER_FREE * RUNNING_MAX.saturating_sub(running.len())
}

/// A replica with `super_read_only` must not log the end of an event either.
fn is_switched_on(catalog: &Catalog) -> bool {
    !catalog.globals.contains_key("event_scheduler")
        && catalog.globals.get("super_read_only") != Some(&Value::Int(1))
}

impl Scheduler {
    async fn has_work(&self) -> Result<bool, handle::db::Error> {
        if !self.engine.events.is_marked().await? {
            return Ok(false);
        }
        let catalog = self.engine.newest_catalog().await;
        let catalog = catalog.map_err(|error| handle::db::Error::NotDone(error.message))?;
        Ok(enabled(&catalog).next().is_some())
    }

    async fn work(self: &Arc<Self>) {
        loop {
            if let Err(error) = self.start_due().await {
                tracing::debug!(%error, "the events that are due could not be started yet");
            }
            let until_next_second = 1_000_000 - now_micros() as u64 % 1_000_000;
            tokio::time::sleep(Duration::from_micros(until_next_second)).await;
        }
    }

    async fn start_due(self: &Arc<Self>) -> Result<()> {
        let catalog = self.engine.newest_catalog().await?;
        let mut known = std::mem::take(&mut *locked(&self.claimed));
        let may_run = |program: &StoredProgram| {
            is_switched_on(&catalog) && !protection::is_followed(&catalog, &program.name.database)
        };
        for (program, event) in enabled(&catalog).filter(|it| may_run(it.0)) {
            let now = now_micros() / 1_000_000;
            let (last, next) = event.schedule.around(now, &event.zone());
            // What lay before ENABLE or before a new schedule was never due.
            let since = event.enabled_micros.unwrap_or(program.altered_micros) / 1_000_000;
            // As in MySQL, a one-time event that was enabled too late stays, and does not run.
            let was_missed = event.schedule.interval.is_none() && event.schedule.starts < since;
            let is_due = |time: &i64| {
                *time >= since && (event.schedule.interval.is_none() || now - time <= LATENESS_MAX)
            };
            let claimed = known.remove(&event.id);
            locked(&self.claimed).extend(claimed.map(|time| (event.id, time)));
            match last.filter(is_due).filter(|time| Some(*time) > claimed) {
                Some(_) if !has_slot(&locked(&self.running), owner(program)) => {}
                Some(time) => self.start_one(program, event.id, time).await?,
                None if was_missed => {}
                None if next.is_none()
                    && locked(&self.running).iter().all(|it| it.0 != event.id) =>
                {
                    let mut session = Session::internal(Arc::clone(&self.engine)).await?;
                    sql_ddl::complete_event(&mut session, program).await?;
                }
                None => {}
            }
        }
        Ok(())
    }

    async fn start_one(
        self: &Arc<Self>,
        program: &Arc<StoredProgram>,
        id: u64,
        time: i64,
    ) -> Result<()> {
        let mut session = Session::internal(Arc::clone(&self.engine)).await?;
        let run = Run(Arc::clone(self), (id, owner(program).to_owned()));
        locked(&self.running).push(run.1.clone());
        let program = Arc::clone(program);
        // The task goes on if this node loses the election, so that a claim is followed by its run.
        self.engine.store.database().spawn(Box::pin(async move {
            match claim(&mut session, &program, id, time).await {
                Ok(is_ours) => {
                    locked(&run.0.claimed).insert(id, time);
                    if is_ours {
                        execute(session, &program).await;
                    }
                }
                Err(error) => tracing::debug!(%error, "an event could not be claimed yet"),
            }
        }));
        Ok(())
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let mut running = locked(&self.0.running);
        if let Some(at) = running.iter().position(|run| *run == self.1) {
            running.swap_remove(at);
        }
    }
}

/// Returns whether this node is the one that runs an occurrence.
async fn claim(session: &mut Session, program: &StoredProgram, id: u64, time: i64) -> Result<bool> {
    let (txn, key) = (session.store().begin(Isolation::ReadCommitted), stored::last_run_key(id));
    let found = txn.lock_and_get(std::slice::from_ref(&key), Mode::Exclusive, CLAIM_WAIT).await;
    if let Some(Locked::Value(Some(last))) = found.map_err(store_error)?.pop()
        && stored::decode::<LastRun>(&last)?.due >= time
    {
        return Ok(false);
    }
    session.catch_up(txn.catalog_version()).await?;
    let current = session.catalog().programs.get(Kind::Event, &program.name);
    let version = |it: &StoredProgram| (it.altered_micros, it.event().map(|it| (it.id, it.status)));
    if current.is_none_or(|it| version(it) != version(program))
        || !is_switched_on(session.catalog())
    {
        return Err(Error::internal("the event has changed"));
    }
    let last = LastRun { due: time, started: now_micros() / 1_000_000 };
    txn.put(key, stored::encode(&last)).map_err(store_error)?;
    txn.commit().await.map(|_| true).map_err(store_error)
}

async fn execute(mut session: Session, program: &Arc<StoredProgram>) {
    let zone = program.event().map_or("SYSTEM", |event| &event.time_zone);
    session.variables.set("time_zone", zone.into());
    session.variables.set("autocommit", true.into());
    session.engine().statistics.program_runs[Kind::Event as usize].add(1);
    let run = async {
        session.variables.parse()?;
        execution::run_event(&mut session, program).await?;
        // MySQL drops such an event in its own session, which commits what the body has left open.
        if program.event().is_some_and(|it| it.schedule.interval.is_none() && !it.is_preserved) {
            session.transactions.commit().await?;
        }
        Ok::<_, Error>(())
    };
    if let Err(error) = run.await {
        let event = format!("{}.{}", program.name.database, program.name.name);
        session.engine().statistics.failed_events.add(1);
        tracing::warn!(event, %error, "a SQL event has failed");
    }
    session.release().await;
}

#[cfg(test)]
#[test]
fn each_user_leaves_slots_to_the_next() {
    let mut running = Vec::new();
    let started = ["ann", "bob", "cy", "dee", "eve"].map(|owner| {
        let before = running.len();
        while has_slot(&running, owner) {
            running.push((0, owner.to_owned()));
        }
        running.len() - before
    });
    assert_eq!(started, [48, 12, 3, 1, 0]);
}
