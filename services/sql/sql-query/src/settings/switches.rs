//! The flags of `optimizer_switch`. No flag changes a result; each only forbids one kind of plan.

use std::fmt;

use sql_types::{Error, Result};

/// Declares each flag once, with its default, in the order in which MySQL shows them.
macro_rules! switches {
    ($($(#[doc = $doc:literal])* $name:ident: $default:literal,)+) => {
        /// The kinds of plans that a session allows. A flag without a description has no effect.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub struct Switches {
            $(#[doc = concat!("`", stringify!($name), "`.")] $(#[doc = $doc])* pub $name: bool,)+
        }

        impl Default for Switches {
            fn default() -> Switches {
                Switches { $($name: $default,)+ }
            }
        }

        impl Switches {
            fn flags(&mut self) -> Vec<(&'static str, &mut bool)> {
                vec![$((stringify!($name), &mut self.$name),)+]
            }
        }
    };
}

switches! {
    /// Whether one table may be read through several indexes.
    index_merge: true,
    /// Whether the operands of an OR may use different indexes.
    index_merge_union: true,
    index_merge_sort_union: true,
    /// Whether only the rows that two indexes both find may be fetched.
    index_merge_intersection: true,
    /// Whether parts of a query may run on the nodes that hold the rows.
    engine_condition_pushdown: true,
    /// Whether conditions may be checked on an index entry, before its row is fetched.
    index_condition_pushdown: true,
    /// Whether short ranges that lie close together may be read by one scan.
    mrr: true,
    mrr_cost_based: true,
    block_nested_loop: true,
    batched_key_access: false,
    materialization: true,
    /// Whether IN and EXISTS may become semi-joins and anti-joins.
    semijoin: true,
    loosescan: true,
    firstmatch: true,
    duplicateweedout: true,
    subquery_materialization_cost_based: true,
    /// Whether the primary key at the end of an index's entries may be searched and give order.
    use_index_extensions: true,
    condition_fanout_filter: true,
    derived_merge: true,
    use_invisible_indexes: false,
    /// Whether an index may be searched without a condition on its first column.
    skip_scan: true,
    /// Whether a join may use a hash table although an index could serve it.
    hash_join: true,
    /// Whether a correlated subquery is run only once for equal outer values.
    subquery_to_derived: true,
    /// Whether an index may be chosen for its order, so that LIMIT ends the scan early.
    prefer_ordering_index: true,
    hypergraph_optimizer: false,
    /// Whether conditions and limits are copied into derived tables, views and unions.
    derived_condition_pushdown: true,
    hash_set_operations: true,
    /// Whether further conditions are derived from those that a query has.
    simplify_conditions: true,
    /// Whether GROUP BY and DISTINCT may jump from one group of an index to the next.
    loose_index_scan: true,
    /// Whether MIN and MAX may read only the ends of an index.
    min_max_seek: true,
    /// Whether tables may be joined in another order than they are written.
    join_reordering: true,
    /// Whether estimates use histograms and frequent values.
    histograms: true,
    /// Whether UPDATE and DELETE may choose which side of IN and EXISTS they read first.
    semijoin_in_writes: true,
    /// Whether a derived table or a view may be computed for one key of a join at a time.
    derived_join_pushdown: true,
    /// Whether a correlated aggregate may be computed for all outer values at once.
    decorrelate_aggregates: true,
}

impl Switches {
    /// Applies a list such as `default,semijoin=off`. Other flags keep their values. `default`
    /// stands for `defaults`, as a whole or as the value of one flag.
    pub fn changed(mut self, text: &str, mut defaults: Switches) -> Result<Switches> {
        let items: Vec<&str> = text.split(',').filter(|_| !text.is_empty()).collect();
        let is_default = |word: &str| word.eq_ignore_ascii_case("default");
        if items.iter().any(|item| is_default(item)) {
            self = defaults;
        }
        let (mut flags, defaults, mut seen) = (self.flags(), defaults.flags(), Vec::new());
        for item in items {
            let wrong = || {
                let message =
                    format!("Variable 'optimizer_switch' can't be set to the value of '{item}'");
                Error::new(1231, message)
            };
            let (name, value) = item.split_once('=').unwrap_or((item, ""));
            let at = flags.iter().position(|(known, _)| known.eq_ignore_ascii_case(name));
            if seen.contains(&at) {
                return Err(wrong());
            }
            seen.push(at);
            match (at, &*value.to_ascii_lowercase()) {
                (Some(at), "on") => *flags[at].1 = true,
                (Some(at), "off") => *flags[at].1 = false,
                (Some(at), "default") => *flags[at].1 = *defaults[at].1,
                _ if is_default(item) => {}
                _ => return Err(wrong()),
            }
        }
        Ok(self)
    }

    /// Reads a stored value. Earlier versions stored any text, so what is unknown is skipped.
    pub fn stored(text: &str) -> Switches {
        let defaults = Switches::default();
        let items = text.split(',').filter(|item| !item.is_empty());
        items.fold(defaults, |so_far, item| so_far.changed(item, defaults).unwrap_or(so_far))
    }
}

impl fmt::Display for Switches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut copy = *self;
        for (at, (name, on)) in copy.flags().into_iter().enumerate() {
            write!(
                f,
                "{}{name}={}",
                if at == 0 { "" } else { "," },
                if *on { "on" } else { "off" }
            )?;
        }
        Ok(())
    }
}
