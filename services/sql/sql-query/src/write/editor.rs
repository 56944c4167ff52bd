//! Writes the change of one row to its keys.
//!
//! Every key that a change writes is locked first, index entries too. So a locking read of an index
//! range waits for a transaction that has changed the range, and a commit never waits for a lock.
//! The [postings](super::postings) of FULLTEXT indexes are the exception.
//!
//! A statement in autocommit may put locks off to its commit, but only if it reads and decides
//! nothing under them. The commit shows that nobody holds such a lock now, and not that nobody has
//! held it in the meantime.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use resources::memory::Charge;
use sql_store::{Direction, Isolation, Locked, Mode, View, Wait};
use sql_types::{Error, Result, Value};

use super::values::forgive;
use super::{BATCH_ROWS, OWN, StoredRow, TableWriter, Target, foreign, postings};
use crate::errors::store_error;
use crate::exec::Run;
use crate::exec::reads::newest;
use crate::layout::{
    CHANGE_LOG, Entry, PRIMARY, index_range, locate, moved_key, spanning, table_range,
};
use crate::schema::{IndexId, IndexState, TableId, TableKind};

/// What a write takes in a transaction beyond its key and value.
const ENTRY_BYTES: usize = 160;
/// A transaction takes at most so many times the size of the writes that it keeps in memory.
const COPIES_KEPT: usize = 3;
/// Fewer keys than this are not worth a request that may save reading them.
const PROBED_KEYS_MIN: usize = 64;

/// A row with its index entries.
pub(super) struct Image {
    pub row: StoredRow,
    /// One for each secondary index, in the layout's order.
    entries: Vec<Entry>,
    /// The unique indexes in which the session's own values would give another key.
    unenforceable: Vec<usize>,
}

impl Image {
    pub fn new(target: &Target, row: StoredRow, run: &mut Run<'_>) -> Result<Image> {
        let (layout, indexed) = (&target.layout, target.indexed(&row.values, run)?);
        let secondary = PRIMARY + 1..layout.indexes.len();
        let entries = secondary.clone().map(|at| layout.entry(at, &row.key, &indexed)).collect();
        let differs = |&at: &usize| {
            matches!(indexed, Cow::Owned(_))
                && layout.indexes[at].unique
                && layout.parts_key(at, &indexed) != layout.parts_key(at, &row.values)
        };
        let unenforceable = secondary.filter(differs).collect();
        Ok(Image { row, entries, unenforceable })
    }

    /// Makes the image of new values. `row_id_key` is the key if the table has no primary key.
    pub fn of_values(
        target: &Target,
        values: Vec<Value>,
        row_id_key: &Bytes,
        run: &mut Run<'_>,
    ) -> Result<Image> {
        let key = match target.layout.has_row_ids() {
            true => row_id_key.clone(),
            false => target.layout.parts_key(PRIMARY, &values).into(),
        };
        Image::new(target, StoredRow { key, values }, run)
    }
}

/// An insert, an update or a deletion.
#[derive(Clone, Copy)]
pub(super) struct Change<'c> {
    pub old: Option<&'c Image>,
    pub new: Option<&'c Image>,
}

impl<'c> Change<'c> {
    pub fn insert(new: &'c Image) -> Change<'c> {
        Change { old: None, new: Some(new) }
    }

    /// Returns the values of the old row and of the new.
    pub fn values(self) -> [Option<&'c [Value]>; 2] {
        [self.old, self.new].map(|it| Some(&it?.row.values[..]))
    }

    /// Returns each secondary index whose entry changes, with the old entry and the new.
    fn entries(
        self,
        target: &Target,
    ) -> impl Iterator<Item = (usize, Option<&'c Entry>, Option<&'c Entry>)> {
        let indexes = target.layout.indexes.iter().enumerate().skip(1);
        indexes.filter_map(move |(at, index)| {
            let entry = |image: Option<&'c Image>| image.map(|image| &image.entries[at - 1]);
            let (old, new) = (entry(self.old), entry(self.new));
            (old != new).then_some((at, old, new.filter(|_| index.state != IndexState::DeleteOnly)))
        })
    }

    /// Fails if a unique index would compare other [values](crate::indexed) than the session sees.
    fn check_enforceable(self, target: &Target) -> Result<()> {
        let Some(new) = self.new else { return Ok(()) };
        let key = |image: &Image, index| target.layout.parts_key(index, &image.row.values);
        let changes =
            |&&index: &&usize| self.old.is_none_or(|old| key(old, index) != key(new, index));
        let Some(&index) = new.unenforceable.iter().find(changes) else { return Ok(()) };
        Err(Error::unsupported(format_args!(
            "a value in the unique index {} that depends on the session's time_zone or sql_mode; \
             index a STORED column instead",
            target.layout.indexes[index].name
        )))
    }

    /// Returns the key of the new row, unless the old row has it too.
    fn new_key(self) -> Option<&'c Bytes> {
        let key = &self.new?.row.key;
        self.old.is_none_or(|old| old.row.key != *key).then_some(key)
    }

    /// Returns the new keys whose existence shows a duplicate, each with its index.
    fn unique_keys(self, target: &Target) -> impl Iterator<Item = (usize, &'c Bytes)> {
        let primary = self.new_key().filter(|_| !target.layout.has_row_ids());
        let entries = self.entries(target).filter_map(|(at, _, new)| {
            new.filter(|it| it.unique && is_complete(target, at)).map(|it| (at, &it.key))
        });
        primary.map(|key| (PRIMARY, key)).into_iter().chain(entries)
    }

    /// Returns the keys that it locks besides that of the old row, in the order of its request.
    pub fn keys_to_lock(self, target: &Target) -> impl Iterator<Item = Bytes> {
        let entries = self.entries(target).flat_map(|(_, old, new)| old.into_iter().chain(new));
        let row = self.new_key().cloned().into_iter();
        row.chain(self.log_keys(target)).chain(entries.map(|entry| entry.key.clone()))
    }

    /// Returns the keys that note the change for a [rebuild](super::rebuild) of the table.
    fn log_keys(self, target: &Target) -> impl Iterator<Item = Bytes> {
        let rows = self.old.map(|old| &old.row.key).into_iter().chain(self.new_key());
        rows.filter_map(|key| Some(moved_key(key, target.rebuild?, CHANGE_LOG)))
    }
}

/// Returns the indexes in which a row can have a duplicate whatever its value in `column` is.
pub(super) fn keys_without(target: &Target, column: usize) -> impl Iterator<Item = usize> {
    let indexes = &target.layout.indexes;
    (0..indexes.len()).filter(move |&at| {
        let parts = &indexes[at].parts;
        indexes[at].unique
            && is_complete(target, at)
            && !parts.is_empty()
            && parts.iter().all(|part| part.column != column)
    })
}

/// The state of one statement's writes through one writer.
pub(super) struct Editor<'w> {
    pub writer: &'w TableWriter,
    /// Whether ON UPDATE CURRENT_TIMESTAMP applies after the BEFORE triggers instead of before
    /// them, as it does in MySQL's UPDATE of a join.
    pub stamps_late: bool,
    /// The current values of keys that are locked exclusively.
    known: HashMap<Bytes, Option<Bytes>>,
    /// Primary and unique keys that exist and have a shared lock, with their values.
    taken: HashMap<Bytes, Bytes>,
    /// Keys of parent rows or of their unique entries that exist and are locked.
    pub parents: HashSet<Bytes>,
    /// Beginnings of child keys that are known to have no row, for parents about to be deleted.
    pub childless: HashSet<Bytes>,
    /// Rows that differ from their version in the transaction's snapshot.
    newer: HashSet<Bytes>,
    /// The table all of whose keys are locked exclusively.
    locked_table: Option<TableId>,
    /// For what it has added to the transaction.
    written: Charge,
}

impl<'w> Editor<'w> {
    pub fn new(writer: &'w TableWriter) -> Editor<'w> {
        let (parents, childless, newer) = Default::default();
        Editor {
            writer,
            stamps_late: false,
            locked_table: None,
            written: Charge::default(),
            known: HashMap::new(),
            taken: HashMap::new(),
            parents,
            childless,
            newer,
        }
    }

    /// Takes the locks and reads the keys that the changes will need, in few requests.
    pub async fn prepare(
        &mut self,
        target: usize,
        changes: &[Change<'_>],
        run: &mut Run<'_>,
    ) -> Result<()> {
        let target = &self.writer.targets[target];
        if changes.len() >= BATCH_ROWS {
            Box::pin(self.prepare_many_locks(target.table().id, run)).await?;
        }
        self.lock(target, changes, run).await?;
        if run.settings.foreign_key_checks && !target.parents.is_empty() {
            foreign::find_parents(self, target, changes, run).await?;
        }
        if run.settings.foreign_key_checks && !target.children.is_empty() && changes.len() > 1 {
            Box::pin(foreign::find_childless(self, target, changes, run)).await?;
        }
        // A later read of the snapshot through an index finds a row under its old entries. If this
        // transaction updates a newer version, it must write the entries of that version too.
        let transaction = run.transaction;
        let updates = changes.iter().filter_map(|change| change.new.and(change.old));
        let has_words = !target.layout.text_indexes.is_empty();
        let updated: Vec<&Image> =
            updates.filter(|old| has_words || !old.entries.is_empty()).collect();
        if !updated.is_empty()
            && transaction.isolation() == Isolation::RepeatableRead
            && transaction.has_read_past_snapshot()
        {
            let keys: Vec<Bytes> = updated.iter().map(|old| old.row.key.clone()).collect();
            let seen = transaction.get_many(&keys, View::Snapshot).await.map_err(store_error)?;
            for (old, seen) in updated.into_iter().zip(seen) {
                if seen != Some(target.layout.encode_row(&old.row.values)) {
                    self.newer.insert(old.row.key.clone());
                }
            }
        }
        Ok(())
    }

    /// Saves the requests for the locks of a statement that changes many rows.
    async fn prepare_many_locks(&mut self, table: TableId, run: &mut Run<'_>) -> Result<()> {
        let (transaction, keys) = (run.transaction, table_range(table));
        // Nobody else can write a table whose rows and gaps are all locked.
        if transaction.has_locked(&index_range(table, IndexId::PRIMARY)) {
            match transaction.lock_range(keys.clone(), Mode::Exclusive, Wait::No).await {
                Ok(()) => self.locked_table = Some(table),
                Err(sql_store::Error::WouldWait) => {}
                Err(error) => return Err(store_error(error)),
            }
        }
        transaction.expect_locks(&keys.start).map_err(store_error)
    }

    /// Returns for each row whether it is likely to be inserted, judging by the unique keys that do
    /// not have the column `id`. It locks and reads those as the rows' inserts would, or with
    /// `shares` as [`share_duplicates`](Self::share_duplicates) does.
    pub async fn predict_inserts(
        &mut self,
        rows: &[&[Value]],
        id: usize,
        shares: bool,
        run: &mut Run<'_>,
    ) -> Result<Vec<bool>> {
        let (target, mut added) = (self.writer.own(), HashSet::new());
        let layout = &target.layout;
        let keys_of = |row: &&[Value]| {
            let has_null =
                |at: usize| layout.indexes[at].parts.iter().any(|it| row[it.column].is_null());
            let indexes = keys_without(target, id).filter(|at| !has_null(*at));
            Vec::from_iter(indexes.map(|at| Bytes::from(layout.parts_key(at, row))))
        };
        let keys = Vec::from_iter(rows.iter().map(keys_of));
        if shares {
            self.share_existing(keys.concat(), run).await?;
        } else {
            if rows.len() >= BATCH_ROWS {
                self.prepare_many_locks(target.table().id, run).await?;
            }
            let all = keys.concat();
            let locked = if self.locked_table == Some(target.table().id) { &[][..] } else { &all };
            self.lock_and_read(locked, all.clone(), run).await?;
        }
        let is_new = |keys: Vec<Bytes>| {
            let exists = |key| self.value(key).is_some() || self.taken.contains_key(key);
            let is_new = !keys.iter().any(|key| exists(key) || added.contains(key));
            added.extend(keys.into_iter().filter(|_| is_new));
            is_new
        };
        Ok(keys.into_iter().map(is_new).collect())
    }

    /// Finds the duplicates of some inserts. As in InnoDB, they get only a shared lock, so that many
    /// transactions can ignore the same row.
    pub async fn share_duplicates(
        &mut self,
        inserts: &[Change<'_>],
        run: &mut Run<'_>,
    ) -> Result<()> {
        let keys = inserts.iter().flat_map(|it| it.unique_keys(self.writer.own()));
        self.share_existing(keys.map(|(_, key)| key.clone()).collect(), run).await
    }

    async fn share_existing(&mut self, keys: Vec<Bytes>, run: &mut Run<'_>) -> Result<()> {
        let transaction = run.transaction;
        let keys = Vec::from_iter(newest(transaction, keys).await?.into_iter().map(|(key, _)| key));
        if !keys.is_empty() {
            let locked =
                transaction.lock_and_get(&keys, Mode::Shared, Wait::For(run.settings.lock_wait));
            for (key, locked) in keys.iter().zip(locked.await.map_err(store_error)?) {
                if let Locked::Value(Some(value)) = locked {
                    self.taken.insert(key.clone(), value);
                }
            }
        }
        Ok(())
    }

    /// Removes the inserts whose duplicate has a shared lock.
    pub fn leave_out_duplicates(&self, inserts: &mut Vec<Change<'_>>) {
        let target = self.writer.own();
        inserts.retain(|it| !it.unique_keys(target).any(|(_, key)| self.taken.contains_key(key)));
    }

    /// Forgets what was read for the last batch.
    pub fn clear(&mut self) {
        self.known.clear();
        self.taken.clear();
        self.parents.clear();
        self.childless.clear();
    }

    async fn lock(
        &mut self,
        target: &Target,
        changes: &[Change<'_>],
        run: &mut Run<'_>,
    ) -> Result<()> {
        let (mut locked, mut read) = (Vec::new(), Vec::new());
        let needs_locks = self.locked_table != Some(target.table().id);
        for change in changes {
            if let Some(new) = change.new.filter(|_| target.table().kind == TableKind::Offsets) {
                // The search for a duplicate would lock a hidden row, and show that it exists.
                run.session.topics()?.authorize_offset(&new.row.values)?;
            }
            match needs_locks {
                true => locked.extend(change.keys_to_lock(target)),
                false => locked.extend(change.log_keys(target)),
            }
            // A new row id cannot exist.
            read.extend(change.new_key().filter(|_| !target.layout.has_row_ids()).cloned());
            for (index, old, new) in change.entries(target) {
                let checked = old.filter(|_| !is_complete(target, index)).into_iter();
                let checked = checked.chain(new.filter(|new| may_clash(target, index, old, new)));
                read.extend(checked.filter(|entry| entry.unique).map(|entry| entry.key.clone()));
            }
        }
        let needs_locks_now = |&change: &Change<'_>| {
            change.log_keys(target).next().is_some()
                || target.children.iter().any(|child| child.relies_on_entry(change))
        };
        // The key of a generated id has been locked with it.
        let has_locks_for_read = match &read[..] {
            [] => true,
            [key] => run.transaction.has_locked_key(key),
            _ => false,
        };
        if has_locks_for_read && !changes.iter().any(needs_locks_now) {
            let wait = Wait::For(run.settings.lock_wait);
            run.transaction.lock_for_write(&locked, wait).await.map_err(store_error)?;
            locked.clear();
        }
        self.lock_and_read(&locked, read, run).await
    }

    async fn lock_and_read(
        &mut self,
        locked: &[Bytes],
        mut read: Vec<Bytes>,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let (transaction, wait) = (run.transaction, Wait::For(run.settings.lock_wait));
        if !locked.is_empty() {
            transaction.lock(locked, Mode::Exclusive, wait).await.map_err(store_error)?;
        }
        read.retain(|key| !self.known.contains_key(key));
        if read.len() >= PROBED_KEYS_MIN {
            read = Box::pin(self.note_missing(read, run)).await?;
        }
        if !read.is_empty() {
            let values = transaction.get_many(&read, View::Newest).await.map_err(store_error)?;
            self.known.extend(read.into_iter().zip(values));
        }
        Ok(())
    }

    /// A sorted load adds many keys between which nothing is stored. One read of their range shows
    /// that. Returns the locked keys that must still be read one by one.
    async fn note_missing(&mut self, keys: Vec<Bytes>, run: &mut Run<'_>) -> Result<Vec<Bytes>> {
        let (mut by_index, mut unknown) = (BTreeMap::<_, Vec<Bytes>>::new(), Vec::new());
        keys.into_iter().for_each(|key| by_index.entry(locate(&key)).or_default().push(key));
        for keys in by_index.into_values() {
            if keys.len() >= PROBED_KEYS_MIN && keys.is_sorted() {
                let range = spanning(&keys[0], &keys[keys.len() - 1]);
                let scan = run.transaction.scan(range, Direction::Forward, View::Newest);
                if scan.expecting(1).next().await.map_err(store_error)?.is_none() {
                    self.known.extend(keys.into_iter().map(|key| (key, None)));
                    continue;
                }
            }
            unknown.extend(keys);
        }
        Ok(unknown)
    }

    /// Locks rows and reads their newest versions for `load`.
    pub async fn prefetch(&mut self, keys: &[Bytes], run: &mut Run<'_>) -> Result<()> {
        self.lock_and_read(keys, keys.to_vec(), run).await
    }

    /// Locks a row and returns its newest version.
    pub async fn load(
        &mut self,
        target: usize,
        key: &Bytes,
        run: &mut Run<'_>,
    ) -> Result<Option<Image>> {
        self.prefetch(std::slice::from_ref(key), run).await?;
        let (target, Some(data)) = (&self.writer.targets[target], &self.known[key]) else {
            return Ok(None);
        };
        Image::new(target, target.decode(key.clone(), data, run)?, run).map(Some)
    }

    /// Returns the first unique index in which another row has the new values, and that row's key.
    pub async fn duplicate(
        &mut self,
        target: usize,
        change: Change<'_>,
        run: &mut Run<'_>,
    ) -> Result<Option<(usize, Bytes)>> {
        let (at, target) = (target, &self.writer.targets[target]);
        change.check_enforceable(target)?;
        if change.old.is_none() && !self.taken.is_empty() {
            for (index, key) in change.unique_keys(target) {
                match self.taken.get(key) {
                    Some(_) if index == PRIMARY => return Ok(Some((index, key.clone()))),
                    Some(entry) => return Ok(Some((index, target.layout.decode_entry(entry)?.0))),
                    None => {}
                }
            }
        }
        self.lock(target, &[change], run).await?;
        if let Some(key) = change.new_key().filter(|key| self.value(key).is_some()) {
            return Ok(Some((PRIMARY, key.clone())));
        }
        let mut clashes = Vec::new();
        for (index, old, new) in change.entries(target) {
            if let Some(new) = new.filter(|new| new.unique && may_clash(target, index, old, new))
                && let Some(owner) = self.owner(target, new)?
                && change.old.is_none_or(|old| old.row.key != owner)
            {
                clashes.push((index, owner, &new.key));
            }
        }
        for (index, owner, key) in clashes {
            // A stale entry names a row that is gone or has another value, and is overwritten.
            let is_stale = target.layout.indexes[index].is_outdated
                && Box::pin(self.load(at, &owner, run))
                    .await?
                    .is_none_or(|row| row.entries[index - 1].key != *key);
            if !is_stale {
                return Ok(Some((index, owner)));
            }
        }
        Ok(None)
    }

    fn value(&self, key: &Bytes) -> Option<&Bytes> {
        self.known.get(key)?.as_ref()
    }

    /// Returns the key of the row that has the stored entry with this entry's key.
    fn owner(&self, target: &Target, entry: &Entry) -> Result<Option<Bytes>> {
        self.value(&entry.key).map(|value| Ok(target.layout.decode_entry(value)?.0)).transpose()
    }

    /// Inserts a row that has been [prepared](Self::prepare), if what was read then shows that it
    /// breaks no constraint. Otherwise it returns false, and does nothing.
    pub fn insert_prepared(&mut self, new: &Image, run: &mut Run<'_>) -> Result<bool> {
        let target = self.writer.own();
        let is_free = |key: &Bytes| matches!(self.known.get(key), Some(None));
        let is_plain = new.unenforceable.is_empty()
            && target.check_partition(&new.row.values).is_ok()
            && target.table().kind == TableKind::Stored
            && (target.layout.has_row_ids() || is_free(&new.row.key))
            && new.entries.iter().all(|entry| !entry.unique || is_free(&entry.key))
            && (target.parents.is_empty() || !run.settings.foreign_key_checks);
        if is_plain {
            let change = Change::insert(new);
            self.write(target, change, run)?;
            report(target, change, 0, run)?;
        }
        Ok(is_plain)
    }

    /// Applies a change of the statement itself. With `ignore`, a change that
    /// breaks a constraint is undone and gives false.
    pub async fn commit_row(
        &mut self,
        change: Change<'_>,
        ignore: bool,
        run: &mut Run<'_>,
    ) -> Result<bool> {
        run.pause().await?;
        let savepoint = run.transaction.savepoint();
        let result = self.apply(OWN, change, 0, run).await;
        // The row's own duplicate is found before anything is written, but not that of a cascade.
        let cascades = !self.writer.own().children.is_empty();
        // A handler in a function or a trigger goes on with the rows before this one.
        let goes_on = ignore || run.settings.enclosing.is_some();
        if result.as_ref().is_err_and(|error| goes_on && (error.code != 1062 || cascades)) {
            run.transaction.rollback_to(savepoint);
            self.clear();
        }
        Ok(forgive(result, ignore, run)?.is_some())
    }

    /// Applies and reports a change whose old row is locked. `depth` counts the cascades before it.
    pub fn apply<'a>(
        &'a mut self,
        at: usize,
        change: Change<'a>,
        depth: usize,
        run: &'a mut Run<'_>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let target = &self.writer.targets[at];
            change.new.map_or(Ok(()), |new| target.check_partition(&new.row.values))?;
            if let (Some((index, _)), Some(new)) =
                (self.duplicate(at, change, run).await?, change.new)
            {
                if depth > 0 && !run.session.sees(&target.table().name) {
                    let name = &self.writer.table().name.name;
                    let message = format!(
                        "Foreign key constraint for table '{name}' would lead to a duplicate entry in a child table"
                    );
                    return Err(Error::new(1761, message));
                }
                return Err(duplicate_entry(target, index, &new.row.values, run));
            }
            if let (Some(old), Some(new)) = (change.old, change.new)
                && self.newer.remove(&old.row.key)
            {
                self.rewrite_entries(target, old, new, run).await?;
            }
            if target.table().kind == TableKind::Offsets {
                let [old, new] = change.values();
                let topics = run.session.topics()?;
                topics.change_offset(run.transaction, old, new).await?;
            }
            self.write(target, change, run)?;
            report(target, change, depth, run)?;
            if run.settings.foreign_key_checks
                && !(target.children.is_empty() && target.parents.is_empty())
            {
                Box::pin(foreign::update_children(self, target, change, depth, run)).await?;
                Box::pin(foreign::check_parents(self, target, change, run)).await?;
            }
            Ok(())
        })
    }

    /// Writes the entries that an update leaves unchanged.
    async fn rewrite_entries(
        &mut self,
        target: &Target,
        old: &Image,
        new: &Image,
        run: &mut Run<'_>,
    ) -> Result<()> {
        for (index, (old, new)) in (1..).zip(old.entries.iter().zip(&new.entries)) {
            if old == new && target.layout.indexes[index].is_readable {
                self.lock_and_read(std::slice::from_ref(&new.key), Vec::new(), run).await?;
                self.set(&new.key, Some(new.value.clone()), run)?;
            }
        }
        for index in &target.layout.text_indexes {
            postings::change(index, None, Some(&new.row), |key, value| self.set(key, value, run))?;
        }
        Ok(())
    }

    fn write(&mut self, target: &Target, change: Change<'_>, run: &Run<'_>) -> Result<()> {
        run.session.count_change(run.transaction);
        for key in change.log_keys(target) {
            self.set(&key, Some(Bytes::new()), run)?;
        }
        for (index, old, new) in change.entries(target) {
            if let Some(old) = old.filter(|old| new.is_none_or(|new| new.key != old.key)) {
                // While a unique index is built or outdated, the entry may be another row's.
                let checked = old.unique && !is_complete(target, index);
                let row_key = change.old.map(|old| old.row.key.clone());
                if !checked || self.owner(target, old)? == row_key {
                    self.set(&old.key, None, run)?;
                }
            }
            if let Some(new) = new {
                self.set(&new.key, Some(new.value.clone()), run)?;
            }
        }
        for index in &target.layout.text_indexes {
            let [old, new] = [change.old, change.new].map(|image| Some(&image?.row));
            postings::change(index, old, new, |key, value| self.set(key, value, run))?;
        }
        if let Some(old) = change.old.filter(|_| change.new.is_none() || change.new_key().is_some())
        {
            self.set(&old.row.key, None, run)?;
        }
        match change.new {
            Some(new) => {
                self.set(&new.row.key, Some(target.layout.encode_row(&new.row.values)), run)
            }
            None => Ok(()),
        }
    }

    fn set(&mut self, key: &Bytes, value: Option<Bytes>, run: &Run<'_>) -> Result<()> {
        let bytes = ENTRY_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len);
        sql_types::work::spend(bytes)?;
        if self.written.bytes() < COPIES_KEPT * run.transaction.kept_bytes() + bytes {
            self.written.grow(bytes)?;
        }
        if let Some(known) = self.known.get_mut(key) {
            known.clone_from(&value);
        }
        let written = match value {
            Some(value) => run.transaction.put(key.clone(), value),
            None => {
                self.parents.remove(key);
                run.transaction.delete(key.clone())
            }
        };
        written.map_err(store_error)
    }
}

/// Tells the session of a change. `depth` counts the cascades before it.
fn report(target: &Target, change: Change<'_>, depth: usize, run: &mut Run<'_>) -> Result<()> {
    let is_logged = !target.table().temporary && target.table().kind == TableKind::Stored;
    if is_logged {
        let growth = i64::from(change.new.is_some()) - i64::from(change.old.is_some());
        run.session.count_row(target.table(), growth);
    }
    if run.settings.report_changes && is_logged {
        let [old, new] = change.values();
        match depth {
            0 => run.session.row_changed(run.transaction, target.table(), old, new)?,
            _ => run.session.row_cascaded(run.transaction, target.table(), old, new)?,
        }
    }
    Ok(())
}

/// Returns whether every row is known to have its entry in an index.
fn is_complete(target: &Target, index: usize) -> bool {
    let index = &target.layout.indexes[index];
    index.state == IndexState::Public && !index.is_outdated
}

/// Returns whether another row could hold the key of `new`.
fn may_clash(target: &Target, index: usize, old: Option<&Entry>, new: &Entry) -> bool {
    !is_complete(target, index) || old.is_none_or(|old| old.key != new.key)
}

pub(super) fn duplicate_entry(
    target: &Target,
    index: usize,
    row: &[Value],
    run: &Run<'_>,
) -> Error {
    let (table, index) = (target.table(), &target.layout.indexes[index]);
    let parts = index.parts.iter().map(|part| {
        let (value, length) = (&row[part.column], part.prefix.map_or(usize::MAX, |n| n as usize));
        let shown = value.display(&table.columns[part.column].ty, run.cx).unwrap_or_default();
        if !matches!(value, Value::Binary(_) | Value::Bits(_)) {
            return String::from_utf8_lossy(&shown).chars().take(length).collect();
        }
        let bytes = shown.iter().take(length).map(|&byte| match byte {
            b' '..=b'~' => char::from(byte).to_string(),
            _ => format!("\\x{byte:02X}"),
        });
        bytes.collect::<String>()
    });
    let entry: String = parts.collect::<Vec<_>>().join("-").chars().take(64).collect();
    Error::duplicate_entry(&entry, &format!("{}.{}", table.name.name, index.name))
}
