//! The tree of operators that the planner makes and the executor runs.

use std::ops::Range;
use std::sync::Arc;

use sql_types::{Aggregate, Comparator, Function, Type, Value};

use super::{CacheId, Decorrelated, Expr, Keyed, Scan, Slot, Subquery, TopicScan};
use crate::schema::{Table, TableName};
use crate::session::ResultColumn;

/// A planned query. Each time that `node` has a row, `outputs` give the result's columns.
pub(crate) struct Rows {
    pub node: Node,
    pub outputs: Vec<Expr>,
    pub columns: Vec<ResultColumn>,
}

pub(crate) struct Node {
    pub operator: Operator,
    /// The estimated number of rows each time that it is opened.
    pub rows: f64,
}

pub(crate) enum Operator {
    /// Rows of expressions, which go to the slots from `first` on.
    Values {
        rows: Vec<Vec<Expr>>,
        first: Slot,
    },
    Scan(Box<Scan>),
    Virtual {
        table: Arc<Table>,
        alias: String,
        first: Slot,
        equal: Vec<(usize, Expr)>,
    },
    Topic(Box<TopicScan>),
    JsonTable(Box<JsonTable>),
    /// Reads a common table expression.
    Shared {
        query: Arc<Subquery>,
        alias: String,
        first: Slot,
    },
    /// Reads the rows that the last round of a recursive query added.
    Working {
        id: CacheId,
        alias: String,
        first: Slot,
    },
    Filter {
        input: Box<Node>,
        condition: Expr,
    },
    /// Opens its input only if the condition holds.
    Guard {
        input: Box<Node>,
        condition: Expr,
    },
    Project {
        input: Box<Node>,
        outputs: Vec<(Slot, Expr)>,
    },
    /// `batch` lists the left side's slots if several of its rows may be looked up together.
    Join {
        left: Box<Node>,
        right: Box<Node>,
        batch: Option<Vec<Slot>>,
    },
    /// The inner side of an outer join: one row of NULLs if the input has none.
    Outer {
        input: Box<Node>,
        slots: Vec<Slot>,
        matched: Slot,
    },
    Lookup(Box<Lookup>),
    Aggregate(Box<Aggregation>),
    /// A correlated aggregate that may be looked up among the groups of all outer values.
    Decorrelated(Box<Decorrelated>),
    Window(Box<Window>),
    Sort(Box<Sort>),
    /// Drops rows whose keys were seen before, and keeps the order of the others.
    Distinct {
        input: Box<Node>,
        keys: Vec<Expr>,
        saved: Vec<Slot>,
    },
    Limit {
        input: Box<Node>,
        limit: Limit,
    },
    /// UNION ALL. The inputs write the same slots.
    Append(Vec<Node>),
    Difference(Box<Difference>),
    Recursive(Box<Recursive>),
}

impl Node {
    pub fn new(operator: Operator, rows: f64) -> Node {
        Node { operator, rows }
    }

    /// Identifies the node within its plan.
    pub fn address(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    /// Returns the one row of a query without tables.
    pub fn single() -> Node {
        Node::new(Operator::Values { rows: vec![Vec::new()], first: 0 }, 1.0)
    }

    /// Puts an operator above this one that returns as many rows.
    pub fn wrap(self, operator: impl FnOnce(Box<Node>) -> Operator) -> Node {
        let rows = self.rows;
        Node::new(operator(Box::new(self)), rows)
    }

    pub fn filter(self, conditions: Vec<Expr>) -> Node {
        match Expr::all(conditions) {
            Some(condition) => self.wrap(|input| Operator::Filter { input, condition }),
            None => self,
        }
    }

    pub fn project(self, outputs: Vec<(Slot, Expr)>) -> Node {
        if outputs.is_empty() {
            return self;
        }
        self.wrap(|input| Operator::Project { input, outputs })
    }
}

#[derive(Clone)]
pub(crate) struct Limit {
    pub count: Expr,
    pub offset: Option<Expr>,
}

/// The inner side of a hash join. Without keys, it is a stored copy of its input.
pub(crate) struct Lookup {
    pub id: CacheId,
    pub input: Node,
    pub keys: Vec<JoinKey>,
    pub saved: Vec<Slot>,
    /// The table is built again when one of these slots changes.
    pub outer: Vec<Slot>,
    /// A plan for the rows of one key, which serves the first outer rows.
    pub keyed: Option<Keyed>,
}

impl Lookup {
    /// Keeps a copy of the rows of `input`.
    pub fn materializing(input: Node, saved: Vec<Slot>, outer: Vec<Slot>) -> Lookup {
        Lookup { id: CacheId::new(), input, keys: Vec::new(), saved, outer, keyed: None }
    }
}

pub(crate) struct JoinKey {
    pub build: Expr,
    pub probe: Expr,
    pub comparator: Comparator,
}

#[derive(Clone)]
pub(crate) struct SortKey {
    pub expr: Expr,
    pub descending: bool,
}

/// Returns whether rows that are sorted by `keys` are sorted by `prefix` too.
pub(crate) fn begins_with(keys: &[SortKey], prefix: &[SortKey]) -> bool {
    let is_same =
        |(a, b): (&SortKey, &SortKey)| a.descending == b.descending && a.expr.is_same(&b.expr);
    prefix.len() <= keys.len() && keys.iter().zip(prefix).all(is_same)
}

pub(crate) struct Sort {
    pub input: Node,
    pub keys: Vec<SortKey>,
    pub saved: Vec<Slot>,
    /// Rows beyond this limit need not be kept.
    pub limit: Option<Limit>,
}

pub(crate) struct Aggregation {
    pub input: Node,
    pub grouping: Grouping,
    /// The slots that keep their values from the first row of each group.
    pub saved: Vec<Slot>,
    /// Whether the rows of each group arrive together.
    pub sorted: bool,
}

#[derive(Clone)]
pub(crate) struct Grouping {
    pub keys: Vec<Expr>,
    pub calls: Vec<AggregateCall>,
    /// With ROLLUP, each key has a slot from here on that is NULL in the rows of totals. The slot
    /// after those has the number of keys that are not rolled up.
    pub rollup: Option<Slot>,
}

#[derive(Clone)]
pub(crate) struct AggregateCall {
    pub name: String,
    pub aggregate: Aggregate,
    pub args: Vec<Expr>,
    pub distinct: bool,
    pub order: Vec<SortKey>,
    pub slot: Slot,
}

impl AggregateCall {
    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.args.iter().chain(self.order.iter().map(|key| &key.expr))
    }
}

/// Computes window functions over an input that is sorted by partition and order.
pub(crate) struct Window {
    pub input: Node,
    pub calls: WindowCalls,
    pub saved: Vec<Slot>,
}

/// The calls that have the same partitions and order.
#[derive(Clone)]
pub(crate) struct WindowCalls {
    pub partition: Vec<Expr>,
    pub order: Vec<SortKey>,
    pub calls: Vec<WindowCall>,
}

impl WindowCalls {
    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        let order = self.order.iter().map(|key| &key.expr);
        let edges = self.calls.iter().flat_map(|call| [&call.start, &call.end]);
        let edges = edges.filter_map(|edge| match edge {
            Edge::Range(value, _) => Some(value),
            _ => None,
        });
        let args = self.calls.iter().flat_map(|call| &call.args);
        self.partition.iter().chain(order).chain(args).chain(edges)
    }
}

#[derive(Clone)]
pub(crate) struct WindowCall {
    pub name: String,
    pub function: WindowFunction,
    pub args: Vec<Expr>,
    pub start: Edge,
    pub end: Edge,
    pub slot: Slot,
}

#[derive(Clone)]
pub(crate) enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    /// The arguments are the value, the distance and the default.
    Lag,
    Lead,
    FirstValue,
    LastValue,
    NthValue,
    Aggregate(Aggregate),
}

/// One end of a window's frame.
#[derive(Clone)]
pub(crate) enum Edge {
    /// That end of the partition.
    Unbounded,
    /// That end of the rows that sort like the current one.
    Peers,
    /// A number of rows from the current one.
    Rows { count: Expr, preceding: bool },
    /// Where the sort key reaches a value that is computed from the current row.
    Range(Expr, Comparator),
}

/// INTERSECT or EXCEPT. Both inputs write the slots that `keys` read.
pub(crate) struct Difference {
    pub left: Node,
    pub right: Node,
    pub keys: Vec<Expr>,
    pub intersect: bool,
    pub all: bool,
}

/// A recursive query. Both inputs write the slots that `columns` read.
pub(crate) struct Recursive {
    pub id: CacheId,
    pub anchor: Node,
    pub step: Node,
    pub columns: Vec<Expr>,
    pub distinct: bool,
}

pub(crate) struct JsonTable {
    pub alias: String,
    pub document: Expr,
    pub rows: JsonRows,
    pub slots: Range<Slot>,
    /// `JSON_EXTRACT(json, text)`.
    pub extract: Function,
}

/// One `path COLUMNS (…)` of JSON_TABLE.
pub(crate) struct JsonRows {
    pub path: String,
    pub columns: Vec<JsonColumn>,
    pub nested: Vec<JsonRows>,
}

pub(crate) struct JsonColumn {
    pub name: String,
    pub slot: Slot,
    pub ty: Type,
    pub content: JsonContent,
}

pub(crate) enum JsonContent {
    Ordinal,
    Exists(String),
    /// A fallback of `None` raises an error.
    Value {
        path: String,
        on_empty: Option<Value>,
        on_error: Option<Value>,
    },
}

/// A condition that the rows written through a view must pass.
#[derive(Clone)]
pub(crate) struct ViewCheck {
    pub view: TableName,
    /// The slot of the first column of the view's table.
    pub first: Slot,
    /// The view's condition, with those of the views that it is made of.
    pub condition: Expr,
}
