//! The calls whose results their arguments alone do not decide.

/// A call whose result depends on a setting of the session, or on the order of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Call {
    /// `/` or AVG, which use `div_precision_increment`.
    Division,
    /// WEEK without a mode or EXTRACT of a week, which use `default_week_format` in MySQL.
    Week,
    /// GROUP_CONCAT, which uses `group_concat_max_len` and the order of rows.
    GroupConcat,
    /// JSON_ARRAYAGG, which uses the order of rows.
    JsonArrayAgg,
    /// A value in an UPDATE of a join that reads what another assignment changes. MySQL gives it
    /// the old or the new value, depending on the order in which it joins the tables.
    AssignedValue,
    /// A join condition that reads what an UPDATE of several tables changes.
    AssignedCondition,
}
