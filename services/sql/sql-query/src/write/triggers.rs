//! Fires the triggers of a table around the change of each row.
//!
//! A trigger or a stored function may read the table and change others. So a statement that has
//! one writes its rows one by one, and forgets what it has read whenever one has run. The cascades
//! of foreign keys fire no triggers, as in MySQL. Nor do replicated rows and the copies of ALTER
//! TABLE, whose writers are never given any.

use sql_types::{Error, Level, Result, Value};

use super::editor::{Change, Editor, Image};
use super::values::{Place, forgive};
use super::{Assignment, OWN, TableWriter};
use crate::exec::Run;
use crate::programs::{Timing, TriggerEvent, TriggerRows};
use crate::session::Session;

impl TableWriter {
    /// Has [`TableWriter::insert`] and the statements fire the table's triggers.
    pub fn add_triggers(&mut self, session: &mut dyn Session) {
        if let Some(programs) = session.programs() {
            self.triggers = programs.triggers(self.table());
        }
        self.targets[OWN].defers_nulls = self.has_trigger(Timing::Before, TriggerEvent::Update);
    }

    pub(crate) fn has_triggers(&self) -> bool {
        !self.triggers.is_empty()
    }

    /// Returns whether a stored program may run between two changes of this kind.
    pub(super) fn runs_programs(&self, event: TriggerEvent) -> bool {
        self.calls_functions || self.fires(event)
    }

    pub(crate) fn fires(&self, event: TriggerEvent) -> bool {
        self.triggers.iter().any(|it| it.event == event)
    }

    pub(super) fn has_trigger(&self, timing: Timing, event: TriggerEvent) -> bool {
        self.triggers.iter().any(|it| (it.timing, it.event) == (timing, event))
    }

    /// Runs BEFORE INSERT, and returns the given values with its changes. Returns `None` if the
    /// row is skipped.
    pub(super) async fn before_insert(
        &self,
        mut given: Vec<Option<Value>>,
        (place, ignore): (Place, bool),
        run: &mut Run<'_>,
    ) -> Result<Option<Vec<Option<Value>>>> {
        let (target, mut row) = (self.own(), Vec::with_capacity(given.len()));
        for (at, (value, column)) in given.iter().zip(&target.table().columns).enumerate() {
            // An ENUM without a default gets its first label only after the triggers.
            let has_default = column.default.is_some() || column.auto_increment.is_some();
            let default = || target.constant_default(at, run).filter(|_| has_default);
            row.push(match value.clone().or_else(default) {
                Some(Value::Null) if column.auto_increment.is_some() => column.ty.zero(),
                value => value.unwrap_or_default(),
            });
        }
        for at in (0..row.len()).filter(|at| target.defaults[*at].is_some()) {
            if given[at].is_none() {
                let value = target.default(at, &mut row, place, run).await?;
                (given[at], row[at]) = (Some(value.clone()), value);
            }
        }
        let assigned = self.before(TriggerEvent::Insert, None, &mut row, run).await?;
        if !self.accepts_nulls(&row, &assigned, ignore, run)? {
            return Ok(None);
        }
        for at in assigned {
            let column = &target.table().columns[at];
            // The 0 that stands for an id yet to be generated is not a given value.
            let lacks_id = column.auto_increment.is_some()
                && given[at].as_ref().is_none_or(Value::is_null)
                && row[at] == column.ty.zero();
            if !lacks_id {
                given[at] = Some(row[at].clone());
            }
        }
        Ok(Some(given))
    }

    /// Runs BEFORE UPDATE on `new`, and returns false if the row is skipped.
    async fn before_update(
        &self,
        (old, new): (&[Value], &mut Vec<Value>),
        assignments: &[Assignment],
        (place, ignore): (Place, bool),
        run: &mut Run<'_>,
    ) -> Result<bool> {
        let target = self.own();
        let assigned = self.before(TriggerEvent::Update, Some(old), new, run).await?;
        if !self.accepts_nulls(new, &assigned, ignore, run)? {
            return Ok(false);
        }
        for &Assignment { column, .. } in assignments {
            new[column] = target.reject_null(column, new[column].clone(), place, run)?;
        }
        Ok(true)
    }

    /// Runs the triggers that may change `new`, and returns the columns that they have assigned.
    async fn before(
        &self,
        event: TriggerEvent,
        old: Option<&[Value]>,
        new: &mut Vec<Value>,
        run: &mut Run<'_>,
    ) -> Result<Vec<usize>> {
        let (target, mut assigned) = (self.own(), Vec::new());
        // A failure is reported when the columns are computed from the final values.
        let _ = run.regenerate(new, &target.generated);
        for trigger in self.triggers.iter().filter(|it| it.event == event) {
            let (Timing::Before, Some(programs)) = (trigger.timing, run.session.programs()) else {
                continue;
            };
            let rows = TriggerRows { table: target.table(), old, new: Some(new) };
            let changes = programs.fire(&trigger.program, rows, run.transaction, run.cx).await?;
            run.follow_variables();
            for (at, value) in changes {
                if target.table().columns[at].generated.is_none() {
                    new[at] = value;
                    assigned.push(at);
                }
            }
        }
        Ok(assigned)
    }

    /// A NULL that a trigger gives a NOT NULL column is an error in every mode.
    fn accepts_nulls(
        &self,
        row: &[Value],
        assigned: &[usize],
        ignore: bool,
        run: &Run<'_>,
    ) -> Result<bool> {
        let nulls = assigned.iter().filter(|at| row[**at].is_null());
        let mut columns = nulls.map(|at| &self.table().columns[*at]);
        let Some(column) = columns.find(|it| !it.ty.nullable && it.auto_increment.is_none()) else {
            return Ok(true);
        };
        if !ignore {
            return Err(Error::null_in_column(&column.name));
        }
        run.cx.record(Level::Warning, Error::null_in_column(&column.name));
        Ok(false)
    }
}

impl Editor<'_> {
    /// Completes and checks an updated row. Returns `None` if it is skipped, and `Some(None)` if it
    /// stays as it is, in which case its AFTER triggers have run too.
    pub async fn complete_update(
        &mut self,
        (old, mut new): (&Image, Vec<Value>),
        assignments: &[Assignment],
        (place, ignore): (Place, bool),
        run: &mut Run<'_>,
    ) -> Result<Option<Option<Vec<Value>>>> {
        let (writer, values) = (self.writer, &old.row.values[..]);
        if !self.stamps_late {
            writer.own().stamp((values, &mut new), assignments, run)?;
        }
        if writer.has_trigger(Timing::Before, TriggerEvent::Update) {
            let before =
                writer.before_update((values, &mut new), assignments, (place, ignore), run);
            if !Box::pin(before).await? {
                return Ok(None);
            }
        }
        if self.stamps_late {
            writer.own().stamp((values, &mut new), assignments, run)?;
        }
        if writer.runs_programs(TriggerEvent::Update) {
            Box::pin(self.check_untouched(old, run)).await?;
        }
        let new = writer.own().complete_update(values, new, place, run);
        let new = forgive(new, ignore, run)?;
        if let Some(None) = new {
            self.fire(Timing::After, Change { old: Some(old), new: Some(old) }, run).await?;
        }
        Ok(new)
    }

    /// Runs BEFORE DELETE.
    pub async fn before_delete(&mut self, old: &Image, run: &mut Run<'_>) -> Result<()> {
        if self.writer.has_trigger(Timing::Before, TriggerEvent::Delete) {
            self.fire(Timing::Before, Change { old: Some(old), new: None }, run).await?;
            Box::pin(self.check_untouched(old, run)).await?;
        }
        Ok(())
    }

    /// Runs the triggers that cannot change the row.
    pub async fn fire(
        &mut self,
        timing: Timing,
        change: Change<'_>,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let writer = self.writer;
        let [old, new] = change.values();
        let event = match (old, new) {
            (None, _) => TriggerEvent::Insert,
            (_, None) => TriggerEvent::Delete,
            _ => TriggerEvent::Update,
        };
        for trigger in writer.triggers.iter().filter(|it| (it.timing, it.event) == (timing, event))
        {
            let Some(programs) = run.session.programs() else { break };
            let rows = TriggerRows { table: writer.own().table(), old, new };
            programs.fire(&trigger.program, rows, run.transaction, run.cx).await?;
            run.follow_variables();
            self.clear();
        }
        Ok(())
    }

    /// Fails if a program has changed the row that is about to be written. It cannot name the
    /// table, but it can change a parent whose foreign key cascades.
    async fn check_untouched(&mut self, old: &Image, run: &mut Run<'_>) -> Result<()> {
        let target = self.writer.own();
        self.clear();
        if target.table().foreign_keys.iter().all(|key| !key.changes_rows()) {
            return Ok(());
        }
        match self.load(OWN, &old.row.key, run).await? {
            Some(now) if !target.differs(&old.row.values, &now.row.values) => Ok(()),
            _ => Err(crate::programs::table_in_use(&target.table().name.name)),
        }
    }
}
