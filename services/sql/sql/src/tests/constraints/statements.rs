//! Generates the statements of one round.
//!
//! Random statements seldom meet. So most of a round's statements concern one row, its children,
//! and one new value.

use super::schema::{A, B, COLUMNS, ForeignKey, ID, P, Q, Row, Table, V, V_MAX, pick};
use base::Random;

/// Rows have values up to this, unless a bulk insert has made them.
const VALUE_MAX: u64 = 24;
/// A statement asks for a lease once it has written 512 rows.
pub const BULK_ROWS: u64 = 520;

pub struct Round<'a> {
    tables: &'a [Table],
    /// Those of each table, when the round begins.
    rows: &'a [Vec<Row>],
    random: &'a mut Random,
    /// The foreign key that is contended for, and its table.
    key: &'a ForeignKey,
    child: usize,
    /// A row of its parent.
    row: Option<Row>,
    value: i64,
}

impl<'a> Round<'a> {
    pub fn new(tables: &'a [Table], rows: &'a [Vec<Row>], random: &'a mut Random) -> Round<'a> {
        let keys_of = |at: usize| tables[at].foreign.iter().map(move |key| (at, key));
        let (child, key) = pick(random, &Vec::from_iter((0..tables.len()).flat_map(keys_of)));
        let (row, value) = (random.pick(&rows[key.parent]).copied(), random.between(1, VALUE_MAX));
        Round { tables, rows, random, key, child, row, value: value as i64 }
    }

    /// One statement in autocommit for each session. One removes the contended row or changes its
    /// key, while the others write its children.
    pub fn race(&mut self, sessions: usize) -> Vec<Vec<String>> {
        let remover = self.random.below(sessions as u64) as usize;
        let statement = |session| match self.random.chance(1, 4) {
            _ if session == remover => vec![self.removal()],
            true => vec![self.change(self.child)],
            false => vec![self.insertion(self.child)],
        };
        (0..sessions).map(statement).collect()
    }

    /// A statement in autocommit, or a transaction.
    pub fn work(&mut self) -> Vec<String> {
        if self.random.chance(1, 2) {
            return vec![self.write()];
        }
        let mut statements = vec!["BEGIN".to_owned()];
        if self.random.chance(1, 3) {
            let (table, lock) = (self.table(), pick(self.random, &["", "FOR SHARE", "FOR UPDATE"]));
            statements
                .push(format!("SELECT * FROM t{table} x WHERE {} {lock}", self.filter(table)));
        }
        if self.random.chance(1, 6) {
            statements.extend(["SAVEPOINT s".into(), self.write(), "ROLLBACK TO s".into()]);
        }
        statements.extend((0..self.random.between(1, 2)).map(|_| self.write()));
        statements.push(if self.random.chance(1, 8) { "ROLLBACK" } else { "COMMIT" }.into());
        statements
    }

    /// Adds a few rows to a table, as far as they are allowed.
    pub fn fill(&mut self, table: usize) -> String {
        format!("INSERT IGNORE INTO t{table} VALUES {}", self.new_rows(table, 5))
    }

    /// Changes of a definition, during which other sessions go on writing.
    pub fn schema_change(&mut self) -> Vec<String> {
        let table = self.table();
        // An index that takes the place of a foreign key's own cannot be dropped, as in MySQL.
        let refers_by = |at| self.tables[table].foreign.iter().any(|key| key.columns == [at]);
        let changes: &[&str] = match self.random.below(3) {
            0 => &["FORCE"],
            1 if refers_by(A) => &["ADD KEY extra (v, a)", "DROP KEY extra"],
            1 => &["ADD KEY extra (a, v)", "DROP KEY extra"],
            _ if refers_by(ID) => &["ADD UNIQUE extra (b, id, a, p)", "DROP KEY extra"],
            _ => &["ADD UNIQUE extra (id, a, b, p)", "DROP KEY extra"],
        };
        changes.iter().map(|change| format!("ALTER TABLE t{table} {change}")).collect()
    }

    /// Adds many rows to the first table. They refer to no others.
    pub fn bulk_insert() -> String {
        let numbers = 100..100 + BULK_ROWS;
        let rows = Vec::from_iter(numbers.map(|it| format!("({it}, {it}, {it}, NULL, NULL, 0)")));
        format!("INSERT INTO t0 VALUES {}", rows.join(", "))
    }

    pub fn bulk_delete() -> String {
        "DELETE IGNORE FROM t0 WHERE id >= 100".into()
    }

    fn write(&mut self) -> String {
        let table = self.table();
        if self.random.chance(1, 3) { self.insertion(table) } else { self.change(table) }
    }

    fn insertion(&mut self, table: usize) -> String {
        let (ignore, count) = (self.ignore(), pick(self.random, &[1, 1, 1, 3]));
        let (insert, rows) = (format!("INSERT{ignore} INTO t{table}"), self.new_rows(table, count));
        match self.random.below(8) {
            0 | 1 => format!("REPLACE INTO t{table} VALUES {rows}"),
            2 => {
                let set = self.assignments(table, &format!("t{table}"));
                format!("{insert} VALUES {rows} ON DUPLICATE KEY UPDATE {set}")
            }
            3 => {
                let (source, row) = (self.table(), self.new_row(table));
                let (values, filter) = (literals(&row[..V]), self.filter(source));
                format!("{insert} SELECT {values}, v FROM t{source} x WHERE {filter}")
            }
            _ => format!("{insert} VALUES {rows}"),
        }
    }

    /// An UPDATE or a DELETE, of one table or of two.
    fn change(&mut self, table: usize) -> String {
        let (ignore, filter, set) =
            (self.ignore(), self.filter(table), self.assignments(table, "x"));
        let limit = pick(self.random, &["", "", "", " ORDER BY id DESC LIMIT 2"]);
        match self.random.below(10) {
            0 => {
                let (other, join) = self.join(table);
                let more = self.assignments(other, "y");
                format!("UPDATE{ignore} {join} SET {set}, {more} WHERE {filter}")
            }
            1 => {
                let (targets, join) =
                    (pick(self.random, &["x", "x, y", "y, x"]), self.join(table).1);
                format!("DELETE {targets} FROM {join} WHERE {filter}")
            }
            2..4 => format!("DELETE{ignore} FROM t{table} x WHERE {filter}{limit}"),
            _ => format!("UPDATE{ignore} t{table} x SET {set} WHERE {filter}{limit}"),
        }
    }

    fn removal(&mut self) -> String {
        let (table, column) = (self.key.parent, pick(self.random, self.key.referenced));
        let (id, mut row) =
            (self.row.and_then(|row| row[ID]).unwrap_or(self.value), self.new_row(table));
        match self.random.below(4) {
            0 => {
                let (name, value) = (COLUMNS[column], literals(&row[column..=column]));
                format!("UPDATE t{table} SET {name} = {value} WHERE id = {id}")
            }
            1 => {
                row[ID] = Some(id);
                format!("REPLACE INTO t{table} VALUES ({})", literals(&row))
            }
            _ => format!("DELETE FROM t{table} WHERE id = {id}"),
        }
    }

    fn ignore(&mut self) -> &'static str {
        if self.random.chance(1, 4) { " IGNORE" } else { "" }
    }

    fn table(&mut self) -> usize {
        let any = self.random.below(self.tables.len() as u64) as usize;
        pick(self.random, &[self.key.parent, self.key.parent, self.child, self.child, any])
    }

    /// Joins a table as `x` to another as `y`, and returns that one too.
    fn join(&mut self, table: usize) -> (usize, String) {
        let other = (table + self.random.between(1, self.tables.len() as u64 - 1) as usize)
            % self.tables.len();
        let key =
            |child: usize, parent| self.tables[child].foreign.iter().find(|it| it.parent == parent);
        let (own, others) = match (key(table, other), key(other, table)) {
            (Some(key), _) => (key.columns[0], key.referenced[0]),
            (_, Some(key)) => (key.referenced[0], key.columns[0]),
            _ => (ID, ID),
        };
        let (kind, own, others) =
            (pick(self.random, &["", "LEFT "]), COLUMNS[own], COLUMNS[others]);
        (other, format!("t{table} x {kind}JOIN t{other} y ON x.{own} = y.{others}"))
    }

    /// A condition on the table `x`.
    fn filter(&mut self, table: usize) -> String {
        let (row, column) = (self.existing(table), pick(self.random, &[ID, ID, ID, ID, A, P, V]));
        let (name, value) = (COLUMNS[column], row[column].unwrap_or(self.value));
        match self.random.chance(1, 8) {
            true => format!("x.{name} BETWEEN {value} AND {}", value + 2),
            false => format!("x.{name} = {value}"),
        }
    }

    fn assignments(&mut self, table: usize, alias: &str) -> String {
        let columns =
            pick::<&[usize]>(self.random, &[&[ID], &[ID], &[A], &[A], &[B], &[P], &[P, Q], &[V]]);
        let row = self.new_row(table);
        let assignment = |&at: &usize| {
            let name = format!("{alias}.{}", COLUMNS[at]);
            match self.random.chance(1, 6) {
                true => format!("{name} = {name} + 1"),
                false => format!("{name} = {}", literals(&row[at..=at])),
            }
        };
        Vec::from_iter(columns.iter().map(assignment)).join(", ")
    }

    /// Mostly the contended row, or a child of it.
    fn existing(&mut self, table: usize) -> Row {
        let is_concerned = |row: &&Row| {
            self.row.is_some_and(|contended| {
                (table == self.key.parent && **row == contended)
                    || (table == self.child && self.key.links(row, &contended))
            })
        };
        let concerned = Vec::from_iter(self.rows[table].iter().filter(is_concerned).copied());
        let is_any = concerned.is_empty() || self.random.chance(1, 6);
        let rows = if is_any { &self.rows[table] } else { &concerned };
        self.random.pick(rows).copied().unwrap_or_default()
    }

    fn new_rows(&mut self, table: usize, count: usize) -> String {
        let rows = (0..count).map(|_| {
            let mut row = self.new_row(table);
            if self.tables[table].generates_ids {
                // Another session may be about to get the id after the greatest.
                let next = self.rows[table].iter().filter_map(|it| Some(it[ID]? + 1)).max();
                row[ID] = pick(self.random, &[None, None, next, row[ID]]);
            }
            format!("({})", literals(&row))
        });
        Vec::from_iter(rows).join(", ")
    }

    /// Mostly a row that has its parents.
    fn new_row(&mut self, at: usize) -> Row {
        let (table, existing) = (&self.tables[at], self.existing(at));
        let mut row: Row = std::array::from_fn(|column| match self.random.below(8) {
            0 if table.is_nullable(column) => None,
            _ if column == V => Some(self.random.between(0, V_MAX as u64 + 1) as i64),
            1 if existing[column].is_some() => existing[column],
            2 => Some(self.value),
            _ => Some(self.random.between(1, VALUE_MAX) as i64),
        });
        for key in &table.foreign {
            let contended =
                self.row.filter(|_| key.parent == self.key.parent && self.random.chance(7, 8));
            let parent = contended.or_else(|| self.random.pick(&self.rows[key.parent]).copied());
            for (&own, &other) in key.columns.iter().zip(key.referenced) {
                let value = parent.and_then(|parent| parent[other]);
                if (value.is_some() || table.is_nullable(own)) && !self.random.chance(1, 12) {
                    row[own] = value;
                }
            }
        }
        row
    }
}

fn literals(values: &[Option<i64>]) -> String {
    let literal = |value: &Option<i64>| value.map_or("NULL".into(), |it| it.to_string());
    Vec::from_iter(values.iter().map(literal)).join(", ")
}
