//! Lists the calls that are bound, for a caller that must judge what a statement computes.

use sql_types::{Argument, Kind, Type};

use super::charsets::competes;
use super::coercion::is_number;

/// One use of a function, an operator or an aggregate, by its name in lower case.
///
/// `cast` and `store`, which is an assignment to a column, have the target as a second argument.
/// `case` has the results of a conditional. `distinct` and `order` have a key that rows are grouped
/// or sorted by.
#[derive(Clone, Debug)]
pub struct BoundCall {
    /// Its name.
    pub name: String,
    /// Its arguments. `NOW()` counts as a constant.
    pub arguments: Vec<Argument>,
}

/// The calls whose results depend on a collation, besides those of regular expressions.
const COMPARING: &str = "=,<>,<,<=,>,>=,<=>,between,in,nullif,min,max,distinct,order,greatest,\
    least,like,strcmp,instr,locate,field,find_in_set,upper,ucase,lower,lcase,weight_string,collation";

impl BoundCall {
    /// The types of the arguments whose collation decides the result, if any does.
    pub fn deciding_texts(&self) -> Vec<&Type> {
        let BoundCall { name, arguments } = self;
        let compares = (name.starts_with("regexp") || COMPARING.split(',').any(|it| it == name))
            && arguments.iter().all(|it| !it.ty.is_numeric() || name == "locate");
        let texts = || arguments.iter().map(|it| &it.ty).filter(|ty| compares && ty.is_string());
        let deciding = texts().map(|ty| ty.coercibility).min();
        texts().filter(|ty| Some(ty.coercibility) == deciding).collect()
    }

    /// Whether it is a FIELD whose result in a table's definition may differ from that in a query.
    pub fn is_uncertain_field(&self) -> bool {
        let types = || self.arguments.iter().map(|it| &it.ty);
        self.name == "field"
            && (types().any(|ty| ty.is_temporal() || ty.kind == Kind::Json)
                || !types().any(is_number) && types().any(|ty| competes(ty, &self.arguments[0].ty)))
    }
}
