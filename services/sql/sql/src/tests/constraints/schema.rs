//! Generates a few tables that refer to each other.
//!
//! All have the same integer columns. `id`, `a` and `b` make the keys that others refer to, `p` and
//! `q` usually do the referring, and `v` has a check.

use base::Random;

pub const COLUMNS: [&str; 6] = ["id", "a", "b", "p", "q", "v"];
pub const ID: usize = 0;
pub const A: usize = 1;
pub const B: usize = 2;
pub const P: usize = 3;
pub const Q: usize = 4;
pub const V: usize = 5;
/// What the check allows in `v`.
pub const V_MAX: i64 = 8;

pub type Row = [Option<i64>; COLUMNS.len()];
/// Positions in [`COLUMNS`].
pub type Columns = &'static [usize];

/// Its name is `t` and its position.
pub struct Table {
    /// Without one, its rows have hidden ids.
    pub primary: Option<Columns>,
    /// Whether `id` is AUTO_INCREMENT.
    pub generates_ids: bool,
    pub unique: Vec<Columns>,
    plain: Vec<Columns>,
    pub foreign: Vec<ForeignKey>,
    pub trigger: Option<Trigger>,
}

pub struct ForeignKey {
    pub columns: Columns,
    pub parent: usize,
    pub referenced: Columns,
    on_delete: &'static str,
    on_update: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// Keeps the number of the table's rows in the table `tally`.
    Counts,
    /// Changes a unique column of a new row.
    Assigns,
    /// Deletes from another table after an update.
    Deletes(usize),
}

pub fn generate(random: &mut Random) -> Vec<Table> {
    let mut tables = Vec::new();
    for at in 0..random.between(2, 4) as usize {
        tables.push(Table::with_keys(random));
        let count = if at == 0 { random.chance(1, 4).into() } else { random.between(1, 2) };
        for column in [&[P], &[Q]].into_iter().take(count as usize) {
            let is_own = at == 0 || random.chance(1, 8);
            let parent = if is_own { at } else { random.below(at as u64) as usize };
            let key = ForeignKey::new(&tables, parent, column, random);
            tables[at].add(key, random);
        }
        // A cascade fires no trigger.
        let is_countable = tables[at].foreign.iter().all(|key| key.on_delete != "CASCADE");
        tables[at].trigger = match random.below(12) {
            0 | 1 if is_countable => Some(Trigger::Counts),
            2 => Some(Trigger::Assigns),
            3 if at > 0 => Some(Trigger::Deletes(random.below(at as u64) as usize)),
            _ => None,
        };
    }
    tables
}

/// The statements that create the tables.
pub fn definition(tables: &[Table]) -> String {
    let mut statements = vec!["CREATE TABLE tally (t INT PRIMARY KEY, n INT)".to_owned()];
    for (at, table) in tables.iter().enumerate() {
        statements.push(format!("CREATE TABLE t{at} ({})", table.items().join(", ")));
        statements.extend(table.trigger.iter().flat_map(|trigger| trigger.definition(at)));
    }
    statements.join(";\n")
}

pub fn names(columns: &[usize]) -> String {
    Vec::from_iter(columns.iter().map(|&at| COLUMNS[at])).join(", ")
}

pub fn pick<T: Copy>(random: &mut Random, items: &[T]) -> T {
    *random.pick(items).unwrap()
}

impl Table {
    fn with_keys(random: &mut Random) -> Table {
        let primary = pick::<Option<Columns>>(
            random,
            &[Some(&[ID]), Some(&[ID]), Some(&[ID]), Some(&[ID, B]), None],
        );
        let (mut unique, mut plain) = (Vec::<Columns>::new(), Vec::<Columns>::new());
        match random.below(6) {
            0 => plain.push(&[A]),
            1 => unique.push(&[A, B]),
            2 => unique.extend([&[A][..], &[B]]),
            _ => unique.push(&[A]),
        }
        if random.chance(1, 3) {
            plain.push(&[V]);
        }
        let generates_ids = primary.is_some() && random.chance(1, 2);
        Table { primary, generates_ids, unique, plain, foreign: Vec::new(), trigger: None }
    }

    fn add(&mut self, key: ForeignKey, random: &mut Random) {
        // In this index, a child moves without a change of its primary key.
        if key.columns == [P] && random.chance(1, 3) {
            self.plain.push(&[P, V]);
        }
        self.foreign.push(key);
    }

    pub fn is_nullable(&self, column: usize) -> bool {
        column != ID && self.primary.is_none_or(|primary| !primary.contains(&column))
    }

    fn items(&self) -> Vec<String> {
        let column = |(at, name)| match self.is_nullable(at) {
            true => format!("{name} INT"),
            false if at == ID && self.generates_ids => format!("{name} INT AUTO_INCREMENT"),
            false => format!("{name} INT NOT NULL"),
        };
        let mut items = Vec::from_iter(COLUMNS.iter().enumerate().map(column));
        items.extend(self.primary.map(|key| format!("PRIMARY KEY ({})", names(key))));
        items.extend(self.unique.iter().map(|key| format!("UNIQUE ({})", names(key))));
        items.extend(self.plain.iter().map(|key| format!("KEY ({})", names(key))));
        items.extend(self.foreign.iter().map(ForeignKey::definition));
        items.push(format!("CHECK (v <= {V_MAX})"));
        items
    }
}

impl ForeignKey {
    /// A key of the last table. It refers to an index of the parent, or to the beginning of one.
    fn new(tables: &[Table], parent: usize, column: Columns, random: &mut Random) -> ForeignKey {
        let (child, other) = (&tables[tables.len() - 1], &tables[parent]);
        let keys = other.primary.iter().chain(&other.unique).chain(&other.plain);
        // MySQL allows no action on a column that has a check.
        let keys = Vec::from_iter(keys.copied().filter(|it| !it.contains(&V)));
        let mut referenced = pick(random, &keys);
        if random.chance(1, 4) {
            referenced = &referenced[..1];
        }
        let columns: Columns = match referenced.len() {
            2 => &[P, Q],
            // Other tables may refer to these, which makes a chain.
            _ if parent < tables.len() - 1 && random.chance(1, 4) => {
                pick::<Columns>(random, &[&[ID], &[A]])
            }
            _ => column,
        };
        let actions = ["RESTRICT", "NO ACTION", "CASCADE", "CASCADE", "SET NULL"];
        let is_nullable = columns.iter().all(|&at| child.is_nullable(at));
        let actions = &actions[..actions.len() - usize::from(!is_nullable)];
        let (on_delete, on_update) = (pick(random, actions), pick(random, actions));
        ForeignKey { columns, parent, referenced, on_delete, on_update }
    }

    pub fn links(&self, child: &Row, parent: &Row) -> bool {
        let mut pairs = self.columns.iter().zip(self.referenced);
        pairs.all(|(&own, &other)| child[own].is_some() && child[own] == parent[other])
    }

    fn definition(&self) -> String {
        let ForeignKey { parent, on_delete, on_update, .. } = self;
        let (columns, referenced) = (names(self.columns), names(self.referenced));
        format!(
            "FOREIGN KEY ({columns}) REFERENCES t{parent} ({referenced}) \
             ON DELETE {on_delete} ON UPDATE {on_update}"
        )
    }
}

impl Trigger {
    fn definition(self, table: usize) -> Vec<String> {
        let create = |timing: &str, event: &str, body: &str| {
            format!(
                "CREATE DEFINER = `default` TRIGGER t{table}_{event} {timing} {event} ON t{table} \
                 FOR EACH ROW {body}"
            )
        };
        let count = |step: i64| format!("UPDATE tally SET n = n + {step} WHERE t = {table}");
        match self {
            Trigger::Counts => vec![
                format!("INSERT INTO tally VALUES ({table}, 0)"),
                create("AFTER", "INSERT", &count(1)),
                create("AFTER", "DELETE", &count(-1)),
            ],
            Trigger::Assigns => {
                vec![create("BEFORE", "INSERT", "SET NEW.a = IFNULL(NEW.a, NEW.v)")]
            }
            Trigger::Deletes(other) => {
                vec![create("AFTER", "UPDATE", &format!("DELETE FROM t{other} WHERE id = OLD.v"))]
            }
        }
    }
}
