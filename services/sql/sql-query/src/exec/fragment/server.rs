//! Runs one step of a fragment for another node.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use resources::Resources;
use sql_store::{STEP_TIME_MAX, Step, Store, Transaction};
use sql_types::{Accumulator, Context, Error, Result, Type, Value, key, portable, row};
use tokio::time::{Instant, timeout};

use super::{Fragment, Output, Summary, VERSION};
use crate::errors::store_error;
use crate::exec::cursor::Open;
use crate::exec::memory::{Reservation, row_bytes};
use crate::exec::run::Run;
use crate::exec::sorter::Sorter;
use crate::schema::{Table, TableName};
use crate::session::{Environment, Privilege, Relation, Session, VariableScope};
use crate::settings::Settings;

/// A step ends with the page at which it reaches one of these.
const STEP_TIME: Duration = Duration::from_millis(500);
const STEP_PAGES: usize = 256;
/// A step that needs more memory declines.
const MEMORY_BYTES_MAX: usize = 32 << 20;
const USER: &str = "a step of a query";

/// Lets the other nodes run parts of their queries on this one. The work and the memory count as a
/// request to `listener`.
pub fn serve_fragments(store: &Store, resources: Resources, listener: &'static str) {
    store.serve_fragments(move |transaction, scan, fragment| {
        let request = resources.client(listener, (Ipv4Addr::UNSPECIFIED, 0).into()).unlisted();
        // The sender has checked the privileges. Without a user, the memory would be anonymous.
        request.set_user(b"");
        request.set_deadline(std::time::Instant::now() + STEP_TIME_MAX);
        async move {
            let step = request.run(Box::pin(step(transaction, scan, fragment)));
            timeout(STEP_TIME_MAX, step).await.ok()?.ok()?
        }
    });
}

async fn step(transaction: Transaction, mut scan: sql_store::Scan, sent: Bytes) -> Option<Step> {
    type Sent = ((u32, u32, String), Context, Vec<Value>, Fragment);
    let (version, mut cx, parameters, fragment): Sent = portable::decode(&sent)?;
    if (version.0, version.1, version.2.as_str()) != VERSION {
        return None;
    }
    let (session, transaction) = (&mut Detached, &transaction);
    let environment = Environment { session, transaction, context: &mut cx };
    let open: Open = |_| unreachable!("a fragment has no form for a subquery");
    let run = &mut Run::new(environment, &parameters, fragment.slot_count, open);
    for (slot, value) in &fragment.outer {
        *run.slots.get_mut(*slot)? = value.clone();
    }
    let mut collector = Collector::new(&fragment, run);
    let resume = collector.collect(&mut scan, run).await.ok()?;
    if collector.must_decline(run) {
        return None;
    }
    Some(Step { answer: collector.finish(run).ok()?, resume })
}

/// Gathers the answer of a step.
struct Collector<'f> {
    fragment: &'f Fragment,
    summary: Summary,
    /// The values of each row, with its accumulators if it stands for a group.
    rows: Vec<(Vec<Value>, Vec<Accumulator>)>,
    /// The positions in `rows` by the keys of the groups.
    positions: HashMap<Vec<u8>, usize>,
    top: Option<Sorter>,
    bytes: usize,
    reservation: Reservation,
    key: Vec<u8>,
    key_values: Vec<Value>,
}

impl<'f> Collector<'f> {
    fn new(fragment: &'f Fragment, run: &Run<'_>) -> Collector<'f> {
        let top = match fragment.output {
            Output::Top { count, .. } => Some(Sorter::new(&run.memory, Some(count))),
            _ => None,
        };
        let (summary, rows, positions, bytes, key, key_values) = Default::default();
        let reservation = run.memory.reserve();
        Collector { fragment, summary, rows, positions, top, bytes, reservation, key, key_values }
    }

    /// Reads the rows of one step. Returns the first key after them, unless the scan has ended.
    async fn collect(
        &mut self,
        scan: &mut sql_store::Scan,
        run: &mut Run<'_>,
    ) -> Result<Option<Bytes>> {
        let began = Instant::now();
        for _ in 0..STEP_PAGES {
            for (key, data) in scan.next_page().await.map_err(store_error)? {
                if self.bytes > self.fragment.bytes_max {
                    return Ok(Some(key));
                }
                run.count_row()?;
                self.summary.rows_read += 1;
                if self.fragment.selection.accepts(data, run)? {
                    self.summary.rows_matched += 1;
                    self.add(run)?;
                }
            }
            run.pause().await?;
            let has_enough =
                matches!(self.fragment.output, Output::Rows(Some(it)) if self.rows.len() >= it);
            let is_late = began.elapsed() >= STEP_TIME;
            if scan.is_finished() || has_enough || is_late || self.must_decline(run) {
                break;
            }
        }
        Ok((!scan.is_finished()).then(|| scan.rest().start.clone()))
    }

    /// Returns whether there has been a warning that the sender must meet itself.
    fn must_decline(&self, run: &Run<'_>) -> bool {
        !self.fragment.returns_warnings && run.cx.warning_count() > 0
    }

    fn add(&mut self, run: &mut Run<'_>) -> Result<()> {
        let Fragment { returned, output, .. } = self.fragment;
        self.key.clear();
        match (output, &mut self.top) {
            (Output::Top { keys, .. }, Some(sorter)) => {
                for (expr, descending) in keys {
                    key::try_encode(&run.compute(expr)?, &expr.ty, *descending, &mut self.key)?;
                }
                if sorter.admits(&self.key) {
                    sorter.push(self.key.clone(), run.save(returned))?;
                }
                Ok(())
            }
            (Output::Groups { keys, calls }, _) => {
                self.key_values.clear();
                for expr in keys {
                    let value = run.compute(expr)?;
                    key::try_encode(&value, &expr.ty, false, &mut self.key)?;
                    self.key_values.push(value);
                }
                let at = self.positions.get(&self.key).copied().unwrap_or(self.rows.len());
                if at == self.rows.len() {
                    self.positions.insert(self.key.clone(), at);
                    let values = [&run.save(returned)[..], &self.key_values].concat();
                    self.push(values, calls.iter().map(|(it, _)| it.start()).collect())?;
                }
                let mut grown = 0;
                for (accumulator, (_, arg)) in self.rows[at].1.iter_mut().zip(calls) {
                    let value = arg.as_ref().map(|arg| run.compute(arg)).transpose()?;
                    if !accumulator.add_plain(value.as_slice()) {
                        let before = accumulator.size();
                        accumulator.add(value.as_slice(), run.cx)?;
                        grown += accumulator.size().saturating_sub(before);
                    }
                }
                if grown > 0 { self.hold(grown) } else { Ok(()) }
            }
            _ => self.push(run.save(returned), Vec::new()),
        }
    }

    fn push(&mut self, values: Vec<Value>, accumulators: Vec<Accumulator>) -> Result<()> {
        self.hold(row_bytes(&self.key, &values) + size_of_val(&accumulators[..]))?;
        self.rows.push((values, accumulators));
        Ok(())
    }

    fn hold(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        self.reservation.require(bytes, USER)
    }

    fn finish(mut self, run: &mut Run<'_>) -> Result<Bytes> {
        let mut top = self.top.take().map(Sorter::finish).transpose()?;
        while let Some((_, values)) = top.as_mut().map_or(Ok(None), |rows| rows.next())? {
            self.rows.push((values, Vec::new()));
        }
        let (rows_sent, warning_count) = (self.rows.len() as u64, run.cx.warning_count());
        let (warnings, mut answer) = (run.cx.take_warnings(), Vec::new());
        Summary { rows_sent, warning_count, warnings, ..self.summary }.put(&mut answer);
        for (values, accumulators) in self.rows {
            run.count_row()?;
            row::encode_values(&values, &mut answer);
            accumulators.iter().for_each(|it| row::encode_values(&it.partial(), &mut answer));
        }
        Ok(answer.into())
    }
}

/// The session of a step. No expression that can travel asks it anything.
struct Detached;

fn no_session<T>() -> Result<T> {
    Err(Error::internal("a step of a query has no session"))
}

impl Session for Detached {
    fn database(&self) -> Option<&str> {
        None
    }

    fn settings(&self) -> Settings {
        Settings { memory_bytes_max: MEMORY_BYTES_MAX, ..Settings::default() }
    }

    fn relation(&mut self, _: &TableName) -> Result<Option<Relation>> {
        no_session()
    }

    fn children(&mut self, _: &TableName) -> Vec<Arc<Table>> {
        Vec::new()
    }

    fn check_privilege(&mut self, _: Privilege, _: &TableName) -> Result<()> {
        no_session()
    }

    fn virtual_rows<'a>(
        &'a mut self,
        _: &'a Table,
        _: &'a [(usize, Value)],
    ) -> BoxFuture<'a, Result<Vec<Vec<Value>>>> {
        Box::pin(async { no_session() })
    }

    fn system_variable(&mut self, _: VariableScope, _: &str) -> Result<Value> {
        no_session()
    }

    fn user_variable(&self, _: &str) -> Option<(Value, Type)> {
        None
    }

    fn set_user_variable(&mut self, _: &str, _: Value, _: Type) {}

    fn function_type(&self, _: &str, _: &[Type]) -> Option<Result<Type>> {
        None
    }

    fn call<'a>(&'a mut self, _: &'a str, _: &'a [Value]) -> BoxFuture<'a, Result<Value>> {
        Box::pin(async { no_session() })
    }

    fn snowflake_id(&mut self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async { no_session() })
    }

    fn check_cancelled(&self) -> Result<()> {
        Ok(())
    }

    fn row_changed(
        &mut self,
        _: &Transaction,
        _: &Arc<Table>,
        _: Option<&[Value]>,
        _: Option<&[Value]>,
    ) -> Result<()> {
        no_session()
    }
}
